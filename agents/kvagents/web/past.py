"""The part of the API for history, undo, plots and the logbook."""

from __future__ import annotations

from contextlib import suppress
from datetime import UTC, datetime, timedelta
from typing import TYPE_CHECKING, Any, Final, cast, get_args
from zoneinfo import ZoneInfo

from aiohttp import web

from kvagents.web.arguments import MAX_PAGE, ack_of, dots_of, number_of, object_in, path_of, place_of, time_of
from kvagents.web.problem import Problem, answer
from kvagents.web.visitors import Visitor
from kvagents.web.zone import zone_for
from kvnode.client import NotFound
from kvnode.client.rows import details_row, recorded_row, written_row
from kvnode.core.path import Path
from kvnode.data.clock import SYSTEM

if TYPE_CHECKING:
    from kvagents.framework.past import Period, Points

POINTS: Final = 1_000
LINES: Final = 200
MAX_TOTALS: Final = 10_000
EPOCH: Final = datetime.fromtimestamp(0, UTC)
DAY: Final = timedelta(days=1)
MICROSECOND: Final = timedelta(microseconds=1)
_SHORTEST: Final = {"hour": DAY / 24, "day": DAY}


async def history(request: web.Request, visitor: Visitor) -> web.Response:
    """``GET history/PATH``: the data behind ``kv why`` and ``kv history``."""
    since = time_of(request, "since", SYSTEM.now())
    limit = number_of(request, "limit", 100, MAX_PAGE) or 1
    found = await visitor.kv.history(place_of(request), limit=limit, since=since)
    keeps = None
    if found.keeps is not None:
        versions, age_ms = found.keeps
        keeps = {"versions": versions, "days": None if age_ms is None else age_ms / DAY.total_seconds() / 1000}
    reading = None if found.reading is None or found.reading.deleted else details_row(found.reading)
    return answer(
        {
            "path": str(found.path),
            "reading": reading,
            "policy": found.policy,
            "keeps": keeps,
            "current": [recorded_row(one) for one in found.current],
            "past": [recorded_row(one) for one in found.past],
            "more": found.more,
        }
    )


async def undo(request: web.Request, visitor: Visitor) -> web.Response:
    """``POST undo/PATH``."""
    path, to = place_of(request), (await object_in(request)).get("to")
    dots: Any = None if to is None else dots_of([to])
    visitor.count_write()
    _, written = await visitor.kv.undo(path, None if dots is None else next(iter(dots)), ack=ack_of(request))
    return answer(written_row(path, written))


async def series(request: web.Request, visitor: Visitor) -> web.Response:
    """``GET series/PATH``: the points for a plot."""
    from kvagents.framework.past import MOST, Past

    most = number_of(request, "most", POINTS, MOST) or POINTS
    path = place_of(request)
    period = await _period_or_times(request, visitor)
    end = max(period.start, min(period.end, SYSTEM.now()))
    await _check_readable(visitor, path)
    found = (await Past(visitor.kv).points(path, period.start, end, most))[path]
    bounds = {"start": period.start.timestamp(), "end": end.timestamp(), "period": _bounds(period)}
    return answer({"path": str(path), **bounds, **columns(found)})


async def totals(request: web.Request, visitor: Visitor) -> web.Response:
    """``GET totals/PATH``: a counter's increase, or the energy of a power, for each hour, day, week, month or year."""
    from kvagents.framework.past import By, Past
    from kvagents.framework.past.periods import name_of

    path = place_of(request)
    period = await _period_or_times(request, visitor)
    is_named = "period" in request.query
    by: Any = request.query.get("by", period.by if is_named else "day")
    if by not in get_args(By):
        raise Problem("bad_request", f"by must be one of {', '.join(get_args(By))}")
    if (min(period.end, SYSTEM.now()) - period.start) / _SHORTEST.get(by, 7 * DAY) > MAX_TOTALS:
        raise Problem("bad_request", f"that is more than {MAX_TOTALS} rows; shorten the period, or choose another by")
    await _check_readable(visitor, path)
    rows = []
    if period.start < SYSTEM.now():
        zone = cast("ZoneInfo | None", period.zone)
        found = await Past(visitor.kv).spans(path, period.start, period.end, by, zone=zone, clips=is_named)
        edges = period.edges(by)
        for total, start, end in zip(found[path].totals(), edges, edges[1:], strict=False):
            times = {"start": total.start, "end": EPOCH + end * MICROSECOND, "period": name_of(start, by, period.zone)}
            rows.append({**times, "value": total.value, "unit": total.unit, "covered": total.covered})
    return answer({"rows": rows, "by": by, "period": _bounds(period)})


async def _check_readable(visitor: Visitor, path: Path) -> None:
    with suppress(NotFound):
        await visitor.kv.get(path)  # the node refuses this unless the user may read the path


def _bounds(period: Period) -> dict[str, float]:
    return {"start": period.start.timestamp(), "end": period.end.timestamp()}


async def _period_or_times(request: web.Request, visitor: Visitor) -> Period:
    """Parse `period`, or else `start` and `end`. Raises Problem."""
    from kvagents.framework.past import Period

    if "period" in request.query:
        if "start" in request.query or "end" in request.query:
            raise Problem("bad_request", "give either period, or start and end")
        return await period_in(request, visitor)
    now = SYSTEM.now()
    end = min(time_of(request, "end", now) or now, now)
    start = time_of(request, "start", now) or max(end, EPOCH) - DAY
    if not EPOCH <= start < end:
        raise Problem("bad_request", "start must be in the past, before end, and not before 1970")
    return Period(start, end, _zone_of(request))


async def period_in(request: web.Request, visitor: Visitor, default: str = "day") -> Period:
    """Parse `period` from the query, in the calendar of `zone` or else of the house. Raises Problem."""
    from kvagents.framework.past import period_of

    zone = _zone_of(request)
    if zone is None and (name := await zone_for(visitor)):
        zone = ZoneInfo(name)
    try:
        return period_of(request.query.get("period", default), SYSTEM.now(), zone)
    except ValueError as error:
        raise Problem("bad_request", str(error)) from None


def _zone_of(request: web.Request) -> ZoneInfo | None:
    name = request.query.get("zone")
    try:
        return None if name is None else ZoneInfo(name)
    except (ValueError, KeyError, OSError):
        raise Problem("bad_request", "zone must be a time zone such as Europe/Berlin") from None


async def logbook(request: web.Request, visitor: Visitor) -> web.Response:
    """``GET logbook``: the newest changes with their causes. The series agent leaves out what the user may not read."""
    from kvnode.cli.commands.why_agents import logbook_of

    now, path = SYSTEM.now(), path_of(request.query.get("path", ":"))
    before = min(max(time_of(request, "before", now) or now + DAY, EPOCH), now + DAY)
    limit = number_of(request, "limit", LINES, MAX_PAGE) or 1
    since = None
    if "period" in request.query:
        period = await period_in(request, visitor)
        since = period.start
        if period.end < now:  # a host whose clock is ahead has lines that lie after now
            before = min(before, period.end)
    rows = await logbook_of(visitor.kv, path, before, limit, below=True, since=since)
    return answer({"rows": rows, "more": len(rows) >= limit})


def columns(points: Points) -> dict[str, Any]:
    """Convert points to columns for plotting. A null starts each gap. Raw points have no `low` and `high`."""
    rows: dict[float, tuple[float | None, ...]] = {
        start: (None, None, None) for start, _ in points.gaps if points.times and start > points.times[0]
    }
    rows.update(zip(points.times, zip(points.low, points.mean, points.high, strict=True), strict=True))
    times = sorted(rows)
    low, mean, high = ([rows[time][column] for time in times] for column in range(3))
    is_recorded = low == high
    return {
        "source": "history" if is_recorded else "summary",
        "times": times,
        "mean": mean,
        "low": None if is_recorded else low,
        "high": None if is_recorded else high,
        "gaps": list(points.gaps),
        "unit": points.unit,
        "record": points.record,
    }
