"""Runs :mod:`.lint` on the configuration in the tree, for the commands that check or edit it, and for the page."""

from __future__ import annotations

import platform
from collections.abc import Collection, Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import replace
from typing import Any, Final

from kvagents.framework.planning.config import Problem
from kvagents.framework.planning.known_names import KnownNames
from kvagents.framework.planning.use import WRITES, Use
from kvagents.framework.running.edits import read_surroundings
from kvagents.framework.running.lint import known_names, lint, named_paths
from kvagents.framework.running.survey import Survey, survey, without_rules
from kvagents.framework.tree.reads import value_at
from kvnode.client import Client, Refused
from kvnode.core.path import ROOT, Path, PathError, Pattern
from kvnode.model.applied import RECORD
from kvnode.model.literals import UNKNOWN_NAME
from kvnode.model.sources import STATUS

MOST_NEIGHBOURS: Final = 1000
"""If a name is missing, this many paths beside it, and of each top-level subtree, are read to find a typo."""
MOST_TOPS: Final = 20
_NOT_VALUES: Final = frozenset({"@", "agent", "inv", "mqtt", "web"})
_RULES: Final = Path(("agent", "rules"))


class Linter:
    """Plans the agents in `entries`, and finds the warnings at, below and above `top`. Pure."""

    def __init__(
        self,
        entries: Mapping[Path, Any],
        top: Path,
        *,
        is_house: bool,
        job_hosts: Collection[str] = (),
        earlier: Survey | None = None,
    ) -> None:
        self._job_hosts: Final = job_hosts
        self._entries: Final = entries
        self._top: Final = top
        self._is_house: Final = is_house
        # Rules take longest to plan, and matter to other agents only if they provide a name that is missing.
        self._has_rules: Final = top.is_below(_RULES) or _RULES.is_below(top)
        self._surveyed: Final = survey(entries if self._has_rules else without_rules(entries), earlier=earlier)

    def names(self) -> set[str]:
        """Return the paths and patterns that entries name and no agent provides. The tree may have them."""
        names = {*named_paths(self._surveyed), *(str(use.target) for use in self._needs(self._surveyed))}
        return names - set(map(str, self._surveyed.points))

    def warnings(self, values: set[Path], hosts: set[str]) -> list[Problem]:
        """Return the warnings, given what :func:`look_up` has found."""
        warnings = self._warnings(self._surveyed, values, hosts)
        if not self._has_rules and any(warning.code == UNKNOWN_NAME for warning in warnings):
            return self._warnings(survey(self._entries, earlier=self._surveyed), values, hosts)
        return warnings

    def _warnings(self, surveyed: Survey, values: set[Path], hosts: set[str]) -> list[Problem]:
        known = known_names(surveyed, self._entries, values=values, hosts=hosts, job_hosts=self._job_hosts)
        warnings = dict.fromkeys([*lint(surveyed, known), *self._misspelt_needs(surveyed, known, values)])
        return [warning for warning in warnings if warning.path.is_below(self._top) or self._top.is_below(warning.path)]

    def _misspelt_needs(self, surveyed: Survey, known: KnownNames, values: set[Path]) -> Iterator[Problem]:
        """Warn of the typos among the needed paths. That a rule sets a path does not vouch for its spelling there."""
        needs = self._needs(surveyed)
        if not needs:
            return
        providers = replace(surveyed, uses=[use for use in surveyed.uses if not use.is_needed])
        settable = known_names(providers, self._entries, values=values, hosts=())
        for use in needs:
            names = settable if use.mode == WRITES else known
            if message := names.mismatch("target", str(use.target)):
                yield Problem(use.entry, message, code=UNKNOWN_NAME, is_warning=True)

    def _needs(self, surveyed: Survey) -> list[Use]:
        """Return the needed paths that no schema names, such as those of rules. In a house, rules check their own."""
        named = set(named_paths(surveyed))
        needs = []
        for use in surveyed.uses:
            if use.is_needed and use.entry.is_below(self._top):
                is_checked = self._is_house if use.entry.is_below(_RULES) else str(use.target) in named
                if not is_checked:
                    needs.append(use)
        return needs


async def lint_tree(kv: Client, top: Path, given: Mapping[Path, Any] | None = None) -> list[Problem]:
    """Return the warnings at, below and above `top`, as if the `given` entries were written. Raises KvError."""
    entries = await read_surroundings(kv) | dict(given or {})
    record = await house_record(kv)
    linter = Linter(entries, top, is_house=bool(record), job_hosts=await _job_hosts(kv))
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
    except Refused:
        return set()
    if not nodes:
        return set()
    return {*nodes, *await _job_hosts(kv), *of_house, platform.node()}


async def _job_hosts(kv: Client) -> set[str]:
    """Return the names of the machines on which a job agent has run, and of their nodes."""
    names = set()
    with suppress(Refused):
        async with kv.tree(STATUS / ("job",)) as rows:
            async for row in rows:
                if isinstance(row.value, dict) and "host" in row.value:
                    names |= {str(row.value["host"]), row.node}
    return names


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
                if len(pattern.prefix) > 2:
                    tops.add(pattern.prefix.parent)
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
