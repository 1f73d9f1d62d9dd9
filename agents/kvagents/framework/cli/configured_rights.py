"""Reads an agent's configuration from the tree, and works out the rights that an admin should sign for it."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from kvagents.framework.kind import ROOT, AgentKind
from kvagents.framework.planning.use import Use
from kvagents.framework.running import rights
from kvagents.framework.running.rights import Rules
from kvagents.framework.running.survey import survey
from kvagents.framework.toolbox.adoption import is_by_its_agent
from kvagents.framework.tree.reads import oldest_first, values_below
from kvnode.client import Client, Reading
from kvnode.core.path import ROOT as TREE
from kvnode.core.path import Path, Pattern
from kvnode.data.subtrees import ABOUT
from kvnode.model.holds import HOLDS
from kvnode.model.outcomes import unmarked
from kvnode.security.rights import rights_of
from kvnode.security.statements import USER
from kvnode.security.trustset import TrustSet


@dataclass(frozen=True, slots=True)
class ConfiguredRights:
    """The `rules` to sign. `withheld` has the uses that they do not cover, each with the entry that an agent wrote."""

    rules: Rules
    withheld: Mapping[Use, Path]
    uses: Sequence[Use] = ()
    """All uses of the agent."""


def is_by_an_agent(row: Reading, trust: TrustSet, *, is_first: bool = False) -> bool:
    """Return True for an entry that must not add to an agent's rights.

    An agent without a key had all rights, so its entries count when it `is_first` admitted. Those of a removed user
    never do, because that may have been an agent.
    """
    if row.principal is not None:
        return trust.value(USER, row.principal) is None or rights_of(trust, row.principal).is_agent
    return rights_of(trust, unmarked(row.author)).is_agent or (is_by_its_agent(row) and not is_first)


async def configured_rights(
    client: Client, trust: TrustSet, kind: AgentKind[Any], name: str, options: Mapping[str, Any], held: Rules | None
) -> ConfiguredRights:
    """Work out an agent's rights. `options` are those that the admin has typed, and `held` is the last result."""
    root = ROOT / (kind.kind, name)
    user = rights.user_of(root)
    rows = await _rows(client, kind, root)
    writers = {_writer(row): row for row in rows.values()}
    agents = {writer for writer, row in writers.items() if is_by_an_agent(row, trust, is_first=held is None)}
    by_agents = {path for path, row in rows.items() if _writer(row) in agents}

    surveyed = survey(oldest_first(rows.values()), [root])
    own = [use for use in surveyed.uses if use.entry.is_below(root)]
    uses = list(rights.without_widening(own, by_agents, {user: held or []}))
    uses += rights.dormant_points(surveyed, {user: held or []})
    if root in by_agents and options:
        uses += survey({root: dict(options)}).uses
    rules = rights.grants_of(surveyed, [root], uses)[user]
    if held is not None:
        has_mistakes = any(not problem.is_warning for problem in surveyed.plans[root].plan.problems)
        if has_mistakes or rights.orphaned(await values_below(client, HOLDS), {user: held}, {user: rules}):
            rules = rights.joined({user: held}, {user: rules})[user]  # it needs them once mended, or to lift a hold

    granted = rights.rights_from(rules)
    withheld = {}
    for use in own:
        origin = rights.origin_among(use, by_agents)
        if origin is not None and not granted.may(rights.sample_of(use), rights.mode_of(use)):
            withheld[use] = origin
    return ConfiguredRights(rules, withheld, own)


def _writer(row: Reading) -> tuple[str | None, str, bool]:
    """Return all that :func:`is_by_an_agent` goes by, so that it is asked once for many entries."""
    return row.principal, row.author, is_by_its_agent(row)


async def _rows(client: Client, kind: AgentKind[Any], root: Path) -> dict[Path, Reading]:
    """Read the entries that an agent's uses follow from. Only a kind that looks at points needs the other agents'."""
    patterns = [Pattern.below(ROOT if kind.reads else root), Pattern.below(ABOUT), *map(Pattern, kind.reads)]
    by_path: dict[Path, Reading] = {}
    for pattern in patterns:
        async with client.tree(TREE, pattern) as rows:
            by_path |= {row.path: row async for row in rows}
    return by_path
