"""Times and durations as text: ``2026-01-02T03:04:05.678Z``, and ``30s``, ``5 minutes``, ``1h 30min``, ``00:05:00``."""

from __future__ import annotations

import math
import re
from datetime import UTC, datetime
from typing import Final

_MINUTE_S: Final = 60.0
_HOUR_S: Final = 3_600.0
_DAY_S: Final = 86_400.0
_UNITS_S: Final = {
    **dict.fromkeys(("ms", "millisecond", "milliseconds"), 0.001),
    **dict.fromkeys(("s", "sec", "secs", "second", "seconds"), 1.0),
    **dict.fromkeys(("m", "min", "mins", "minute", "minutes"), _MINUTE_S),
    **dict.fromkeys(("h", "hr", "hrs", "hour", "hours"), _HOUR_S),
    **dict.fromkeys(("d", "day", "days"), _DAY_S),
    **dict.fromkeys(("w", "week", "weeks"), 7 * _DAY_S),
}
_NUMBER: Final = r"[0-9]+(?:\.[0-9]+|,[0-9]{1,2})?"
_PART: Final = re.compile(rf"({_NUMBER}) *([A-Za-z]+) *")
_STOPWATCH: Final = re.compile(r"([0-9]+):([0-5][0-9]):([0-5][0-9](?:\.[0-9]+)?)")
_LONGEST_TEXT: Final = 100
_DAYS_SHOWN: Final = 14


class DurationError(ValueError):
    """An invalid duration. The one-line message shows the expected format."""

    def __init__(self, value: object) -> None:
        super().__init__(f"{value!r} is not a duration; write 30s, 500ms, 5min, 2h or 7d")


def parse_duration(value: str | float) -> float:
    """Parse a duration into seconds. A bare number is taken as seconds. Raises :class:`DurationError`."""
    seconds = _seconds_in(value.strip()) if isinstance(value, str) else value
    if seconds is None or isinstance(seconds, bool) or not 0 <= seconds < math.inf:
        raise DurationError(value)
    return float(seconds)


def _seconds_in(text: str) -> float | None:
    """Parse ``90``, ``5 minutes``, ``1h 30min`` or ``00:05:00``. ``05:00`` is refused: it could be hours or minutes."""
    if len(text) > _LONGEST_TEXT:
        return None
    if re.fullmatch(_NUMBER, text):
        text += "s"
    if clock := _STOPWATCH.fullmatch(text):
        text = "{}h {}min {}s".format(*clock.groups())
    if not text or _PART.sub("", text):
        return None
    seconds = 0.0
    for number, unit in _PART.findall(text):
        if unit == "M" or unit.lower() not in _UNITS_S:  # M is a month to some
            return None
        seconds += float(number.replace(",", ".")) * _UNITS_S[unit.lower()]
    return seconds


def aware_time(value: object) -> datetime | None:
    """Return the time that a datetime or ISO 8601 text denotes. Return None if it is invalid or has no UTC offset."""
    if isinstance(value, str):
        try:
            value = datetime.fromisoformat(value)
        except ValueError:
            return None
    return value if isinstance(value, datetime) and value.tzinfo else None


def rfc3339(time: datetime) -> str:
    """Format a time in UTC with milliseconds."""
    return time.astimezone(UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")


def age(time: datetime, now: datetime) -> str:
    """Format an age for display."""
    seconds = (now - time).total_seconds()
    if seconds < 0:
        return f"in {short_duration(-seconds)}" if seconds < -1 else "now"
    if seconds >= _DAY_S * _DAYS_SHOWN:
        return time.astimezone(UTC).date().isoformat()
    return f"{short_duration(seconds)} ago" if seconds >= 1 else "now"


def short_duration(seconds: float) -> str:
    """Format a duration for display, in its largest unit."""
    for unit, size in (("d", _DAY_S), ("h", _HOUR_S), ("min", _MINUTE_S)):
        if seconds >= size:
            return f"{int(seconds // size)} {unit}"
    return f"{int(seconds)} s"


def exact_duration(seconds: float) -> str:
    """Format a duration for a file, in the largest unit up to hours that needs no fraction."""
    for unit, size in (("h", _HOUR_S), ("min", _MINUTE_S)):
        if seconds and seconds % size == 0:
            return f"{int(seconds // size)} {unit}"
    return f"{seconds:.12g} s"
