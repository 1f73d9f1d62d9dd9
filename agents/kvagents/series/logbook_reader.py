"""Answers the call ``logbook``: the newest lines before a time, as far as the asker may see them."""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Sequence
from functools import partial
from heapq import merge
from itertools import chain, groupby, pairwise
from operator import itemgetter
from typing import Annotated, Any, Final

import msgspec
from msgspec.structs import replace

from kvagents.framework import Question
from kvagents.framework.past.track import between
from kvagents.series.answers import Time, checked
from kvagents.series.file import File
from kvagents.series.logbook import LOGBOOK, RULES, path_in
from kvagents.series.logbook_lines import PAUSES, Line, continues
from kvagents.series.store import Series, Store
from kvagents.series.tables import NEVER
from kvagents.series.union import MS
from kvnode.core.path import Path

MOST_LINES: Final = 5_000
PART: Final = 20
"""The lines in one event."""
_decode: Final = msgspec.json.Decoder(Line).decode
Entry = tuple[int, Path, Line]


class _Query(msgspec.Struct):
    path: str
    before: Time
    most: Annotated[int, msgspec.Meta(ge=1, le=MOST_LINES)]
    below: bool = True
    is_moment: bool = False


class LogbookReader:
    """Reads the logbook of one store. `flush` stores the newest lines first."""

    def __init__(self, file: File, flush: Callable[[], Awaitable[None]]) -> None:
        self._file: Final = file
        self._flush: Final = flush

    async def logbook(self, question: Question) -> AsyncIterator[Any]:
        """Yield lists of lines. A reason takes the right to read the rule's state, and an input that to read it."""
        query = checked(dict(question), _Query)
        await self._flush()
        top = Path.parse(query.path)
        logged = await self._file.use(lambda store: [Path(one[2:]) for one in store.series if one.is_below(LOGBOOK)])
        paths = await question.permitted([one for one in logged if one == top or (query.below and one.is_below(top))])
        read = partial(newest, paths=paths, before=query.before, most=query.most, is_moment=query.is_moment)
        entries = await self._file.use(read)
        needed = {line.by: _state_of(line.by) for _, _, line in entries if line.why}
        needed |= {of: path_in(of) or needed.get(line.by) for _, _, line in entries for of, _ in line.inputs}
        visible = set(await question.permitted(list({path for path in needed.values() if path is not None})))
        rows = []
        for time, path, line in entries:
            row = {"time": time, "path": str(path), "value": line.value, "sort": line.sort, "by": line.by}
            row["cause"] = line.cause
            may_know = needed.get(line.by) in visible
            inputs = [(of, value) for of, value in line.inputs if (path_in(of) or needed.get(line.by)) in visible]
            rows.append(
                row | {"why": line.why if may_know else "", "inputs": [{"of": a, "value": b} for a, b in inputs]}
            )
        for at in range(0, len(rows), PART):
            yield rows[at : at + PART]


def newest(store: Store, paths: Sequence[Path], before: int, most: int, *, is_moment: bool = False) -> list[Entry]:
    """Return `most` lines, newest first, and the rest of the last one's millisecond. Reads only the blocks it needs.

    A travel that goes on after `before` belongs to a later page. If that `is_moment`, the travel counts up to then.
    """
    found: list[Entry] = []
    end = before if is_moment else min(before + max(PAUSES.values()), NEVER)
    pages = [_ends_of_travels(_backwards(store, store.series[LOGBOOK / path], end)) for path in paths]
    for entry in merge(*pages, key=itemgetter(0), reverse=True):
        if len(found) >= most and entry[0] // MS != found[-1][0] // MS:
            break
        if entry[0] < before:
            found.append(entry)
    return found


def _backwards(store: Store, series: Series, before: int) -> Iterator[Entry]:
    """Yield the lines of one path, without those that repeat a state: an instance adds one when it starts."""
    times, values = between(store.logged(series.id), 0, before)
    logged = zip(reversed(times), reversed(values), strict=True)
    points = merge(logged, store.blocks.backwards(series.id, before), key=itemgetter(0), reverse=True)
    latest = (next(versions) for _, versions in groupby(points, key=itemgetter(0)))
    path = Path(series.path[len(LOGBOOK) :])
    entries = ((time, path, _decode(text)) for time, text in latest if text is not None)
    for entry, earlier in pairwise(chain(entries, [None])):
        if entry is not None and (earlier is None or not _repeats(entry[2], earlier[2])):
            yield entry


def _ends_of_travels(entries: Iterator[Entry]) -> Iterator[Entry]:
    """Leave out each line that a later one continues, and the fields that only serve to tell."""
    later: Entry | None = None
    for entry in entries:
        time, path, line = entry
        if later is None or not continues(later[2], line, later[0] - time):
            yield time, path, replace(line, sort="changed" if line.is_change else line.sort, kind="", caused_at=0)
        later = entry


def _repeats(line: Line, earlier: Line) -> bool:
    return line.is_change and earlier.is_change and line.value == earlier.value


def _state_of(by: str) -> Path | None:
    rule = path_in(by.removeprefix("rules/"))
    return None if rule is None else RULES / rule
