"""Answers queries from a remote database."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Final

from kvagents.framework import Failed
from kvagents.framework.past.track import Span, Track, edges_of, micros, summarized
from kvagents.series.meaning import About
from kvagents.series.remote import Readable
from kvagents.series.remote.names import Names
from kvnode.core.path import Path

MOST_POINTS: Final = 200_000
"""Maximum number of points read per path for a plot or statistics."""


@dataclass(frozen=True, slots=True)
class RemoteArchive:
    """Knows the paths that are being recorded, and computes statistics from their points."""

    remote: Readable
    names: Names
    meanings: Callable[[], dict[Path, About]]
    wall: Callable[[], datetime]

    async def known(self, paths: Sequence[Path] | None = None) -> dict[Path, About]:
        """Return only series with a ``path`` tag, because any other might mix several paths."""
        found = self.meanings()
        wanted = found if paths is None else [path for path in paths if path in found]
        return {path: found[path] for path in wanted if ("path", str(path)) in self.names[path][1]}

    async def read(self, path: Path, start: int, end: int, most: int | None = None) -> Track:
        """Return the points of a period and the one before it."""
        track = await self.remote.read(*self.names[path], start, end, (most or MOST_POINTS) + 1)
        if len(track.times) > MOST_POINTS:
            raise Failed("limit", f"{path} has more than {MOST_POINTS} points in this period; choose a shorter one")
        return track

    async def hours(self, path: Path, start: int, end: int) -> list[Span]:
        """Compute the hourly statistics of a period, starting at its first point."""
        track, end = await self.read(path, start, end + 1), min(end, micros(self.wall()))
        if not track.times or max(start, track.times[0]) >= end:
            return []
        edges = edges_of(max(start, track.times[0]), end, "hour")
        about = self.meanings().get(path, About())
        return summarized(track, [*edges[:-1], end], about.wraps, kind=about.kind)

    async def is_coarse(self, path: Path, start: int, end: int) -> bool:
        """Return False, because a remote store has only raw points."""
        return False
