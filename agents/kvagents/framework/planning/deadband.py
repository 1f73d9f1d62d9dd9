"""Decides which readings are worth writing. Pure; times are seconds on any monotonic clock."""

from __future__ import annotations

import math
from dataclasses import dataclass
from typing import Any


@dataclass(frozen=True, slots=True)
class Written:
    """The value written last, and when."""

    value: Any
    at: float


@dataclass(frozen=True, slots=True)
class Filter:
    """A filter that passes changes greater than `delta`, and one value every `heartbeat_s` seconds.

    Non-numeric values pass on any change.
    """

    delta: float = 0.0
    heartbeat_s: float = 300.0

    def wants(self, value: Any, now: float, written: Written | None) -> bool:
        """Return True if `value`, read at `now`, should be written. `written` is the previous write."""
        if written is None or now - written.at >= self.heartbeat_s:
            return True
        old = written.value
        if is_number(value) and is_number(old):
            if isinstance(old, float) and math.isnan(old):
                return not math.isnan(value)
            return bool(abs(value - old) > self.delta)
        return type(value) is not type(old) or bool(value != old)


def is_number(value: Any) -> bool:
    """True for integers and floats, but not for booleans."""
    return isinstance(value, (int, float)) and not isinstance(value, bool)
