"""The energy of a device and its cost, for each day of a month. Pure."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import date, datetime, tzinfo
from typing import Final

from kvagents.framework.past.client import Total
from kvagents.framework.past.track import Track, micros, summarized

KWH: Final[Mapping[str | None, float]] = {"Wh": 1e-3, "kWh": 1.0, "MWh": 1e3}
COMPLETE: Final = 0.9
"""A day counts as recorded if its value was known for this share of the time."""


@dataclass
class Day:
    """The `energy` of a day in kWh. `cost` leaves out the `unpriced` part of it."""

    energy: float = 0.0
    cost: float = 0.0
    unpriced: float = 0.0
    is_partial: bool = False


def prices_of(totals: Sequence[Total], tariff: Track, fixed: float | None) -> list[float | None]:
    """Return the mean price of each period. The `fixed` one counts where the tariff is not known."""
    if not totals:
        return []
    edges = [*(micros(total.start) for total in totals), micros(totals[-1].end)]
    return [fixed if span.mean is None else span.mean for span in summarized(tariff, edges)]


def days_of(totals: Sequence[Total], prices: Sequence[float | None], zone: tzinfo) -> dict[date, Day]:
    """Add up hours or days by their local date. Days without any record are left out."""
    days: dict[date, Day] = {}
    coverage: dict[date, list[float]] = {}
    for total, price in zip(totals, prices, strict=True):
        local_date = total.start.astimezone(zone).date()
        coverage.setdefault(local_date, []).append(total.covered)
        if total.value is None or total.unit not in KWH:
            continue
        day = days.setdefault(local_date, Day())
        energy = total.value * KWH[total.unit]
        day.energy += energy
        if price is None:
            day.unpriced += energy
        else:
            day.cost += energy * price
    for local_date, day in days.items():
        shares = coverage[local_date]
        day.is_partial = sum(shares) / len(shares) < COMPLETE
    return days


def month_of(day: date, zone: tzinfo) -> tuple[datetime, datetime]:
    """Return the beginning and the end of a day's month."""
    year, month = divmod(day.year * 12 + day.month, 12)
    return datetime(day.year, day.month, 1, tzinfo=zone), datetime(year, month + 1, 1, tzinfo=zone)
