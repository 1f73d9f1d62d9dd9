"""The calls of the Energy page."""

from __future__ import annotations

from contextlib import aclosing, suppress
from dataclasses import asdict
from datetime import date, datetime, timedelta
from typing import Annotated, Any, Final
from zoneinfo import ZoneInfo

import msgspec

from kvagents.energy.page.costs import days_of, month_of, prices_of
from kvagents.energy.times import QUARTER_S
from kvagents.framework import Failed
from kvagents.framework.past import Past
from kvagents.framework.past.track import EMPTY, By, Track, micros, number
from kvnode.client import Client, Refused
from kvnode.core.path import Path
from kvnode.data.clock import SYSTEM

MOST_DEVICES: Final = 200
_QUARTER: Final = timedelta(seconds=QUARTER_S)


class _Asked(msgspec.Struct):
    paths: Annotated[list[str], msgspec.Meta(max_length=MOST_DEVICES)]
    day: date
    zone: str
    price: float | None = None
    site: str | None = None


async def costs(client: Client, arguments: dict[str, Any]) -> dict[str, Any]:
    """Return the days of the counters or powers at `paths`, in the month of `day`. Raises Failed.

    The prices are those that the energy manager with the `dest` `site` has recorded, or else the fixed `price`.
    """
    try:
        asked = msgspec.convert(arguments, _Asked)
        zone = ZoneInfo(asked.zone)
        paths = [Path.parse(text) for text in asked.paths]
        site = None if asked.site is None else Path.parse(asked.site)
        start, end = month_of(asked.day, zone)
    except (ValueError, KeyError, OSError, msgspec.ValidationError) as error:
        raise Failed("bad_request", f"expected paths, a day and a time zone: {error}") from None
    if not 0 < start.timestamp() < SYSTEM.now().timestamp():
        return {"devices": {}}
    past = Past(client)
    tariff = EMPTY if site is None else await _tariff(past, site, start, end)
    by: By = "hour" if tariff.times else "day"
    devices = {}
    for path, spans in (await past.spans(paths, start, end, by, zone=zone)).items():
        totals = spans.totals()
        days = days_of(totals, prices_of(totals, tariff, asked.price), zone)
        devices[str(path)] = {day.isoformat(): asdict(amounts) for day, amounts in days.items()}
    return {"devices": devices}


async def _tariff(past: Past, site: Path, start: datetime, end: datetime) -> Track:
    """Read the price of electricity from the grid. A site writes that of a quarter hour when it has ended."""
    times = []
    prices = []
    with suppress(Refused):
        async with aclosing(past.changes(site / ("quarter", "buy"), start, end + _QUARTER)) as changes:
            async for change in changes:
                times.append(micros(change.time - _QUARTER))
                prices.append(number(change.value))
    return Track(times, prices)


CALLS: Final = {"costs": costs}
