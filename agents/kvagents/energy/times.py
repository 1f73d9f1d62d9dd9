"""Time in the energy agents: seconds since 1970, and UTC quarter hours numbered from then. Pure."""

from __future__ import annotations

from datetime import UTC, datetime, time, timedelta, tzinfo
from typing import Final

from kvagents.framework.control import finite
from kvnode.data.text.times import aware_time

QUARTER_S: Final = 900
HOUR_S: Final = 3600
DAY_S: Final = 86400
QUARTERS_A_DAY: Final = 96
_YEAR_3000: Final = 32503680000


def moment(seconds: float) -> datetime:
    """Convert Unix time to a UTC datetime, as stored in the tree."""
    return datetime.fromtimestamp(seconds, UTC)


def timestamp(value: object) -> float | None:
    """Convert a datetime, ISO 8601 text with an offset, or a number to Unix time. Returns None for anything else."""
    aware = aware_time(value)
    seconds = aware.timestamp() if aware else finite(value)
    return seconds if seconds is not None and 0 <= seconds < _YEAR_3000 else None


def next_time(clock: time, after: float, zone: tzinfo | None) -> float:
    """The next occurrence of a local time of day. If `zone` is None, the machine's time zone is used."""
    today = moment(after).astimezone(zone).date()
    times = (datetime.combine(today + timedelta(days), clock, zone).timestamp() for days in range(3))
    return next(one for one in times if one > after)
