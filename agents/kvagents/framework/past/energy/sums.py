"""The energy, money and gaps of single series in each period of a bill.

This goes through the pages of :mod:`kvagents.framework.past.flows` one at a time, so that memory does not depend on the
length of a period.
The cost of a stretch is the sum of price times energy. With running totals, that is the sum of the total at each change
of the price, times that change. A fixed price thus needs two numbers of a page, and a night rate two for each day.
"""

from __future__ import annotations

import math
from array import array
from bisect import bisect_left, bisect_right
from collections.abc import Awaitable, Callable, Hashable, Mapping, Sequence
from functools import partial
from itertools import compress, pairwise
from operator import add, itemgetter, mul, sub
from typing import Annotated, Any, Final, NamedTuple, Self, TypeAlias
from zoneinfo import ZoneInfo

import msgspec

from kvagents.framework.past import wire
from kvagents.framework.past.energy.tariff import QUARTER_S, SIDES, Price, Recorded, Side, Timeline, per_kwh, stretches
from kvagents.framework.past.flows import PAGE, QUARTER, QUARTERS, Flows, kwh_per_unit
from kvagents.framework.past.track import SECOND
from kvnode.core.path import Path

MOST_PERIODS: Final = 10_000
LAST_QUARTER: Final = 10_000_000
"""In the year 2255."""
_DIGITS: Final = 8
"""Recorded prices are rounded to these, or the noise of running totals would look like changes."""
_HOURLY: Final = 4
_DELAY_S: Final = 5
"""A price that is recorded this long after the hour still counts as that of the whole hour."""
_FIELDS: Final = 7
"""The columns of :class:`Sums` that add up: all but `missing_s`."""

Pages = Callable[[Sequence[Path], int], Awaitable[Mapping[Path, Flows]]]
"""Loads one page of several series. Those of which nothing is known there may be missing."""
Prices = list[float | None]
Priced: TypeAlias = "array[float]"
"""The sums of one page: `_FIELDS` numbers for each period that it touches and each series, or none without a record."""
Recall = Callable[[int, Hashable, Callable[[], Awaitable[Priced]]], Awaitable[Priced]]
"""Takes a page, a key and a computation. It may return an earlier result for both, if no record has changed since."""


_sumprod: Final[Callable[[Any, Any], float]] = getattr(math, "sumprod", lambda a, b: sum(map(mul, a, b)))
"""Python 3.11 lacks the faster one."""


class Meaning(NamedTuple):
    """The unit and the record type of a series."""

    unit: str | None
    record: str


class Query(msgspec.Struct):
    """The periods between `edges`, which are quarter hours since 1970, and their prices."""

    edges: Annotated[
        list[Annotated[int, msgspec.Meta(ge=0, le=LAST_QUARTER)]],
        msgspec.Meta(min_length=2, max_length=MOST_PERIODS + 1),
    ]
    zone: str | None
    prices: dict[Side, Timeline]
    sides: dict[str, tuple[Side | None, Side | None]]
    """For each path, the price of what flows forward, and of what flows backward."""

    def __post_init__(self) -> None:
        if self.edges != sorted(set(self.edges)):
            raise ValueError("the edges must ascend")
        if not all(self.prices.get(side) for side in SIDES):
            raise ValueError("expected prices for buy and sell")

    def recorded(self) -> set[Path]:
        """Return the paths of recorded prices. Raises ValueError."""
        prices = (price for timeline in self.prices.values() for _, price in timeline)
        return {Path.parse(series.path) for price in prices for series in price.recorded}


class Way(NamedTuple):
    """One direction of a series, in each period. `money` leaves out the `unpriced` part of `kwh`."""

    kwh: list[float]
    money: list[float]
    unpriced: list[float]


class Sums(NamedTuple):
    """One series, in each period. `missing_s` counts only the time that has passed."""

    forward: Way
    backward: Way
    covered_s: list[float]
    missing_s: list[float]

    def to_bytes(self) -> bytes:
        """Pack them for a reply."""
        columns = (*self.forward, *self.backward, self.covered_s, self.missing_s)
        return b"".join(map(wire.packed, columns))

    @classmethod
    def from_bytes(cls, data: bytes) -> Self:
        """Read the output of :meth:`to_bytes`."""
        size = len(data) // 8
        return cls.of([wire.unpacked(data[at : at + size]) for at in range(0, len(data), size)])

    @classmethod
    def of(cls, columns: Sequence[list[float]]) -> Self:
        """Take eight columns, in the order of the fields."""
        return cls(Way(*columns[:3]), Way(*columns[3:6]), *columns[6:])


class _Weights(NamedTuple):
    """A factor for each quarter hour of a stretch, in the form that applies to running totals."""

    totals_at_changes: Callable[[Sequence[float]], Any]
    changes: list[float]

    @classmethod
    def of(cls, first: int, factors: Sequence[float]) -> Self | None:
        """Take the factors from position `first` on. Returns None if they are all 0."""
        if factors[1:] == factors[:-1]:
            return cls(itemgetter(first, first + len(factors)), [-factors[0], factors[0]]) if factors[0] else None
        hourly = factors[::_HOURLY]
        step = _HOURLY if all(factors[at::_HOURLY] == hourly for at in range(1, _HOURLY)) else 1
        steps = hourly if step == _HOURLY else factors
        changes = list(map(sub, [0.0, *steps], [*steps, 0.0]))
        places = slice(first, first + len(factors) + 1, step)
        if 2 * changes.count(0.0) < len(changes):  # a slice is read faster than single places
            return cls(itemgetter(places), changes)
        return cls(itemgetter(*compress(range(QUARTERS + 1)[places], changes)), list(filter(None, changes)))

    def applied(self, totals: Sequence[float]) -> float:
        """Return the sum of each quarter hour's amount times its factor."""
        return _sumprod(self.totals_at_changes(totals), self.changes)


class _Cut(NamedTuple):
    """The part of a period that lies within one page, between two positions of that page."""

    first: int
    end: int
    money: dict[Side, _Weights | None]
    unpriced: dict[Side, _Weights | None]


class _Subject(NamedTuple):
    """A series to sum up: the factor that makes kWh of it, and the prices of its two directions."""

    factor: float
    sides: tuple[Side | None, Side | None]


async def _anew(page: int, key: Hashable, compute: Callable[[], Awaitable[Priced]]) -> Priced:
    return await compute()


async def sums_of(
    query: Query,
    paths: Sequence[Path],
    meanings: Mapping[Path, Meaning],
    pages: Pages,
    now: int,
    recall: Recall = _anew,
) -> dict[Path, Sums]:
    """Sum up those of `paths` that are a power or an energy. `meanings` also has the prices that may be used."""
    subjects = {
        path: _Subject(factor, query.sides.get(str(path), (None, None)))
        for path in paths
        if (factor := kwh_per_unit(*meanings[path]))
    }
    if not subjects:
        return {}
    pricing = _Pricing(query, meanings, pages, now)
    subjects_key = msgspec.json.encode([(str(path), subject) for path, subject in subjects.items()])
    edges = query.edges
    width = _FIELDS * len(subjects)
    table = array("d", bytes(8 * width * (len(edges) - 1)))
    end = min(edges[-1], now // QUARTER + 1)
    for page in range(edges[0] // QUARTERS, -(-end // QUARTERS) if edges[0] < end else 0):
        origin = page * QUARTERS
        first = max(edges[0], origin)
        last = min(end, origin + QUARTERS)
        following = bisect_right(edges, first)
        places = tuple(edge - origin for edge in (first, *edges[following : bisect_left(edges, last)], last))
        compute = partial(_priced, subjects, page, places, pages, pricing)
        priced = await recall(page, (subjects_key, places, pricing.key_of(page)), compute)
        if priced:
            at = (following - 1) * width
            begun = array("d", map(add, table[at : at + width], priced))
            table[at : at + len(priced)] = begun + priced[width:]
    passed_s = [max(min(until * QUARTER, now) - since * QUARTER, 0) // SECOND for since, until in pairwise(edges)]
    sums = {}
    for number, path in enumerate(subjects):
        columns = [table[_FIELDS * number + field :: width].tolist() for field in range(_FIELDS)]
        missing_s = [missing if missing > 0 else 0 for missing in map(sub, passed_s, columns[-1])]
        sums[path] = Sums.of([*columns, missing_s])
    return sums


async def _priced(
    subjects: Mapping[Path, _Subject], page: int, places: Sequence[int], pages: Pages, pricing: _Pricing
) -> Priced:
    """Sum up one page between each two of the `places`."""
    loaded = await pages(list(subjects), page)
    if not loaded:
        return array("d")
    wanted = {side for path in loaded for side in subjects[path].sides if side}
    prices = {side: await pricing.of_page(side, page) for side in wanted}
    cuts = [_cut(first, end, prices) for first, end in pairwise(places)]
    width = _FIELDS * len(subjects)
    priced = array("d", bytes(8 * width * len(cuts)))
    for number, (path, subject) in enumerate(subjects.items()):
        if path in loaded:
            _fill(priced, range(_FIELDS * number, len(priced), width), loaded[path], cuts, subject)
    return priced


def _cut(first: int, end: int, prices: Mapping[Side, Prices]) -> _Cut:
    cut = _Cut(first, end, {}, {})
    for side, of_page in prices.items():
        own: list[Any] = of_page[first:end]
        unknown = 0 if all(own) else own.count(None)
        if unknown == len(own):
            cut.unpriced[side] = _Weights.of(first, [1.0] * unknown)
        elif unknown:
            cut.unpriced[side] = _Weights.of(first, [float(price is None) for price in own])
            cut.money[side] = _Weights.of(first, [price or 0.0 for price in own])
        else:
            cut.money[side] = _Weights.of(first, own)
    return cut


def _fill(priced: Priced, starts: range, flows: Flows, cuts: Sequence[_Cut], subject: _Subject) -> None:
    """Write the fields of one series for each cut, from the cut's position in `starts` on."""
    factor, sides = subject
    for start, (first, end, _, _) in zip(starts, cuts, strict=True):
        priced[start + _FIELDS - 1] = flows.covered_s[end] - flows.covered_s[first]
    for offset, totals, side in ((0, flows.forward, sides[0]), (len(Way._fields), flows.backward, sides[1])):
        if offset and not totals[-1]:  # most series never flow backward
            continue
        for start, (first, end, money, unpriced) in zip(starts, cuts, strict=True):
            amount = totals[end] - totals[first]
            at = start + offset
            priced[at] = factor * amount
            if not amount or side is None:
                continue
            if weights := money.get(side):
                priced[at + 1] = factor * weights.applied(totals)
            if weights := unpriced.get(side):
                priced[at + 2] = factor * weights.applied(totals)


class _Pricing:
    """Finds the price of each quarter hour."""

    def __init__(self, query: Query, meanings: Mapping[Path, Meaning], pages: Pages, now: int) -> None:
        self._timelines: Final = query.prices
        self._zone: Final = None if query.zone is None else ZoneInfo(query.zone)
        self._meanings: Final = meanings
        self._pages: Final = pages
        self._now: Final = now
        self._units: Final = frozenset((str(path), meanings[path]) for path in query.recorded() if path in meanings)

    def key_of(self, page: int) -> Hashable:
        """Return all that decides the prices of a page, beside the records."""
        first = page * QUARTERS
        end = (page + 1) * QUARTERS
        return self._zone, self._units, *(tuple(stretches(self._timelines[side], first, end)) for side in SIDES)

    async def of_page(self, side: Side, page: int) -> Prices:
        prices: Prices = []
        for first, end, price in stretches(self._timelines[side], page * QUARTERS, (page + 1) * QUARTERS):
            prices += await self._of_stretch(price, first, end)
        return prices

    async def _of_stretch(self, price: Price, first: int, end: int) -> Prices:
        prices: Prices | None = None
        for series in price.recorded:
            prices = _filled(prices, await self._recorded(series, first, end))
            if all(prices) or None not in prices:  # the first test is much faster
                return prices
        return _filled(prices, price.by_quarter(first, end, self._zone))

    async def _recorded(self, series: Recorded, first: int, end: int) -> Prices:
        path = Path.parse(series.path)
        if not series.is_late:
            return await self._means(path, first, end)
        turn = (first // QUARTERS + 1) * QUARTERS
        prices = await self._means(path, first, min(end + 1, turn))
        if end == turn:
            prices += await self._means(path, turn, turn + 1)
        running = self._now // QUARTER - first
        if 0 <= running < end - first:  # its price is not written yet, so the one before stands in
            prices[running + 1] = prices[running]
        return prices[1:]

    async def _means(self, path: Path, first: int, end: int) -> Prices:
        """Return the mean of a series in each of some quarter hours of one page."""
        page, at = divmod(first, QUARTERS)
        flows = None
        if path in self._meanings and page * PAGE < self._now:
            flows = (await self._pages([path], page)).get(path)
        if flows is None:
            return [None] * (end - first)
        positive, negative, covered_s = (totals[at : at + end - first + 1] for totals in flows)
        totals = list(map(sub, positive, negative)) if negative[-1] != negative[0] else list(positive)
        amounts = list(map(sub, totals[1:], totals))
        scale = per_kwh(self._meanings[path].unit) * 3600
        if covered_s[-1] - covered_s[0] == (end - first) * QUARTER_S:
            return _rounded(amounts, scale / QUARTER_S)
        steps = zip(amounts, map(sub, covered_s[1:], covered_s), strict=True)
        return [round(amount * scale / seconds, _DIGITS) if seconds else None for amount, seconds in steps]


def _is_hourly(amounts: Sequence[float], tolerance: float) -> bool:
    """Return True if the price changes only on the hour, or in the few seconds that it takes to record it."""
    first, second, *others = (amounts[at::_HOURLY] for at in range(_HOURLY))
    if len(amounts) % _HOURLY or any(math.dist(second, other) > tolerance for other in others):
        return False
    deviation: float = max(map(abs, map(sub, first, second)))
    return deviation <= tolerance + (max(second) - min(second)) * _DELAY_S / QUARTER_S


def _rounded(amounts: Sequence[float], scale: float) -> Prices:
    """Scale and round the prices of quarter hours. Most are the same for a whole hour, and are then rounded once."""
    precision = 10.0**_DIGITS
    hourly = amounts[1::_HOURLY]
    is_hourly = _is_hourly(amounts, 1 / (scale * precision))
    scale *= precision
    rounded: Prices = [(amount * scale + 0.5) // 1 / precision for amount in (hourly if is_hourly else amounts)]
    if not is_hourly:
        return rounded
    prices = rounded * _HOURLY
    for at in range(_HOURLY):
        prices[at::_HOURLY] = rounded
    return prices


def _filled(prices: Prices | None, others: Prices) -> Prices:
    if prices is None or prices.count(None) == len(prices):
        return others
    return [other if price is None else price for price, other in zip(prices, others, strict=True)]
