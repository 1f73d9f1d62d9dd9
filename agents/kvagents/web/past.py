"""The part of the API for history, undo, plots and the logbook."""

from __future__ import annotations

from contextlib import suppress
from datetime import UTC, datetime, timedelta
from typing import TYPE_CHECKING, Any, Final
from zoneinfo import ZoneInfo

from aiohttp import web

from kvagents.web.arguments import MAX_PAGE, ack_of, dots_of, number_of, object_in, path_of, place_of, time_of
from kvagents.web.problem import Problem, answer
from kvagents.web.visitors import Visitor
from kvagents.web.zone import zone_for
from kvnode.client import NotFound
from kvnode.client.rows import details_row, recorded_row, written_row
from kvnode.data.clock import SYSTEM

if TYPE_CHECKING:
    from kvagents.framework.past import Period, Points

POINTS: Final = 1_000
LINES: Final = 200
MAX_DAYS: Final = 400
EPOCH: Final = datetime.fromtimestamp(0, UTC)
DAY: Final = timedelta(days=1)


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

    now = SYSTEM.now()
    end = time_of(request, "end", now) or now
    start = time_of(request, "start", now) or max(end, EPOCH) - DAY
    most = number_of(request, "most", POINTS, MOST) or POINTS
    path = place_of(request)
    if not EPOCH <= start < min(end, now):
        raise Problem("bad_request", "start must be in the past, before end, and not before 1970")
    with suppress(NotFound):
        await visitor.kv.get(path)  # the node refuses this unless the user may read the path
    found = (await Past(visitor.kv).points(path, start, min(end, now), most))[path]
    return answer({"path": str(path), "start": start.timestamp(), "end": min(end, now).timestamp(), **columns(found)})


async def totals(request: web.Request, visitor: Visitor) -> web.Response:
    """``GET totals/PATH``: a counter's increase, or the energy of a power, for each day."""
    from kvagents.framework.past import Past

    now, path = SYSTEM.now(), place_of(request)
    start = time_of(request, "start", now) or now - DAY
    if not now - MAX_DAYS * DAY <= start < now:
        raise Problem("bad_request", f"start must be within the last {MAX_DAYS} days")
    with suppress(NotFound):
        await visitor.kv.get(path)  # the node refuses this unless the user may read the path
    days = await Past(visitor.kv).totals(path, start, now, "day", zone=_zone_of(request))
    rows = [{"start": day.start, "value": day.value, "unit": day.unit, "covered": day.covered} for day in days]
    return answer({"rows": rows})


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
    rows = await logbook_of(visitor.kv, path, before, limit, below=True)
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
