"""Answers queries from a remote database."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from datetime import datetime
from functools import partial
from typing import Final

import anyio.to_thread

from kvagents.framework import Failed
from kvagents.framework.past.flows import PAGE, Flows, flows_of
from kvagents.framework.past.track import Span, Track, edges_of, gathered, micros, summarized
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

    async def spans(self, path: Path, edges: Sequence[int]) -> list[Span]:
        """Compute the statistics between `edges`, from the hour of the first point on."""
        track = await self.read(path, edges[0], edges[-1] + 1)
        end = min(edges[-1], micros(self.wall()))
        if not track.times or max(edges[0], track.times[0]) >= end:
            return gathered([], edges)
        hours = edges_of(max(edges[0], track.times[0]), end, "hour")
        about = self.meanings().get(path, About())
        return gathered(summarized(track, [*hours[:-1], end], about.wraps, kind=about.kind), edges, about.kind)

    async def flows(self, paths: Sequence[Path], page: int) -> dict[Path, Flows]:
        """Compute one page of those series that have points there."""
        pages = {}
        meanings = self.meanings()
        now = micros(self.wall())
        for path in paths:
            track = await self.read(path, page * PAGE, (page + 1) * PAGE + 1)
            about = meanings.get(path, About())
            if track.times:
                compute = partial(flows_of, track, page, now, record=about.record, wraps=about.wraps)
                pages[path] = await anyio.to_thread.run_sync(compute)
        return pages

    async def is_coarse(self, path: Path, start: int, end: int) -> bool:
        """Return False, because a remote store has only raw points."""
        return False
