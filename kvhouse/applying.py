"""Reads the settings in the tree, works out the changes, and writes them in one compare-and-set batch."""

from __future__ import annotations

import gc
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path as FilePath
from typing import Any, Final

import anyio

from kvagents.framework.running.survey import by_agent, survey
from kvhouse import grants
from kvhouse.changes import ADD, DRIFT, FOREIGN, Change, compare
from kvhouse.checks import Checked, check
from kvhouse.compiling import House, compile_house
from kvhouse.folder import merge, read_texts
from kvnode.cli.admin import Admin, is_admin, load_admin
from kvnode.cli.errors import CliError, Exit
from kvnode.cli.session import WRITE_GRACE_S, CommandSession
from kvnode.client import ABSENT, AckTimeout, CasFailed, Del, NotFound, Put, Reading, Refused
from kvnode.codec.values import pack
from kvnode.core.path import Path
from kvnode.data.applied import PAUSED, RECORD, hashes_in, record_of, without_state
from kvnode.data.sources import SOURCES

SETTINGS: Final = tuple(map(Path.parse, ("agent", "web.board", "@.about", "@.history", "@.policy", "@.types")))
"""The subtrees that hold configuration."""
MAX_CHANGES: Final = 10_000
MAX_MIB: Final = 8
WRITE_S: Final = 60.0
RELEASE_S: Final = 10.0
POLL_S: Final = 0.25


@contextmanager
def without_gc() -> Iterator[None]:
    """Pause the collector of cycles, which would visit a large house again and again, and find nothing."""
    was_enabled = gc.isenabled()
    gc.disable()
    try:
        yield
    finally:
        gc.freeze()  # or the next collection would make up for it
        if was_enabled:
            gc.enable()


def load(folder: FilePath) -> House:
    """Read and compile the house in a folder. Raises CliError."""
    with without_gc():
        return compile_house(merge(read_texts(folder)))


@dataclass
class Tree:
    """The settings of a cluster. `held` has the agents' rights, and is None if the cluster is not secured."""

    rows: dict[Path, Reading]
    record: Reading | None
    records: list[dict[Path, str]]
    held: dict[str, grants.Rules] | None
    lacks_servers: bool

    @property
    def values(self) -> dict[Path, Any]:
        """The value of each entry."""
        return {path: row.value for path, row in self.rows.items()}


async def rows_below(link: CommandSession, top: Path) -> dict[Path, Reading]:
    """Read a subtree."""
    async with link.client.tree(top) as rows:
        with link.limit(WRITE_S):
            return {row.path: row async for row in rows}


async def read_tree(link: CommandSession, more: Iterable[Path] = ()) -> Tree:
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
            with link.limit(), suppress(NotFound):
                rows[path] = await link.client.get(path)
    with link.limit():
        trust = await link.client.trust.get()
    if trust is None:
        return Tree(rows, record, records, None, False)
    return Tree(rows, record, records, grants.held_grants(trust), grants.lacks_servers(trust))


@dataclass
class ApplyPlan:
    """All that an apply would do. `rights` is None if the cluster is not secured."""

    checked: Checked
    tree: Tree
    changes: list[Change]
    rights: dict[str, grants.Rules] | None

    @property
    def counted(self) -> list[Change]:
        """The changes to make."""
        return [change for change in self.changes if change.sign != FOREIGN]

    @property
    def regranted(self) -> list[str]:
        """The users whose rights change."""
        return [] if self.rights is None else grants.differing(self.tree.held or {}, self.rights)

    @property
    def repairs(self) -> list[str]:
        """What is wrong even if no entry differs, as after applies on both sides of a cut."""
        found = [f"{RECORD}  (two applies were concurrent; merge their files)"] if len(self.tree.records) > 1 else []
        if self.tree.records and not self.counted:
            found += [f"the rights of {user}" for user in self.regranted]
        return found

    @property
    def size(self) -> int:
        """The number of things to change."""
        return len(self.counted) + len(self.repairs)


def make_plan(house: House, tree: Tree) -> ApplyPlan:
    """Check a house and compare it with the tree. Pure. Raises Invalid."""
    with without_gc():
        versions = {
            path: [one.value for one in row.siblings if not one.deleted] if row.others else [row.value]
            for path, row in tree.rows.items()
        }
        changes = compare(house.entries, versions, tree.records)
        checked = check(house, {path: tree.rows[path].value for sign, path in changes if sign == FOREIGN})
        return ApplyPlan(checked, tree, changes, None if tree.held is None else grants.wanted_grants(checked))


def refuse_drift(plan: ApplyPlan) -> None:
    """Raise CliError if the plan would overwrite an edit that was made elsewhere."""
    if drifted := [path for sign, path in plan.changes if sign == DRIFT]:
        more = f" and {len(drifted) - 1} more" if len(drifted) > 1 else ""
        message = f"nothing was applied: {drifted[0]}{more} changed outside the files; copy the edit, or add --force"
        raise CliError(message, Exit.REFUSED)


def entry_writes(plan: ApplyPlan) -> list[Put | Del]:
    """Return the writes that make the tree's entries equal to the files', and that record this. Pure."""
    entries, rows = plan.checked.house.entries, plan.tree.rows
    writes: list[Put | Del] = []
    for _, path in plan.counted:
        old = rows.get(path)
        if path not in entries:
            writes.append(Del(path, old))
            continue
        value = entries[path]
        if old is not None and isinstance(value, dict) and without_state(path, old.value) is not old.value:
            value = {PAUSED: old.value[PAUSED]} | value
        writes.append(Put(path, value, old or ABSENT))
    record, old_record = record_of(entries), plan.tree.record
    if old_record is None or old_record.conflict or old_record.value != record:
        writes.append(Put(RECORD, record, old_record or ABSENT))
    return writes


def left_behind(plan: ApplyPlan) -> list[Path]:
    """Return the values and commands of removed bindings that nothing else names. Pure."""
    touched = {path[:3] for sign, path in plan.counted if sign != ADD}
    before = by_agent(plan.tree.values)
    old = survey({path: value for root, own in before.items() if root in touched for path, value in own.items()})
    now = plan.checked.survey
    named = {*plan.checked.house.values, *plan.checked.house.entries, *now.points}
    named |= {use.target for use in now.uses if isinstance(use.target, Path) and use.entry[0] == "agent"}
    gone = {one for path, source in old.points.items() for one in (path, source.set) if one is not None} - named
    return sorted(gone | {SOURCES / path for path in gone if path in old.points}, key=lambda path: path.key)


def check_size(writes: Sequence[Put | Del]) -> None:
    """Raise CliError if the writes do not fit one batch."""
    size = sum(len(pack(write.value)) for write in writes if isinstance(write, Put))
    if len(writes) > MAX_CHANGES or size > MAX_MIB << 20:
        limit = f"one apply holds at most {MAX_CHANGES} changes and {MAX_MIB} MiB"
        message = f"nothing was applied: {limit}, and this has {len(writes)} changes; add or remove the files in parts"
        raise CliError(message, Exit.REFUSED)


async def write(link: CommandSession, writes: Sequence[Put | Del], rights: Mapping[str, grants.Rules] | None) -> None:
    """Write a batch. With `rights`, agents get them first, and lose their old ones afterwards. Raises CliError."""
    check_size(writes)
    if rights is None:
        await _batch(link, writes)
        return
    if not is_admin():
        message = "nothing was applied: agents need other rights, and the admin key is not here"
        raise CliError(f"{message}; run this on the host and as the user that founded the cluster", Exit.REFUSED)
    admin = Admin(link, load_admin())
    async with admin.turn():
        held = grants.held_grants(admin.trust)
        try:
            await grants.sign(admin, grants.joined(held, rights))
            await _batch(link, writes)
        except CliError as error:
            if error.exit == Exit.REFUSED:  # after a timeout, the batch may have been written
                await grants.sign(admin, held)
            raise
        await _release_holds(link, held, rights)
        await grants.sign(admin, rights)


async def _release_holds(
    link: CommandSession, held: Mapping[str, grants.Rules], wanted: Mapping[str, grants.Rules]
) -> None:
    """Let agents release the holds of removed safety rules while they still may, and delete those that remain."""
    deadline = anyio.current_time() + RELEASE_S
    while left := grants.orphaned(await rows_below(link, grants.HOLDS), held, wanted):
        if anyio.current_time() > deadline:
            with link.limit(WRITE_GRACE_S):
                await link.client.batch([Del(path) for path in left])
            return
        await anyio.sleep(POLL_S)


async def _batch(link: CommandSession, writes: Sequence[Put | Del]) -> None:
    try:
        with link.limit(WRITE_S + WRITE_GRACE_S):
            await link.client.batch(writes, timeout=WRITE_S)
    except CasFailed as error:
        message = f"nothing was applied: {error.fields.get('path', 'an entry')} changed meanwhile; try again"
        raise CliError(message, Exit.REFUSED) from None
    except AckTimeout:
        raise
    except Refused as error:
        raise CliError(f"nothing was applied: {error.message}", Exit.REFUSED) from None


async def apply(link: CommandSession, plan: ApplyPlan) -> None:
    """Carry out a plan, drift included. Raises CliError."""
    writes = [*entry_writes(plan), *map(Del, left_behind(plan))]
    must_sign = plan.regranted or (plan.tree.lacks_servers and is_admin())
    await write(link, writes, plan.rights if must_sign else None)
