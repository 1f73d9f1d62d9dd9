"""Runs :mod:`.lint` on the configuration in the tree, for the commands that check or edit it, and for the page."""

from __future__ import annotations

import platform
from collections.abc import Collection, Iterable, Mapping
from contextlib import suppress
from typing import Any, Final

from kvagents.framework.planning.config import Problem
from kvagents.framework.planning.use import WRITES, Use
from kvagents.framework.running.edits import read_surroundings
from kvagents.framework.running.lint import known_names, lint, named_paths
from kvagents.framework.running.survey import Survey, survey
from kvagents.framework.tree.reads import entries_below, value_at
from kvnode.client import Client, Refused
from kvnode.core.path import ROOT, Path, PathError, Pattern
from kvnode.model.applied import RECORD
from kvnode.model.literals import UNKNOWN_NAME
from kvnode.model.sources import STATUS

MOST_NEIGHBOURS: Final = 1000
"""If a name is missing, this many paths of each top-level subtree are read as candidates for a suggestion."""
MOST_TOPS: Final = 20
_NOT_VALUES: Final = frozenset({"@", "agent", "inv", "mqtt", "web"})
_RULES: Final = Path(("agent", "rules"))


class Linter:
    """Plans the agents in `entries`, and finds the warnings at, below and above `top`. Pure."""

    def __init__(self, entries: Mapping[Path, Any], top: Path, *, is_house: bool) -> None:
        self._entries: Final = entries
        self._top: Final = top
        self._is_house: Final = is_house
        # Rules take longest to plan, and matter to other agents only if they provide a name that is missing.
        self._has_rules: Final = top.is_below(_RULES) or _RULES.is_below(top)
        planned = {path: entry for path, entry in entries.items() if self._has_rules or not path.is_below(_RULES)}
        self._surveyed: Final = survey(planned)

    def names(self) -> set[str]:
        """Return the paths and patterns that entries name and no agent provides. The tree may have them."""
        names = {*named_paths(self._surveyed), *(str(use.target) for use in self._rule_inputs(self._surveyed))}
        return names - set(map(str, self._surveyed.points))

    def warnings(self, values: set[Path], hosts: set[str]) -> list[Problem]:
        """Return the warnings, given what :func:`look_up` has found."""
        warnings = self._warnings(self._surveyed, values, hosts)
        if not self._has_rules and any(warning.code == UNKNOWN_NAME for warning in warnings):
            return self._warnings(survey(self._entries, earlier=self._surveyed), values, hosts)
        return warnings

    def _warnings(self, surveyed: Survey, values: set[Path], hosts: set[str]) -> list[Problem]:
        known = known_names(surveyed, self._entries, values=values, hosts=hosts)
        warnings = lint(surveyed, known)
        for use in self._rule_inputs(surveyed):
            if message := known.mismatch("target", str(use.target)):
                warnings.append(Problem(use.entry, message, code=UNKNOWN_NAME, is_warning=True))
        return [warning for warning in warnings if warning.path.is_below(self._top) or self._top.is_below(warning.path)]

    def _rule_inputs(self, surveyed: Survey) -> list[Use]:
        """Return the paths that rules read and nothing writes. In a house, their own plan checks these."""
        if self._is_house:
            return []
        written = {use.target for use in surveyed.uses if use.mode == WRITES}
        of_rules = (use for use in surveyed.uses if use.entry.is_below(_RULES) and use.entry.is_below(self._top))
        return [use for use in of_rules if use.is_needed and use.target not in written]


async def lint_tree(kv: Client, top: Path, given: Mapping[Path, Any] | None = None) -> list[Problem]:
    """Return the warnings at, below and above `top`, as if the `given` entries were written. Raises KvError."""
    entries = await read_surroundings(kv) | dict(given or {})
    record = await house_record(kv)
    linter = Linter(entries, top, is_house=bool(record))
    return linter.warnings(*await look_up(kv, linter.names(), record))


async def look_up(kv: Client, names: Collection[str], record: Mapping[str, Any]) -> tuple[set[Path], set[str]]:
    """Return the stored paths at or near these names, and the names of the hosts."""
    return await _stored_near(kv, names), await _hosts(kv, record.get("hosts", ()))


async def house_record(kv: Client) -> dict[str, Any]:
    """Return the record of the last apply. It is empty without a house, or if the user may not read it."""
    with suppress(Refused):
        if isinstance(record := await value_at(kv, RECORD), dict):
            return record
    return {}


async def _hosts(kv: Client, of_house: Iterable[str]) -> set[str]:
    """Return the names of the nodes, and of the machines that run jobs. It is empty if the user may not see them."""
    try:
        nodes = {str(child.path[-1]) for top in ("@.nodes", "@.partial") for child in await kv.children(top)}
        statuses = await entries_below(kv, STATUS / ("job",))
    except Refused:
        return set()
    if not nodes:
        return set()
    machines = {str(status["host"]) for status in statuses.values() if isinstance(status, dict) and "host" in status}
    return {*nodes, *machines, *of_house, platform.node()}


async def _stored_near(kv: Client, names: Collection[str]) -> set[Path]:
    """Return a stored match for each path or pattern that has one, and the neighbours of the others."""
    stored: set[Path] = set()
    tops: set[Path] = set()
    for name in names:
        with suppress(PathError):
            pattern = Pattern(name)
            matches = await _stored(kv, Pattern.below(pattern.prefix) if pattern.is_exact else pattern, 1)
            stored.update(matches)
            if not matches:
                tops.add(Path(pattern.prefix[:1]))
    if tops:  # the mistake may be in the first element
        with suppress(Refused):
            children = await kv.children(ROOT, limit=MOST_TOPS)
            tops.update(child.path for child in children if child.path[0] not in _NOT_VALUES)
    for top in tops:
        stored.update(await _stored(kv, Pattern.below(top), MOST_NEIGHBOURS))
    return stored


async def _stored(kv: Client, pattern: Pattern, limit: int) -> list[Path]:
    paths = []
    try:
        async with kv.tree(pattern.prefix, pattern, keys=True) as rows:
            async for row in rows:
                paths.append(row.path)
                if len(paths) == limit:
                    break
    except Refused:  # it may well exist
        return [pattern.prefix]
    return paths
