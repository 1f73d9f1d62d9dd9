"""Queries history from each recording agent in turn, then from the node."""

from __future__ import annotations

import math
import platform
from bisect import bisect_left
from collections.abc import AsyncGenerator, Callable, Iterable, Mapping, Sequence
from contextlib import aclosing
from dataclasses import dataclass
from datetime import UTC, datetime
from itertools import repeat
from typing import Any, Final
from zoneinfo import ZoneInfo

from kvagents.framework.errors import Failed
from kvagents.framework.past import wire
from kvagents.framework.past.from_node import history_patterns, meaning_of, paths_of, recorded
from kvagents.framework.past.points import MOST, Points, points_of
from kvagents.framework.past.track import (
    EMPTY,
    HOUR,
    SECOND,
    By,
    Span,
    Track,
    edges_of,
    interleaved,
    micros,
    summarized,
    with_held,
)
from kvagents.framework.tree.questions import ask
from kvnode.client import Client, KvError
from kvnode.core.path import Path, Pattern
from kvnode.data.clock import SYSTEM
from kvnode.model.kinds import COUNTER, GAUGE, kinds
from kvnode.model.sources import STATUS, state_of

KIND: Final = "series"
KINDS: Final = (KIND, "akumuli")
MOST_HOURS: Final = 50_000
"""The maximum number of hours in one reply."""
MOST_PATHS: Final = 100
"""The maximum number of paths in one query."""
BUFFERED: Final = 200_000
"""About how many points :meth:`Past.changes` holds in memory."""
PATIENCE_S: Final = 5.0
"""An agent that is silent for this long is skipped."""
WATTS: Final[Mapping[str | None, float]] = {"W": 1e-3, "kW": 1.0, "MW": 1e3}
HOUR_S: Final = 3_600.0

Paths = Path | str | Iterable[Path | str]


@dataclass(slots=True)
class _Page:
    """The next points of one path. `resumes_at` is the time from which more must be asked for, if there are any."""

    track: Track
    resumes_at: int | None

    def take_before(self, time: float) -> Track:
        times, values = self.track
        count = bisect_left(times, time)
        if not count:
            return EMPTY
        self.track = Track(times[count:], values[count:])
        return Track(times[:count], values[:count])

    def extend(self, following: _Page) -> None:
        times, values = following.track
        self.track = Track([*self.track.times, *times], [*self.track.values, *values])
        self.resumes_at = following.resumes_at


@dataclass(frozen=True, slots=True)
class PastChange:
    """A timestamped value. None means that the value is unknown from then on."""

    time: datetime
    path: Path
    value: Any


@dataclass(frozen=True, slots=True)
class Total:
    """The total for an hour, day or month: a counter's increase, or power integrated to kWh."""

    start: datetime
    end: datetime
    value: float | None
    """None if there is no data."""
    unit: str | None
    covered: float
    """The share of the time for which the value was known, from 0 to 1."""


@dataclass(frozen=True, slots=True)
class Spans:
    """Hours, days or months of one path. `record` is ``gauge``, ``counter``, ``state`` or ``amount``."""

    spans: Sequence[Span]
    unit: str | None
    record: str

    def totals(self) -> list[Total]:
        """Return each span's total: energy for a power value, otherwise the counter's increase."""
        factor = None if self.record == COUNTER else WATTS.get(self.unit)
        return [_total(span, self.unit, factor) for span in self.spans]


def is_answering(status: Any, now: datetime) -> bool:
    """Return True if the instance with this status entry answers questions about the past."""
    return state_of(status, now) == "running" and bool(status.get("answers"))


class Past:
    """History queries over the connection `kv`. Methods raise KvError, or ValueError for bad arguments."""

    def __init__(self, kv: Client, *, wall: Callable[[], datetime] = SYSTEM.now) -> None:
        self.kv: Final = kv
        self._wall: Final = wall
        self.failures: Final[dict[str, str]] = {}
        """Agents that failed to answer, with the reason; they are asked last."""

    async def points(self, paths: Paths, start: datetime, end: datetime, most: int = 1_000) -> dict[Path, Points]:
        """Return at most `most` plot points per path, preserving spikes. Text values have no points."""
        if not 1 <= most <= MOST:
            raise ValueError(f"most is {most}, expected 1 to {MOST}")
        since, until = self._limits(start, end)

        async def of_node(path: Path) -> Points:
            return points_of(await recorded(self.kv, path, since), since, until, most, *await meaning_of(self.kv, path))

        arguments = {"start": since, "end": until, "most": most}
        return await self.each("points", _paths(paths), arguments, wire.to_points, of_node)

    async def spans(
        self,
        paths: Paths,
        start: datetime,
        end: datetime,
        by: By = "hour",
        *,
        zone: ZoneInfo | None = None,
        clips: bool = False,
    ) -> dict[Path, Spans]:
        """Return low, mean, high, last and gain per path, for each local hour, day or month the range touches.

        The calendar is that of `zone`, or else of the recording host. With `clips`, the first and the last span leave
        out the hours outside the range.
        """
        since, until = self._limits(start, end)
        if by == "hour" and until - since > MOST_HOURS * HOUR:
            raise ValueError(f"that is more than {MOST_HOURS} hours; ask by day or month, or for a shorter time")

        async def of_node(path: Path) -> Spans:
            edges = edges_of(since, until, by, zone, clips=clips)
            edges[-1] = max(min(edges[-1], micros(self._wall())), edges[-2])
            unit, kind = await meaning_of(self.kv, path)
            known = kinds().get(kind) if kind else None
            track = await recorded(self.kv, path, edges[0])
            return Spans(summarized(track, edges, kind=kind), unit, known.record if known else GAUGE)

        def read(reply: Mapping[str, Any]) -> Spans:
            return Spans(wire.to_spans(reply["spans"]), reply["unit"], reply["record"])

        arguments = {"start": since, "end": until, "by": by, "zone": None if zone is None else zone.key, "clips": clips}
        return await self.each("spans", _paths(paths), arguments, read, of_node)

    async def totals(
        self, path: Path | str, start: datetime, end: datetime, by: By = "hour", *, zone: ZoneInfo | None = None
    ) -> list[Total]:
        """Return a counter's increase, or a power value's energy, per hour, day or month."""
        (spans,) = (await self.spans(path, start, end, by, zone=zone)).values()
        return spans.totals()

    async def changes(self, patterns: Paths, start: datetime, end: datetime) -> AsyncGenerator[PastChange]:
        """Yield all writes to matching paths in time order.

        The values in effect at `start` come first, with their original timestamps.
        """
        async with aclosing(self.windows(patterns, start, end)) as windows:
            async for window in windows:
                points = (zip(times, repeat(path), values) for path, (times, values) in window.items())
                for time, path, value in interleaved(window.values(), points):
                    yield PastChange(_time_of(time), path, value)

    async def windows(self, patterns: Paths, start: datetime, end: datetime) -> AsyncGenerator[dict[Path, Track]]:
        """Yield the same points as :meth:`changes` in bulk: those of each path, for one period after another."""
        texts = _texts(patterns)
        since, until = self._limits(start, end)
        paths = sorted({*await self._recorded(texts), *await paths_of(self.kv, texts)}, key=lambda path: path.key)
        most = min(max(BUFFERED // max(len(paths), 1), 50), MOST)
        arguments = {"start": since, "end": until, "most": most}

        async def of_node(path: Path) -> _Page:
            return _Page(with_held(await recorded(self.kv, path, since), since, until), resumes_at=None)

        async def interrupted(path: Path) -> _Page:
            raise KvError("no_answer", f"the series agent stopped answering while {path} was being read")

        pages = await self.each("tracks", paths, {**arguments, "held": True}, _page, of_node)
        while pages:
            horizon = min(page.resumes_at or math.inf for page in pages.values())
            yield {path: track for path, page in pages.items() if (track := page.take_before(horizon)).times}
            for path, page in pages.items():
                if page.resumes_at and len(page.track.times) < most // 2:  # early, so that windows stay large
                    more = await self.each(
                        "tracks", [path], {**arguments, "start": page.resumes_at}, _page, interrupted
                    )
                    page.extend(more[path])
            pages = {path: page for path, page in pages.items() if page.track.times}

    async def paths(self, patterns: Paths) -> list[Path]:
        """The recorded paths that match a pattern; for a pattern that matches none, the paths that have a value."""
        texts = _texts(patterns)
        found = await self._recorded(texts)
        unmatched = [text for text in texts if not any(map(Pattern(text).matches, found))]
        return sorted({*found, *await paths_of(self.kv, unmatched)}, key=lambda path: path.key)

    async def unrecorded(self, patterns: Paths) -> set[Path]:
        """The matching paths that have no history. :meth:`changes` yields only their last write."""
        texts = _texts(patterns)
        kept = await history_patterns(self.kv)
        others = set(await paths_of(self.kv, texts)) - await self._recorded(texts)
        return {path for path in others if not any(pattern.matches(path) for pattern in kept)}

    async def agents(self) -> list[str]:
        """The running instances, as ``KIND/NAME/HOST``, in the order in which they are asked."""
        here, found = platform.node(), []
        for rank, kind in enumerate(KINDS):
            async with self.kv.tree(STATUS / (kind,)) as readings:
                async for reading in readings:
                    status, name = reading.value, "/".join(map(str, reading.path[len(STATUS) :]))
                    if is_answering(status, self._wall()):
                        found.append((name in self.failures, rank, status.get("host") != here, name))
        return [row[-1] for row in sorted(found)]

    # -- asking ------------------------------------------------------------------------------------------------

    async def _recorded(self, patterns: list[str]) -> set[Path]:
        found: set[Path] = set()
        answered = set()
        for agent in await self.agents():
            name = agent.rpartition("/")[0]  # instances of one name have the same paths
            if name not in answered and (parts := await self._ask(agent, "paths", {"patterns": patterns})):
                answered.add(name)
                found.update(*parts)
        return found

    async def each(
        self,
        call: str,
        paths: Sequence[Path],
        arguments: Mapping[str, Any],
        read: Callable[[Mapping[str, Any]], Any],
        of_node: Callable[[Path], Any],
    ) -> dict[Path, Any]:
        """Ask each agent in turn for the paths that are still missing, then the node."""
        found: dict[Path, Any] = {}
        for agent in await self.agents():
            missing = [path for path in paths if path not in found]
            for at in range(0, len(missing), MOST_PATHS):
                parts = await self._ask(agent, call, {**arguments, "paths": missing[at : at + MOST_PATHS]})
                if parts is None:
                    break
                for part in parts:
                    replies = part if isinstance(part, list) else [part]
                    found |= {reply["path"]: read(reply) for reply in replies}
        return {path: found[path] if path in found else await of_node(path) for path in paths}

    async def _ask(self, agent: str, call: str, arguments: Mapping[str, Any]) -> list[Any] | None:
        try:
            async with ask(self.kv, agent, call, arguments, timeout_s=PATIENCE_S) as parts:
                found = [part async for part in parts]
        except Failed as error:
            self.failures[agent] = error.message
            return None
        self.failures.pop(agent, None)
        return found

    def _limits(self, start: datetime, end: datetime) -> tuple[int, int]:
        """Return the time range, with its end clamped to the present."""
        if start.tzinfo is None or end.tzinfo is None:
            raise ValueError("the time lacks a time zone")
        return micros(start), min(micros(end), micros(self._wall()) + 1_000)


def _total(span: Span, unit: str | None, factor: float | None) -> Total:
    covered = span.covered / max(span.end - span.start, 1)
    value: float | None = span.gain
    if factor is not None:
        unit, value = "kWh", None if span.mean is None else span.mean * factor * span.covered / SECOND / HOUR_S
    return Total(_time_of(span.start), _time_of(span.end), value if span.covered or value else None, unit, covered)


def _page(reply: Mapping[str, Any]) -> _Page:
    track = wire.to_track(reply)
    return _Page(track, resumes_at=track.times[-1] + 1 if reply["more"] else None)


def _several(paths: Paths) -> Iterable[Path | str]:
    return [paths] if isinstance(paths, (Path, str)) else paths


def _texts(patterns: Paths) -> list[str]:
    return [Pattern.exact(one).text if isinstance(one, Path) else Pattern(one).text for one in _several(patterns)]


def _paths(paths: Paths) -> list[Path]:
    return [path if isinstance(path, Path) else Path.parse(path) for path in _several(paths)]


def _time_of(time: int) -> datetime:
    return datetime.fromtimestamp(time / SECOND, UTC)
