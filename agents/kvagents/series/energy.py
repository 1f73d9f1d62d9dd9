"""Answers the query for a bill; see :mod:`kvagents.framework.past.energy`."""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Callable
from datetime import datetime
from typing import Annotated, Any, Final
from zoneinfo import ZoneInfo

import msgspec

from kvagents.framework import Failed, Question
from kvagents.framework.past.client import MOST_PATHS
from kvagents.framework.past.energy.sums import Meaning, Query, sums_of
from kvagents.framework.past.track import micros
from kvagents.series.answers import Archive, checked
from kvnode.core.path import Path


class _Arguments(msgspec.Struct):
    paths: Annotated[list[Any], msgspec.Meta(max_length=MOST_PATHS)]
    query: bytes

    def __post_init__(self) -> None:
        if not all(isinstance(path, Path) for path in self.paths):
            raise ValueError("expected a list of paths")


class EnergyAnswers:
    """Answers from one archive. `flush` stores the newest points first."""

    def __init__(self, archive: Archive, flush: Callable[[], Awaitable[None]], wall: Callable[[], datetime]) -> None:
        self._archive: Final = archive
        self._flush: Final = flush
        self._wall: Final = wall

    async def energy(self, question: Question) -> AsyncIterator[Any]:
        """Yield the sums of each path. A price that the caller may not read is unknown, like any other series."""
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
        sums = await sums_of(query, paths, meanings, self._archive.flows, now)
        for path in paths:
            yield {"path": path, "sums": sums[path].to_bytes() if path in sums else None}
