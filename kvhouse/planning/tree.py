"""Reads the configuration in the tree, with the record of the last apply and the rights that agents hold."""

from __future__ import annotations

from collections.abc import Collection
from contextlib import suppress
from dataclasses import dataclass
from typing import Any, Final

from kvagents.framework.running.rights import Rules
from kvhouse.planning import grants
from kvnode.cli.connecting.session import CommandSession
from kvnode.cli.errors import CliError, Exit
from kvnode.cli.trust.sight import require
from kvnode.client import ABSENT, NotFound, Reading, Refused
from kvnode.core.path import Path
from kvnode.model.applied import RECORD, hashes_in
from kvnode.model.locale import LOCALE
from kvnode.model.sources import STATUS

SETTINGS: Final = (
    *map(Path.parse, ("agent", "web.board", "@.about", "@.allowed", "@.history", "@.policy", "@.trial", "@.types")),
    LOCALE,
)
"""The subtrees that hold configuration."""
HISTORY: Final = {
    Path(("@", "history", f"house-{name}")): {"pattern": pattern, "versions": 10}
    for name, pattern in (
        ("agents", "agent.#"),
        ("boards", "web.board.#"),
        ("names", "@.about.#"),
        ("rooms", "web.rooms"),
        ("weeks", "home.weeks.#"),
    )
}
"""The rules by which a house keeps earlier versions of its configuration, unless its owner changes them."""
READ_S: Final = 60.0


@dataclass
class Tree:
    """The settings of a cluster. `held` has the agents' rights, and is None if the cluster is not secured."""

    rows: dict[Path, Reading]
    record: Reading | None
    records: list[dict[Path, str]]
    held: dict[str, Rules] | None
    lacks_servers: bool
    have_run: frozenset[Path] = frozenset()
    """The roots of the agents that have ever reported a status."""

    @property
    def placement(self) -> dict[str, list[str]] | None:
        """The agents of each host as last applied, or None if the record does not say."""
        found = self.record.value.get("hosts") if self.record is not None else None
        return found if isinstance(found, dict) else None

    @property
    def watched(self) -> dict[Path, Reading]:
        """The entries, with the record."""
        return self.rows | ({} if self.record is None else {RECORD: self.record})

    @property
    def values(self) -> dict[Path, Any]:
        """The value of each entry."""
        return {path: row.value for path, row in self.rows.items()}


async def rows_below(link: CommandSession, top: Path) -> dict[Path, Reading]:
    """Read a subtree."""
    async with link.client.tree(top) as rows:
        with link.limit(READ_S):
            return {row.path: row async for row in rows}


async def require_configuration(link: CommandSession) -> None:
    """Raise CliError unless the user may read the whole configuration. Otherwise it would look as if it were empty."""
    with link.limit():
        if (await link.client.status()).get("view"):
            message = f"{link.client.node} holds only a part of the house; run this on a host without a view"
            raise CliError(message, Exit.REFUSED)
        for top in (SETTINGS[0], RECORD):
            await require(link.client, top, whole=True)


async def read_tree(link: CommandSession, more: Collection[Path] = ()) -> Tree:
    """Read the settings, the entries of the last apply, and those at the paths in `more`."""
    record = (await rows_below(link, RECORD)).get(RECORD)
    try:
        records = [hashes_in(one.value) for one in record.siblings if not one.deleted] if record else []
    except ValueError as error:
        raise CliError(str(error), Exit.REFUSED) from None
    rows: dict[Path, Reading] = {}
    for top in SETTINGS:
        rows |= await rows_below(link, top)
    for path in {*more, *(path for one in records for path in one)}:
        if path[:1] not in SETTINGS and path[:2] not in SETTINGS:
            try:
                with link.limit(), suppress(NotFound):
                    rows[path] = await link.client.get(path)
            except Refused as error:
                if error.code != "reserved":  # outside the node's view
                    raise
    rows = {path: row for path, row in rows.items() if path in more or HISTORY.get(path, ABSENT) != row.value}
    have_run = frozenset(Path(path[2:5]) for path in await rows_below(link, STATUS))
    with link.limit():
        trust = await link.client.trust.get()
    if trust is None:
        return Tree(rows, record, records, None, False, have_run)
    return Tree(rows, record, records, grants.held_grants(trust), grants.lacks_servers(trust), have_run)
