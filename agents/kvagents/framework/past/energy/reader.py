"""Reads a bill. The node and the series agent leave out whatever the connection's user may not read."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, date, datetime, time, timedelta, tzinfo
from functools import partial
from itertools import pairwise
from typing import Any, Final

import msgspec

from kvagents.framework.past import wire
from kvagents.framework.past.client import Past
from kvagents.framework.past.energy.bill import (
    Amount,
    Lines,
    Row,
    booked,
    fees_of,
    late_counters,
    rows_of,
    sides_of,
    wanted_next,
)
from kvagents.framework.past.energy.meters import SITE_METERS, Meter, SiteMeters, find_meters, sites_in
from kvagents.framework.past.energy.settings import SETTINGS, Role, Settings, read_settings, tariff_value
from kvagents.framework.past.energy.sums import MOST_PERIODS, Meaning, Query, Sums, sums_of
from kvagents.framework.past.energy.tariff import SIDES, Price, Recorded, Side, Timeline
from kvagents.framework.past.flows import PAGE, QUARTER, Flows, flows_of
from kvagents.framework.past.from_node import meaning_of, recorded
from kvagents.framework.past.periods import Period, name_of
from kvagents.framework.past.track import HOUR, SECOND, By, Track, micros
from kvnode.client import Client, NotFound, Refused
from kvnode.client.house import house_locale
from kvnode.client.points import load_subtree, visible
from kvnode.core.path import Path
from kvnode.data.clock import SYSTEM
from kvnode.data.subtrees import ABOUT, SOURCES
from kvnode.model.device_model import Devices, find_devices
from kvnode.model.kinds import COUNTER, GAUGE
from kvnode.model.locale import Locale
from kvnode.model.points import Points
from kvnode.model.units import scale_between

MOST_AMOUNTS: Final = 200_000
"""The limit on periods times meters."""
UNFOLLOWED: Final = "The energy manager does not follow the tariffs. If it is running, kv apply lets it read them."
_TAKEN_UP: Final = timedelta(seconds=20)
"""An energy manager has followed a change of the tariffs by then."""
_HOURS: Final[Mapping[By, int]] = {"hour": 1, "day": 24, "week": 168, "month": 672, "year": 8760}


class MeterRow(msgspec.Struct):
    """A meter, as a bill lists it. `path` stands for it, and `power` has its present power."""

    path: str
    name: str
    room: str | None
    role: Role
    is_assumed: bool
    power: list[str]
    counter: str | None
    names: list[str]
    """The paths by which ``web.energy`` may name it."""


class Bill(msgspec.Struct):
    """The energy and money of a period, as a whole and in parts. Parts that have not begun are listed too."""

    by: By
    currency: str
    total: Row
    rows: list[Row]
    meters: list[MeterRow]
    tariffs: list[dict[str, Any]]
    price_paths: list[str]
    """The points that hold a price for energy."""
    site: str | None
    sites: list[str]
    problems: list[str]


@dataclass(frozen=True, slots=True)
class House:
    """All that a bill needs beside the records."""

    settings: Settings
    meters: Sequence[Meter]
    currency: str
    price_paths: Sequence[Path]
    sites: Sequence[Path]
    dest: Path | None
    """That of the energy manager whose bill this is."""
    site: SiteMeters | None

    def prices(self, side: Side, zone: tzinfo | None) -> Timeline:
        """Return the tariffs. Before them come the prices that the energy manager has used, and that of release 1.0."""
        fixed = self.settings.price if side == "buy" else None
        series = []
        if self.dest is not None and self.site is not None:
            series.append(Recorded(str(self.dest / ("quarter", side)), is_late=True))
            configured = self.site.prices.get(side)
            if isinstance(configured, Path):
                series.append(Recorded(str(configured)))
            elif configured is not None:
                fixed = configured
        return self.settings.tariffs.timeline(side, zone, Price(fixed, recorded=tuple(series)))


async def read_house(kv: Client, site: Path | None = None, known: tuple[Points, Devices] | None = None) -> House:
    """Read the meters and tariffs. The points and devices are read unless `known`. Raises KvError and ValueError."""
    points, devices = known or await _read_devices(kv)
    entry = await visible(kv, SETTINGS)
    settings = read_settings(entry and entry.value)
    sites = sites_in(points)
    if site is not None and site not in sites:
        raise ValueError(f"no energy manager has the dest {site}; there is {', '.join(map(str, sites)) or 'none'}")
    dest = site or next(iter(sites), None)
    of_site = None
    if dest is not None:
        stated = await visible(kv, dest / SITE_METERS)
        of_site = SiteMeters.from_value(stated and stated.value)
        is_settled = entry is not None and SYSTEM.now() - entry.time > _TAKEN_UP
        if settings.tariffs.all and of_site.lacks_tariffs and is_settled:
            settings.problems.append(UNFOLLOWED)
    meters = find_meters(devices, points, settings, of_site)
    if of_site is not None and dest != sites[0]:  # the house's other meters are in the bill of its first site
        meters = meters[: len(of_site.roles)]
    meters = [meter for meter in meters if meter.device is not None or await _may_read(kv, meter.path)]
    stated_currency = (of_site and of_site.currency) or settings.currency
    currency = stated_currency or (await house_locale(kv) or Locale()).currency
    parts = (part for device in devices.values() for part in device.parts)
    prices = [part.path for part in parts if scale_between((part.point.unit or "").partition("/")[2], "kWh")]
    return House(settings, meters, currency, prices, sites, dest, of_site)


async def _may_read(kv: Client, path: Path) -> bool:
    """Return False for a path that the settings or a site name, but that is hidden from the user."""
    try:
        await kv.get(path)
    except NotFound:
        return True
    except Refused as error:
        return error.code != "denied"
    return True


async def _read_devices(kv: Client) -> tuple[Points, Devices]:
    points = Points()
    for top in (SOURCES, ABOUT):
        await load_subtree(kv, points, top)
    return points, find_devices(points)


async def read_bill(kv: Client, house: House, period: Period, now: datetime, by: By | None = None) -> Bill:
    """Compute the bill of a period, widened to whole quarter hours. Raises KvError and ValueError."""
    past = Past(kv, wall=lambda: now)
    parts = _Parts(period, by or period.by, micros(now), len(house.meters))
    lines = await _read_lines(kv, past, house, parts)
    is_hourly_by_default = by is None and parts.by == "hour"
    if is_hourly_by_default and house.dest is not None and lines.before_the_record():
        days = _Parts(period, "day", parts.now, len(house.meters))
        daily = await _read_lines(kv, past, house, days)
        if any(amount.is_booked for line in daily.flows.values() for amount in line):  # the books have no hours
            parts = days
            lines = daily
    periods = [
        (name_of(start, parts.by, period.zone), parts.local(start), parts.local(end)) for start, end in parts.spans
    ]
    fees = fees_of(house.settings.tariffs, parts.edges, parts.now, period.zone)
    rows, total = rows_of(lines, periods, fees)
    return Bill(
        by=parts.by,
        currency=house.currency,
        total=total,
        rows=rows,
        meters=list(map(_meter_row, house.meters)),
        tariffs=list(map(tariff_value, house.settings.tariffs.all)),
        price_paths=list(map(str, house.price_paths)),
        site=None if house.dest is None else str(house.dest),
        sites=list(map(str, house.sites)),
        problems=[*house.settings.problems, *past.failures.values()],
    )


def _meter_row(meter: Meter) -> MeterRow:
    names = [*meter.paths, *([meter.device.path] if meter.device else [])]
    return MeterRow(
        path=str(meter.path),
        name=meter.name,
        room=meter.room,
        role=meter.role,
        is_assumed=meter.is_assumed,
        power=list(map(str, meter.power)),
        counter=str(meter.counter[0]) if meter.counter else None,
        names=list(map(str, names)),
    )


class _Parts:
    """The hours, days, weeks, months or years of a period. Raises ValueError if there are too many."""

    def __init__(self, period: Period, by: By, now: int, meters: int) -> None:
        most = min(MOST_PERIODS, MOST_AMOUNTS // max(meters, 1))
        if micros(period.end) - micros(period.start) > (most - 2) * _HOURS[by] * HOUR:
            raise ValueError(f"that is more than {most} {by}s; choose a shorter period, or a longer unit")
        *starts, end = period.edges(by)
        self.quarters: Final = sorted({*(max(start, 0) // QUARTER for start in starts), -(-end // QUARTER)})
        self.edges: Final = [quarter * QUARTER for quarter in self.quarters]
        self.spans: Final = list(pairwise(self.edges))
        self.by: Final = by
        self.now: Final = now
        self.zone: Final = period.zone

    def local(self, edge: int) -> datetime:
        return datetime.fromtimestamp(edge // SECOND, UTC).astimezone(self.zone)

    def passed_s(self) -> list[int]:
        return [max(min(end, self.now) - start, 0) // SECOND for start, end in self.spans]


async def _read_lines(kv: Client, past: Past, house: House, parts: _Parts) -> Lines:
    meters = [meter for meter in house.meters if meter.role is not Role.IGNORED]
    sides = {path: pair for meter in meters for path, pair in sides_of(meter).items()}
    prices = {side: house.prices(side, parts.zone) for side in SIDES}
    query = Query(parts.quarters, getattr(parts.zone, "key", None), prices, sides)
    read = partial(_read_sums, past, _NodeHistory(kv, query, parts.now), query)
    first = [path for meter in meters for path in (*meter.counter, *meter.counter_out) or meter.paths]
    sums = await read(first)
    young = await _young(past, late_counters(meters, sums), parts)
    sums |= await read([path for meter in meters for path in wanted_next(meter, sums, young) if path not in first])
    lines = Lines(meters, sums, parts.passed_s(), young)
    if house.dest is not None and parts.by != "hour":
        for at in lines.before_the_record():
            if accounts := await _read_books(kv, house.dest, parts, at):
                lines.take_books(at, accounts)
    return lines


async def _young(past: Past, paths: Sequence[Path], parts: _Parts) -> dict[Path, int]:
    """Return the paths whose record begins within the period, each with the seconds until then."""
    if not paths:
        return {}
    start = parts.edges[0]

    def read(reply: Mapping[str, Any]) -> int:
        return min(wire.to_track(reply).times, default=start)

    async def of_node(path: Path) -> int:
        return start

    arguments = {"start": start, "end": parts.edges[-1], "most": 1, "held": True}
    begins = await past.each("tracks", paths, arguments, read, of_node)
    return {path: (begin - start) // SECOND for path, begin in begins.items() if begin > start}


async def _read_books(kv: Client, dest: Path, parts: _Parts, at: int) -> dict[str, Amount]:
    """Read an energy manager's accounts for one period. They have only whole days."""
    start, end = parts.spans[at]
    ends_today = end >= parts.now
    if parts.local(start).time() != time() or not (ends_today or parts.local(end).time() == time()):
        return {}
    last = parts.local(min(end - SECOND, parts.now)).date()
    keys = _keys_of_books(parts.local(start).date(), last, ends_today=ends_today)
    entries = [await visible(kv, dest / ("accounts", *key)) for key in keys]
    return booked(entry.value for entry in entries if entry)


def _keys_of_books(first: date, last: date, *, ends_today: bool) -> Iterator[tuple[str, str]]:
    """Name the entries that hold these days: a month's, where it can."""
    while first <= last:
        following = (first.replace(day=1) + timedelta(days=32)).replace(day=1)
        if first.day == 1 and (ends_today or following <= last + timedelta(days=1)):
            yield "month", f"{first:%Y-%m}"
            first = following
        else:
            yield "day", first.isoformat()
            first += timedelta(days=1)


async def _read_sums(past: Past, node: _NodeHistory, query: Query, paths: Sequence[Path]) -> dict[Path, Sums]:
    if not paths:
        return {}

    def read(reply: Mapping[str, Any]) -> Sums | None:
        return reply["sums"] and Sums.from_bytes(reply["sums"])

    by_path = await past.each("energy", paths, {"query": msgspec.json.encode(query)}, read, node.sums)
    return {path: sums for path, sums in by_path.items() if sums}


class _NodeHistory:
    """Sums up what the node itself keeps of a reading that no agent records."""

    def __init__(self, kv: Client, query: Query, now: int) -> None:
        self._kv: Final = kv
        self._query: Final = query
        self._now: Final = now
        self._tracks: Final[dict[Path, Track]] = {}
        self._meanings: Final[dict[Path, Meaning]] = {}

    async def sums(self, path: Path) -> Sums | None:
        if not await self._load(path):
            return None
        for price in self._query.recorded():
            await self._load(price)
        return (await sums_of(self._query, [path], self._meanings, self._pages, self._now)).get(path)

    async def _load(self, path: Path) -> bool:
        with suppress(Refused):
            if path not in self._tracks and (await self._kv.history(path, limit=1)).past:
                unit, _ = await meaning_of(self._kv, path)
                self._tracks[path] = await recorded(self._kv, path, self._query.edges[0] * QUARTER)
                self._meanings[path] = Meaning(unit, COUNTER if scale_between(unit, "kWh") else GAUGE)
        return path in self._tracks

    async def _pages(self, paths: Sequence[Path], page: int) -> dict[Path, Flows]:
        begun = [path for path in paths if any(time < (page + 1) * PAGE for time in self._tracks[path].times[:1])]
        return {
            path: flows_of(self._tracks[path], page, self._now, record=self._meanings[path].record) for path in begun
        }
