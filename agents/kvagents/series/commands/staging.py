"""The checked points of an import, which wait in a temporary file until the whole input has been accepted.

Memory holds one batch. Only the search for ties can need more: all points of one path, if they are in random order.
"""

from __future__ import annotations

import pickle
import zlib
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from io import SEEK_END
from itertools import groupby
from operator import itemgetter
from typing import IO, Any, Final, NamedTuple

from kvagents.framework.past import Span
from kvagents.series.formats import iso
from kvnode.model.units import conversion

BATCH: Final = 50_000
"""The number of points that are held in memory at once."""

Point = tuple[int, Any, str | None, str | None]
"""The time, value, unit and record type of a :class:`~kvagents.series.formats.Row`."""
_TIME: Final = itemgetter(0)
_UNIT: Final = itemgetter(2)


class _Run(NamedTuple):
    """The points of one path in one batch: their period, and their place in the temporary file."""

    first: int
    last: int
    offset: int
    size: int


@dataclass(slots=True)
class Staged:
    """The points of one path. `record` and `unit` are the first that were given."""

    record: str | None
    unit: str | None = None
    rows: int = 0
    runs: list[_Run] = field(default_factory=list)
    """In the order of the input."""

    @property
    def first(self) -> int:
        """The earliest time."""
        return min(run.first for run in self.runs)

    @property
    def last(self) -> int:
        """The latest time."""
        return max(run.last for run in self.runs)


class Staging:
    """Points by path, compressed in `file`. Methods raise OSError."""

    def __init__(self, file: IO[bytes]) -> None:
        self._file: Final = file
        self.paths: Final[dict[str, Staged]] = {}

    def add(self, batch: Mapping[str, list[Point]]) -> None:
        """Take the next points of each path. Raises ValueError if a unit changes to an unrelated one."""
        for path, points in batch.items():
            times, _, units, records = columns = list(zip(*points, strict=True))
            staged = self.paths.setdefault(path, Staged(records[0]))
            for unit in dict.fromkeys(units):
                staged.unit = staged.unit or unit
                if do_units_clash(unit, staged.unit):
                    time = iso(times[units.index(unit)])
                    raise ValueError(f"{path} changes from {staged.unit} to {unit} at {time}; use --since or --only")
            data = zlib.compress(pickle.dumps(columns), level=1)
            staged.rows += len(points)
            staged.runs.append(_Run(min(times), max(times), self._file.seek(0, SEEK_END), len(data)))
            self._file.write(data)
        self._file.flush()

    def _columns(self, run: _Run) -> Any:
        self._file.seek(run.offset)
        return pickle.loads(zlib.decompress(self._file.read(run.size)))  # noqa: S301  # from our own unnamed file

    def ties(self, path: str) -> Iterator[int]:
        """Yield the times at which a path has several different values."""
        seen: dict[int, Any] = {}
        reach = 0
        for run in sorted(self.paths[path].runs):
            if run.first >= reach:  # no earlier time can come again
                seen = {run.first: seen[run.first]} if run.first in seen else {}
            reach = max(reach, run.last)
            times, values, *_ = self._columns(run)
            points = dict(zip(times, values, strict=True))
            if len(points) == len(times) and seen.keys().isdisjoint(points) and Span not in map(type, values):
                seen |= points
                continue
            for time, value in zip(times, values, strict=True):
                if not isinstance(value, Span):
                    other = seen.setdefault(time, value)
                    if other is not value and _as_text(other) != _as_text(value):
                        yield time

    def groups(self, path: str, ties: Iterable[int]) -> Iterator[list[Point]]:
        """Yield a path's points in groups of one unit, each in order of time. Ties are put a microsecond apart."""
        counts = dict.fromkeys(ties, 0)
        runs = self.paths[path].runs
        points: list[Point] = []
        for run in runs:
            read = zip(*self._columns(run), strict=True)
            points += _untied(read, counts) if counts else read
            if len(points) >= BATCH or run is runs[-1]:
                yield from _by_unit(points)
                points = []


def do_units_clash(unit: str | None, other: str | None) -> bool:
    """Return True if both units are known, and one cannot be converted to the other."""
    if not unit or not other:
        return False
    return unit != other and not conversion(unit, other)


def _as_text(value: Any) -> str:
    return str(float(value) if type(value) is int else value)


def _untied(points: Iterable[Point], counts: dict[int, int]) -> Iterator[Point]:
    for point in points:
        time = point[0]
        if time in counts:
            yield (time + counts[time], *point[1:])
            counts[time] += 1
        else:
            yield point


def _by_unit(points: list[Point]) -> Iterator[list[Point]]:
    groups: dict[str | None, list[Point]] = {}
    for unit, group in groupby(points, _UNIT):
        groups.setdefault(unit, []).extend(group)
    return (sorted(group, key=_TIME) for group in groups.values())
