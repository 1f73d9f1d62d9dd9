"""Prices over time. Pure.

A tariff begins at midnight of its date, and states only what changes then. Times of day are those of the house's
clock, so a night rate lasts an hour longer in the night in which summer time ends.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from datetime import date, datetime, time, tzinfo
from functools import lru_cache
from typing import Final, Literal

import msgspec

from kvagents.framework.past.flows import QUARTER
from kvagents.framework.past.track import SECOND, micros
from kvnode.model.units import scale_between

QUARTER_S: Final = QUARTER // SECOND
QUARTERS_A_DAY: Final = 96
QUARTERS_A_WEEK: Final = 7 * QUARTERS_A_DAY
_THURSDAY: Final = 3 * QUARTERS_A_DAY
"""The place in the week at which 1970 began."""
_CENTS: Final = frozenset({"c", "ct", "cent", "cents", "¢", "p", "rp", "öre", "øre"})

Side = Literal["buy", "sell"]
SIDES: Final[tuple[Side, Side]] = ("buy", "sell")


def per_kwh(unit: str | None) -> float:
    """Return the factor that turns a price in a unit such as EUR/MWh or ct/kWh into one for a kWh."""
    money, _, energy = (unit or "").partition("/")
    return (0.01 if money.strip().lower() in _CENTS else 1) * (scale_between("kWh", energy.strip()) or 1)


class Rate(msgspec.Struct, frozen=True):
    """A price between two quarter hours of the day. One that passes midnight belongs to the day on which it begins."""

    price: float
    start: int
    end: int
    days: tuple[int, ...]
    """Monday is 0."""


class Recorded(msgspec.Struct, frozen=True):
    """A series of prices. One that `is_late` gets the price of a quarter hour when that has ended."""

    path: str
    is_late: bool = False


class Price(msgspec.Struct, frozen=True):
    """The price of a kWh: that of the first series that has one, or else of the last rate that applies, or `fixed`."""

    fixed: float | None = None
    rates: tuple[Rate, ...] = ()
    recorded: tuple[Recorded, ...] = ()

    def by_quarter(self, first: int, end: int, zone: tzinfo | None) -> list[float | None]:
        """Return the price that is set for each of these quarter hours since 1970. The series are not asked."""
        if not self.rates:
            return [self.fixed] * (end - first)
        two_weeks = _two_weeks(self)
        prices: list[float | None] = []
        for start, count, offset in _runs(first, end, zone):
            place = (start + offset + _THURSDAY) % QUARTERS_A_WEEK
            prices += two_weeks[place : place + count]
        return prices


@lru_cache(32)
def _two_weeks(price: Price) -> list[float | None]:
    """Lay out the rates from Monday on, twice, so that any stretch of up to a week is one slice."""
    week = [price.fixed] * QUARTERS_A_WEEK
    for rate in price.rates:
        length = (rate.end - rate.start) % QUARTERS_A_DAY or QUARTERS_A_DAY
        for day in rate.days:
            first = day * QUARTERS_A_DAY + rate.start
            for place in range(first, first + length):
                week[place % QUARTERS_A_WEEK] = rate.price
    return week * 2


def _runs(first: int, end: int, zone: tzinfo | None) -> Iterator[tuple[int, int, int]]:
    """Cut quarter hours into runs of up to a week in which the clock is not changed: start, length and offset."""
    while first < end:
        offset = _offset(first, zone)
        count = min(end - first, QUARTERS_A_WEEK)
        while _offset(first + count - 1, zone) != offset:
            count //= 2
        yield first, count, offset
        first += count


def _offset(quarter: int, zone: tzinfo | None) -> int:
    """Return by how many quarter hours the local clock is ahead of UTC."""
    offset = datetime.fromtimestamp(quarter * QUARTER_S, zone).astimezone(zone).utcoffset()
    return round(offset.total_seconds() / QUARTER_S) if offset else 0


@dataclass(frozen=True, slots=True)
class Tariff:
    """The prices from one date on, or from the beginning. Those that are None stay as they were."""

    since: date | None = None
    buy: Price | None = None
    sell: Price | None = None
    monthly_fee: float | None = None

    def first_quarter(self, zone: tzinfo | None) -> int:
        """Return the number of its first quarter hour since 1970."""
        return 0 if self.since is None else micros(datetime.combine(self.since, time(), zone)) // QUARTER

    def price(self, side: Side) -> Price | None:
        """Return the price of import or of feed-in."""
        return self.buy if side == "buy" else self.sell


Timeline = list[tuple[int, Price]]
"""Prices in order, each with the quarter hour since 1970 from which it applies. The first begins at 0."""


def stretches(timeline: Timeline, first: int, end: int) -> Iterator[tuple[int, int, Price]]:
    """Cut the quarter hours from `first` to `end` where the price changes."""
    ends = [*(since for since, _ in timeline[1:]), end]
    for (since, price), until in zip(timeline, ends, strict=True):
        if max(since, first) < min(until, end):
            yield max(since, first), min(until, end), price


@dataclass(frozen=True, slots=True)
class Tariffs:
    """All tariffs of a house, the oldest first."""

    all: tuple[Tariff, ...] = ()

    def timeline(self, side: Side, zone: tzinfo | None, before: Price | None = None) -> Timeline:
        """Return one side's prices. `before` applies until a tariff states one."""
        stated = [(tariff.first_quarter(zone), price) for tariff in self.all if (price := tariff.price(side))]
        return [(0, before or Price()), *stated]

    def price_at(self, side: Side, quarter: int, zone: tzinfo | None) -> Price | None:
        """Return the price that is in force in a quarter hour since 1970, or None if no tariff states one yet."""
        begun = (tariff for tariff in reversed(self.all) if tariff.first_quarter(zone) <= quarter)
        return next(filter(None, (tariff.price(side) for tariff in begun)), None)

    def recorded(self) -> list[str]:
        """Return the paths from which tariffs take their prices."""
        prices = (price for tariff in self.all for price in (tariff.buy, tariff.sell) if price)
        return [series.path for price in prices for series in price.recorded]

    def monthly_fee(self, day: date) -> float:
        """Return the fee that is in force on a day."""
        begun = (tariff for tariff in reversed(self.all) if (tariff.since or date.min) <= day)
        return next((tariff.monthly_fee for tariff in begun if tariff.monthly_fee is not None), 0.0)
