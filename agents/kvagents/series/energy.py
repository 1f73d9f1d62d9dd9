"""Answers the query for a bill; see :mod:`kvagents.framework.past.energy`."""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Callable, Collection, Hashable, Mapping
from datetime import datetime
from functools import partial
from typing import Annotated, Any, Final
from zoneinfo import ZoneInfo

import msgspec

from kvagents.framework import Failed, Question
from kvagents.framework.past.client import MOST_PATHS
from kvagents.framework.past.energy.sums import Meaning, Priced, Query, sums_of
from kvagents.framework.past.flows import QUARTERS
from kvagents.framework.past.track import micros
from kvagents.series import metering
from kvagents.series.answers import Archive, checked
from kvagents.series.file import File
from kvnode.core.path import Path

MOST_KEPT_PAGES: Final = 600
MOST_KEPT_NUMBERS: Final = 500_000
"""That is 4 MB. Five years of 100 meters by month take a sixth of it."""
PERIODS_PER_PART: Final = 2_000
"""One part of an answer has as many paths as fit into these periods, or 128 kB."""


class _Arguments(msgspec.Struct):
    paths: Annotated[list[Any], msgspec.Meta(max_length=MOST_PATHS)]
    query: bytes

    def __post_init__(self) -> None:
        if not all(isinstance(path, Path) for path in self.paths):
            raise ValueError("expected a list of paths")


class _PricedPages:
    """The sums of the pages that were last asked for, so that a bill of years does not price each of them again."""

    def __init__(self) -> None:
        self._kept: Final[dict[Hashable, Priced]] = {}
        """The one that was used last is at the end."""

    async def recall(
        self, revisions: Mapping[int, object], page: int, key: Hashable, compute: Callable[[], Awaitable[Priced]]
    ) -> Priced:
        """Return what is kept for this revision of a page, or else compute it."""
        if page not in revisions:
            return await compute()
        key = revisions[page], key
        if key in self._kept:
            self._kept[key] = self._kept.pop(key)
            return self._kept[key]
        priced = self._kept[key] = await compute()
        numbers = sum(map(len, self._kept.values()))
        while numbers > MOST_KEPT_NUMBERS or len(self._kept) > MOST_KEPT_PAGES:
            numbers -= len(self._kept.pop(next(iter(self._kept))))
        return priced


class EnergyAnswers:
    """Answers from one archive. `flush` stores the newest points first."""

    def __init__(self, archive: Archive, flush: Callable[[], Awaitable[None]], wall: Callable[[], datetime]) -> None:
        self._archive: Final = archive
        self._flush: Final = flush
        self._wall: Final = wall
        self._priced: Final = _PricedPages()

    async def energy(self, question: Question) -> AsyncIterator[Any]:
        """Yield the sums of the paths. A price that the caller may not read is unknown, like any other series."""
        arguments = checked(dict(question), _Arguments)
        try:
            query = msgspec.json.decode(arguments.query, type=Query)
            prices = query.recorded()
            if query.zone is not None:
                ZoneInfo(query.zone)
        except (ValueError, KeyError, OSError, msgspec.MsgspecError) as error:
            raise Failed("bad_request", str(error)) from None
        await self._flush()
        known = await self._archive.known(await question.permitted(list({*arguments.paths, *prices})))
        paths = [path for path in arguments.paths if path in known]
        meanings = {path: Meaning(about.unit, about.record) for path, about in known.items()}
        now = micros(self._wall())
        recall = partial(self._priced.recall, await self._revisions(known, query, now))
        sums = await sums_of(query, paths, meanings, self._archive.flows, now, recall)
        per_part = max(PERIODS_PER_PART // len(query.edges), 1)
        for at in range(0, len(paths), per_part):
            part = paths[at : at + per_part]
            yield [{"path": path, "sums": sums[path].to_bytes() if path in sums else None} for path in part]

    async def _revisions(self, paths: Collection[Path], query: Query, now: int) -> dict[int, object]:
        """Return the revisions of the query's pages. A remote database has none, since it changes unnoticed."""
        if not isinstance(self._archive, File):
            return {}
        pages = range(query.edges[0] // QUARTERS, query.edges[-1] // QUARTERS + 1)
        return await self._archive.use(partial(metering.revisions, paths=paths, pages=pages, now=now))
