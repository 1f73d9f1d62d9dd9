"""The command that a light's part ``fade`` takes: ``{seconds: 2, brightness: 40}``. Pure.

The duration and the new state are one command, so that they reach the light together.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any, Final, Self

from kvagents.framework.errors import Failed, shown

FADE: Final = "fade"
MAX_SECONDS: Final = 6553
"""The longest transition that Zigbee can express, and Home Assistant's limit."""
_FEATURES: Final = ("brightness", "colour_temp", "colour")


@dataclass(frozen=True, slots=True)
class Fade:
    """A gradual change. `features` has the new values of the light's other parts, by their names."""

    seconds: float
    is_on: bool
    features: dict[str, Any]

    @classmethod
    def from_value(cls, value: Any) -> Self:
        """Parse a command. The light ends up on, unless ``switch`` is false or ``brightness`` is 0. Raises Failed."""
        if not isinstance(value, dict) or not value.keys() <= {"seconds", "switch", *_FEATURES}:
            expected = "a map of seconds, and any of switch, brightness, colour_temp and colour"
            raise Failed("bad_value", f"expected {expected}, not {shown(value)}")
        seconds, switch = value.get("seconds"), value.get("switch", True)
        if isinstance(seconds, bool) or not isinstance(seconds, int | float) or not 0 <= seconds <= MAX_SECONDS:
            raise Failed("bad_value", f"seconds must be a number from 0 to {MAX_SECONDS}, not {shown(seconds)}")
        if not isinstance(switch, bool):
            raise Failed("bad_value", f"switch must be true or false, not {shown(switch)}")
        is_on = switch and value.get("brightness") != 0
        return cls(seconds, is_on, {name: value[name] for name in _FEATURES if is_on and name in value})
