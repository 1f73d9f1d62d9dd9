"""Answers queries from :class:`kvagents.framework.past.Past`. Paths that the caller may not read appear unknown."""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from typing import Annotated, Any, Final, Protocol, TypeVar
from zoneinfo import ZoneInfo

import anyio.to_thread
import msgspec

from kvagents.framework import Failed, Question
from kvagents.framework.past import wire
from kvagents.framework.past.client import MOST_HOURS, MOST_PATHS
from kvagents.framework.past.flows import Flows
from kvagents.framework.past.points import MOST, points_of, points_of_spans
from kvagents.framework.past.track import HOUR, By, Span, Track, between, edges_of, with_held
from kvagents.series.meaning import About
from kvagents.series.tables import NEVER
from kvnode.core.path import Path, PathError, Pattern

T = TypeVar("T")
Time = Annotated[int, msgspec.Meta(ge=-NEVER, le=NEVER)]


class Archive(Protocol):
    """A store that can be read; :class:`.file.File` describes the methods."""

    async def known(self, paths: Sequence[Path] | None = None) -> dict[Path, About]:
        """Return the metadata of the series that have data."""

    async def read(self, path: Path, start: int, end: int, most: int | None = None) -> Track:
        """Return the points of a period."""

    async def spans(self, path: Path, edges: Sequence[int]) -> list[Span]:
        """Return the statistics between `edges`. An hour belongs to the interval in which it begins."""

    async def flows(self, paths: Sequence[Path], page: int) -> dict[Path, Flows]:
        """Return one page of those series of which anything is known there."""

    async def is_coarse(self, path: Path, start: int, end: int) -> bool:
        """Return True if a plot must use hourly statistics instead of points."""


class _Query(msgspec.Struct):
    paths: Annotated[list[Any], msgspec.Meta(max_length=MOST_PATHS)]
    start: Time
    end: Time
    most: Annotated[int, msgspec.Meta(ge=1, le=MOST)] = MOST
    by: By = "hour"
    held: bool = False
    zone: str | None = None
    clips: bool = False

    def __post_init__(self) -> None:
        if not all(isinstance(path, Path) for path in self.paths):
            raise ValueError("expected a list of paths")


def checked(arguments: Any, form: type[T]) -> T:
    """Convert request arguments to `form`. Raises Failed."""
    try:
        return msgspec.convert(arguments, form)
    except msgspec.ValidationError as error:
        raise Failed("bad_request", str(error)) from None


class Answers:
    """Answers from one archive. `flush` stores the newest points first."""

    def __init__(self, archive: Archive, flush: Callable[[], Awaitable[None]]) -> None:
        self._archive: Final = archive
        self._flush: Final = flush

    async def points(self, question: Question) -> AsyncIterator[Any]:
        """Yield the points for a plot of each path."""
        query, known = await self._query(question)
        start, end = query.start, query.end
        for path, about in known.items():
            meaning = about.unit, about.kind, about.record
            if start < end and await self._archive.is_coarse(path, start, end):
                first = edges_of(start, start, "hour")[0]
                edges = [*range(first, end, -((first - end) // (HOUR * query.most)) * HOUR), end]
                spans = await self._archive.spans(path, edges)
                points = points_of_spans([spans[0]._replace(start=start), *spans[1:]], *meaning)
            else:
                track = await self._archive.read(path, start, end)
                points = await anyio.to_thread.run_sync(points_of, track, start, end, query.most, *meaning)
            yield {"path": path, **wire.from_points(points)}

    async def spans(self, question: Question) -> AsyncIterator[Any]:
        """Yield each path's statistics by hour, day, week, month or year."""
        query, known = await self._query(question)
        if query.end - query.start > MOST_HOURS * HOUR * (1 if query.by == "hour" else 24):
            raise Failed("limit", "the period is too long")
        edges = edges_of(query.start, query.end, query.by, _zone_of(query), clips=query.clips)
        for path, about in known.items():
            spans = await self._archive.spans(path, edges)
            yield {"path": path, "spans": wire.from_spans(spans), "unit": about.unit, "record": about.record}

    async def tracks(self, question: Question) -> AsyncIterator[Any]:
        """Yield each path's first points in a period, and whether more follow."""
        query, known = await self._query(question)
        for path in known:
            track = await self._archive.read(path, query.start, query.end, query.most)
            times, values = (with_held if query.held else between)(track, query.start, query.end)
            page = Track(times[: query.most], values[: query.most])
            yield {"path": path, "more": len(times) > query.most, **wire.from_track(page)}

    async def paths(self, question: Question) -> AsyncIterator[Any]:
        """Yield the matching paths in chunks."""
        found = await self.matching(question)
        for first in range(0, len(found), MOST):
            yield found[first : first + MOST]

    async def matching(self, question: Question) -> list[Path]:
        """Return the recorded paths that match the patterns and that the caller may read."""
        try:
            patterns = [Pattern(text) for text in checked(question.get("patterns"), list[str])]
        except PathError as error:
            raise Failed("bad_request", str(error)) from None
        exact, wild = {one.key for one in patterns if one.is_exact}, [one for one in patterns if not one.is_exact]
        await self._flush()
        known = await self._archive.known()
        return await question.permitted([p for p in known if p.key in exact or any(one.matches(p) for one in wild)])

    async def _query(self, question: Question) -> tuple[_Query, dict[Path, About]]:
        query = checked(dict(question), _Query)
        await self._flush()
        return query, await self._archive.known(await question.permitted(query.paths))


def _zone_of(query: _Query) -> ZoneInfo | None:
    """Return the zone of a query's days. Hours are always those of the store. Raises Failed."""
    try:
        return None if query.zone is None or query.by == "hour" else ZoneInfo(query.zone)
    except (ValueError, KeyError, OSError):
        raise Failed("bad_request", f"the time zone {query.zone!r} is not known here") from None
