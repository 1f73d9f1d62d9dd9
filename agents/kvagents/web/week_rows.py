"""Describes a week for pages: its slots, its present value, and what comes next. Pure."""

from __future__ import annotations

from datetime import datetime, timedelta
from typing import Any, Final
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

from kvagents.web.outline import Outline
from kvnode.data.text.times import rfc3339
from kvnode.model.literals import Domain, Misfit, week_of
from kvnode.model.points import Point
from kvnode.model.weeks import Week, in_force

LOOK: Final = timedelta(minutes=1)
"""A row is made anew this often, since a pause may have ended, or an agent have gone."""
MAX_ALIKE: Final = 30
"""This many slots are searched for the next other value."""


def week_row(point: Point, value: Any, outline: Outline, now: datetime) -> tuple[dict[str, Any], datetime]:
    """Describe a week, and return the time at which that may change. Only a rule that reads it knows its zone."""
    try:
        week = week_of(value, Domain.of(point))
    except Misfit as error:
        return {"slots": [], "sets": [], "problem": str(error)}, now + LOOK
    readers = [reader for reader in outline.readers(point.path) if reader.is_running(now)]
    row: dict[str, Any] = {
        "slots": [{"day": slot.day, "time": f"{slot.time:%H:%M}", "value": slot.value} for slot in week.slots],
        "sets": sorted({path for reader in readers for path in reader.sets}),
    }
    zone = _zone(readers[0].zone) if readers else None
    away = week.away
    if away is not None and (zone is None or now < away.end.replace(tzinfo=zone)):
        row["away"] = {
            "begin": f"{away.begin:%Y-%m-%dT%H:%M}",
            "end": f"{away.end:%Y-%m-%dT%H:%M}",
            "value": away.value,
        }
    if zone is None:
        return row, now + LOOK
    present = in_force(week, now, zone.key)
    following = in_force(week, present.until, zone.key)
    change = _next_change(week, now, zone.key)
    row |= {
        "zone": zone.key,
        "value": present.value,
        "until": None if change is None else rfc3339(change),
        "next": {"time": rfc3339(present.until), "value": following.value},
    }
    return row, min(present.until, now + LOOK)


def _zone(name: str) -> ZoneInfo | None:
    try:
        return ZoneInfo(name)
    except (ZoneInfoNotFoundError, OSError, ValueError):
        return None


def _next_change(week: Week, now: datetime, zone: str) -> datetime | None:
    slot = present = in_force(week, now, zone)
    for _ in range(MAX_ALIKE):
        slot = in_force(week, slot.until, zone)
        if slot.value != present.value:
            return slot.since
    return None
