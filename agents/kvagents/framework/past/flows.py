"""Energy by the quarter hour, in both directions. Pure.

A bill cannot be made from hourly means: a power that changes its sign within an hour is both import and feed-in, and
prices change on the quarter hour. So time is cut into *pages* of 32 UTC days, and a page holds running totals at the
edges of its quarter hours. The energy between two edges is then one subtraction, however far apart they are.
"""

from __future__ import annotations

import sys
from array import array
from collections.abc import Container, Iterable, Sequence
from itertools import accumulate, pairwise
from typing import Any, Final, NamedTuple, Self

from kvagents.framework.past.track import AMOUNT, HOUR, SECOND, Span, Track, number, summarized
from kvnode.model.kinds import COUNTER
from kvnode.model.units import scale_between

QUARTER: Final = HOUR // 4
QUARTERS: Final = 32 * 96
"""The number of quarter hours in a page."""
PAGE: Final = QUARTERS * QUARTER
_EDGES: Final = QUARTERS + 1
_NO_TOTALS: Final = memoryview(array("d", bytes(8 * _EDGES)))


class Quarter(NamedTuple):
    """One quarter hour. For a counter, `forward` is its increase. Other values are integrated, as W to Wh."""

    forward: float = 0.0
    backward: float = 0.0
    """The integral of the negative values, as a positive number."""
    covered_s: int = 0


class Flows(NamedTuple):
    """A page: the running totals of the fields of :class:`Quarter`. Each has `QUARTERS` + 1 numbers, from 0."""

    forward: Sequence[float]
    backward: Sequence[float]
    covered_s: Sequence[int]

    @classmethod
    def of(cls, quarters: Iterable[Quarter]) -> Self:
        """Add up all quarter hours of a page."""
        forward, backward, covered_s = (list(accumulate(column, initial=0)) for column in zip(*quarters, strict=True))
        return cls(forward, backward, covered_s)

    def quarters(self) -> list[Quarter]:
        """Return the single quarter hours."""
        forward, backward, covered_s = ([after - before for before, after in pairwise(totals)] for totals in self)
        return list(map(Quarter, forward, backward, map(int, covered_s)))

    def replaced(self, at: int, quarters: Sequence[Quarter]) -> Flows:
        """Return the page with other quarter hours from position `at` on."""
        columns: list[Any] = []
        for totals, new in zip(self, zip(*quarters, strict=True), strict=True):
            changed = list(accumulate(new, initial=totals[at]))
            shift = changed[-1] - totals[at + len(new)]
            columns.append([*totals[:at], *changed, *(total + shift for total in totals[at + len(new) + 1 :])])
        return Flows(*columns)

    def to_bytes(self) -> bytes:
        """Pack the page, little-endian. `backward` is left out if nothing has flowed that way."""
        forward = array("d", self.forward)
        backward = array("d", self.backward if self.backward[-1] else ())
        return _little_endian(forward) + _little_endian(backward) + _little_endian(array("I", self.covered_s))

    @classmethod
    def from_bytes(cls, data: bytes) -> Self:
        """Read the output of :meth:`to_bytes`, without copying it."""
        view = memoryview(data)
        forward = view[: 8 * _EDGES]
        backward = view[8 * _EDGES : -4 * _EDGES]
        covered_s = view[-4 * _EDGES :]
        if sys.byteorder == "big":
            forward = memoryview(_little_endian(array("d", bytes(forward))))
            backward = memoryview(_little_endian(array("d", bytes(backward))))
            covered_s = memoryview(_little_endian(array("I", bytes(covered_s))))
        return cls(forward.cast("d"), backward.cast("d") or _NO_TOTALS, covered_s.cast("I"))


NO_FLOWS: Final = Flows(_NO_TOTALS, _NO_TOTALS, (0,) * _EDGES)


def _little_endian(numbers: array[int] | array[float]) -> bytes:
    if sys.byteorder == "big":
        numbers.byteswap()
    return numbers.tobytes()


def kwh_per_unit(unit: str | None, record: str) -> float | None:
    """Return the factor that turns the flows of a series into kWh, or None if it measures no energy."""
    return scale_between(unit, "kWh" if record in (COUNTER, AMOUNT) else "kW")


def has_flows(unit: str | None) -> bool:
    """Return True for the units that bills are made of: those of power, of energy, and of a price for energy."""
    return unit is not None and bool(scale_between(unit, "kW") or scale_between(unit.rpartition("/")[2], "kWh"))


def quarters_of(
    track: Track,
    start: int,
    end: int,
    now: int,
    *,
    record: str,
    wraps: float | None = None,
    restarts: Container[int] = (),
) -> list[Quarter]:
    """Compute the quarter hours from `start` to `end`. The track needs the same context as for :func:`summarized`."""
    count = (end - start) // QUARTER
    until = min(end, now)
    if until <= start or not track.times or track.times[0] > until:
        return [Quarter()] * count
    empty = max((track.times[0] - start) // QUARTER - 1, 0)  # most of the first page of a new series
    edges = [*range(start + empty * QUARTER, until, QUARTER), until]
    if record in (COUNTER, AMOUNT):
        spans = summarized(track, edges, wraps, restarts, amounts=record == AMOUNT)
        quarters = [Quarter(span.gain, 0.0, _seconds(span.covered)) for span in spans]
    else:
        numbers = list(map(number, track.values))
        forward = summarized(Track(track.times, [value and max(value, 0) for value in numbers]), edges)
        backward = [0.0] * len(forward)
        if any(value < 0 for value in numbers if value is not None):
            negative = Track(track.times, [value and max(-value, 0) for value in numbers])
            backward = list(map(_integral, summarized(negative, edges)))
        quarters = [
            Quarter(_integral(span), back, _seconds(span.covered)) for span, back in zip(forward, backward, strict=True)
        ]
    return [Quarter()] * empty + quarters + [Quarter()] * (count - empty - len(quarters))


def flows_of(
    track: Track, page: int, now: int, *, record: str, wraps: float | None = None, restarts: Container[int] = ()
) -> Flows:
    """Compute the page with this number."""
    start = page * PAGE
    return Flows.of(quarters_of(track, start, start + PAGE, now, record=record, wraps=wraps, restarts=restarts))


def with_hours(flows: Flows, page: int, hours: Iterable[Span], *, record: str) -> Flows:
    """Let hourly statistics decide over a page: those whose points are gone, or whose gain a user has set.

    An hour whose quarters add up to it keeps them. Any other is spread evenly.
    """
    quarters = flows.quarters()
    for hour in hours:
        first = (hour.start - page * PAGE) // QUARTER
        places = range(max(first, 0), min(first + 4, QUARTERS))
        total = hour.gain if record in (COUNTER, AMOUNT) else _integral(hour)
        known = [quarters[at] for at in places]
        net = sum(quarter.forward - quarter.backward for quarter in known)
        is_same = abs(net - total) <= 1e-6 * max(abs(total), 1)
        if is_same and abs(sum(quarter.covered_s for quarter in known) - _seconds(hour.covered)) <= 2:
            continue
        for at in places:
            quarters[at] = Quarter(max(total, 0) / 4, max(-total, 0) / 4, _seconds(hour.covered // 4))
    return Flows.of(quarters)


def _integral(span: Span) -> float:
    return (span.mean or 0.0) * span.covered / HOUR


def _seconds(microseconds: int) -> int:
    return round(microseconds / SECOND)
