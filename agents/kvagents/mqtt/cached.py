"""Distinguishes a device's own reports from the states that its gateway repeats from memory. Pure.

Zigbee2MQTT publishes all the states that it knows when it starts, and after each birth message. They look like new
readings, even those of a sensor whose battery has been empty for weeks.
"""

from __future__ import annotations

import math
from typing import Final

from kvagents.mqtt.fields import parsed
from kvnode.data.text.times import aware_time

REPLAY_S: Final = 60.0
"""The time within which a gateway repeats its states. A report is not older than this when it arrives, either."""
LAST_SEEN: Final = "last_seen"


class CachedStates:
    """Judges the messages of one point. The field `stamp`, if they have it, says when the gateway heard the device."""

    def __init__(self, stamp: str = LAST_SEEN) -> None:
        self._stamp: Final = stamp
        self._replay_until = -math.inf
        self._heard_at: float | None = None

    def expect_replay(self, now: float) -> None:
        """Note that the gateway is about to repeat its states."""
        self._replay_until = now + REPLAY_S

    def age_s(self, payload: str | bytes, now: float) -> float | None:
        """Return None for a new report. For a repeated state, return its age, or 0 if that is not known."""
        is_replay = now < self._replay_until
        self._replay_until = -math.inf
        heard_at = _time_in(payload, self._stamp)
        if heard_at is None:
            return 0.0 if is_replay else None
        before, self._heard_at = self._heard_at, heard_at
        is_new = now - heard_at <= REPLAY_S if before is None else heard_at != before
        return None if is_new else max(now - heard_at, 0.0)


def _time_in(payload: str | bytes, field: str) -> float | None:
    """Return the time in a field of a JSON map, which is a text or a number of milliseconds."""
    if not isinstance(payload, str) or f'"{field}"' not in payload:
        return None
    try:
        found = parsed(payload)[field]
    except (ValueError, LookupError, TypeError, RecursionError):
        return None
    if isinstance(found, (int, float)):
        return float(found / 1000) if 1e12 < found < 1e13 else None
    time = aware_time(found)
    return None if time is None else time.timestamp()
