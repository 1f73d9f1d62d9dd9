"""Runs :mod:`.lint` on the configuration in the tree, for ``kv agent check``, ``kv edit`` and ``kv doctor``."""

from __future__ import annotations

import platform
from collections.abc import Collection, Iterable, Mapping
from contextlib import suppress
from typing import Any, Final

from kvagents.framework.planning.config import Problem
from kvagents.framework.planning.known_names import UNKNOWN_NAME
from kvagents.framework.running.edits import read_surroundings
from kvagents.framework.running.lint import known_names, lint, named_paths
from kvagents.framework.running.survey import Survey, survey
from kvagents.framework.tree.reads import entries_below, value_at
from kvnode.client import Client, Refused
from kvnode.core.path import Path, PathError, Pattern
from kvnode.model.applied import RECORD
from kvnode.model.sources import STATUS

MOST_NEIGHBOURS: Final = 1000
"""If a name is missing, this many paths of its top-level subtree are read as candidates for a suggestion."""
_RULES: Final = Path(("agent", "rules"))


async def lint_tree(kv: Client, top: Path, given: Mapping[Path, Any] | None = None) -> list[Problem]:
    """Return the warnings at, below and above `top`, as if the `given` entries were written. Raises KvError."""
    entries = await read_surroundings(kv) | dict(given or {})
    # Rules take longest to plan, and matter to other agents only if they provide a name that is missing.
    is_for_rules = top.is_below(_RULES) or _RULES.is_below(top)
    surveyed = survey({path: entry for path, entry in entries.items() if is_for_rules or not path.is_below(_RULES)})
    record = await _house_record(kv)
    hosts = await _hosts(kv, record.get("hosts", ()))
    values = await _stored_near(kv, set(named_paths(surveyed)) - set(map(str, surveyed.points)))

    def warnings_of(surveyed: Survey) -> list[Problem]:
        warnings = lint(surveyed, known_names(surveyed, entries, values=values, hosts=hosts))
        return [warning for warning in warnings if warning.path.is_below(top) or top.is_below(warning.path)]

    warnings = warnings_of(surveyed)
    if not is_for_rules and any(warning.code == UNKNOWN_NAME for warning in warnings):
        return warnings_of(survey(entries, earlier=surveyed))
    return warnings


async def _house_record(kv: Client) -> dict[str, Any]:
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
