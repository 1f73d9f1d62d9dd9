"""The node's own history, used when no agent records. It covers only the patterns below ``@.history``."""

from __future__ import annotations

from contextlib import suppress
from datetime import UTC, datetime
from typing import Any, Final

from kvagents.framework.past.track import SECOND, Track, micros
from kvagents.framework.tree.reads import value_at, values_below
from kvnode.client import ABSENT, Client
from kvnode.core.path import Path, PathError, Pattern
from kvnode.data.subtrees import ABOUT, SOURCES
from kvnode.model.about import About
from kvnode.model.kinds import kinds
from kvnode.model.sources import Source
from kvnode.model.units import unit_in_force

MOST_VERSIONS: Final = 10_000
LARGEST: Final = 1e200
"""Sums of larger numbers could overflow."""


async def recorded(kv: Client, path: Path, start: int) -> Track:
    """Read the node's history of a path since `start`, including the value in effect then. Raises KvError."""
    since = datetime.fromtimestamp(start / SECOND, UTC)
    found = await kv.history(path, limit=MOST_VERSIONS, since=since)
    before = await kv.history(path, limit=len(found.past) + 1)
    versions = [*(version.version for version in (*found.past, *before.past[len(found.past) :]))]
    points: dict[int, Any] = {}
    newest = [found.reading.siblings[0]] if found.reading is not None and found.reading.node else []
    for version in (*reversed(versions), *newest):
        time = micros(version.time)
        while time in points:  # written within one millisecond
            time += 1
        points[time] = None if version.deleted else version.value
    if found.reading is not None and newest and not found.reading.deleted:
        points[time] = found.reading.value  # a policy may have joined several versions
    times = sorted(points)
    return Track(times, [as_recorded(points[time]) for time in times])


def as_recorded(value: Any) -> Any:
    """A finite number, a boolean or a text; None for anything else."""
    if isinstance(value, (int, float)):
        return value if abs(value) < LARGEST else None
    return value if isinstance(value, str) else None


async def history_patterns(kv: Client) -> list[Pattern]:
    """The patterns whose earlier versions the node keeps. Raises KvError."""
    patterns = []
    for rule in (await values_below(kv, Path(("@", "history")))).values():
        if isinstance(rule, dict) and isinstance(rule.get("pattern"), str):
            with suppress(PathError):
                patterns.append(Pattern(rule["pattern"]))
    return patterns


async def paths_of(kv: Client, patterns: list[str]) -> list[Path]:
    """The paths of values that match any of the patterns. Raises KvError."""
    found: dict[Path, None] = {}
    for pattern in patterns:
        async with kv.tree(pattern=Pattern(pattern)) as readings:
            async for reading in readings:
                if as_recorded(reading.value) is not None:
                    found[reading.path] = None
    return list(found)


async def meaning_of(kv: Client, path: Path) -> tuple[str | None, str | None]:
    """Return a value's unit and kind, preferring the user's settings to the agent's. Raises KvError."""
    about = About.from_value(await value_at(kv, ABOUT / path, ABSENT))
    source = Source.from_value(await value_at(kv, SOURCES / path, ABSENT))
    kind = about.kind or (source.kind if source else None)
    return unit_of(kind, about.unit or (source.unit if source else None)), kind


def unit_of(kind: str | None, unit: str | None) -> str | None:
    """Return the unit of a value of this kind for which `unit` is given."""
    known = kinds().get(kind) if kind else None
    return unit if known is None else known.unit and unit_in_force(known.unit, unit)
