"""Checks of the commands for a device. Each raises Failed. Pure."""

import math
from collections.abc import Callable
from typing import Any

from kvagents.framework.errors import Failed, shown
from kvagents.framework.planning.spellings import CHANNELS as CHANNELS
from kvagents.framework.planning.spellings import as_colour
from kvnode.data.text.scalars import plain_scalar, unpadded


def truth(value: Any) -> bool:
    """Check a command that is true or false."""
    if value not in (True, False):
        raise Failed("bad_value", f"{shown(value)} is neither true nor false")
    return bool(value)


def within(value: Any, low: float = -math.inf, high: float = math.inf) -> float:
    """Check a numeric command."""
    if isinstance(value, bool) or not isinstance(value, (int, float)):
        raise Failed("bad_value", f"{shown(value)} is not a number")
    if not low <= value <= high:
        raise Failed("out_of_range", f"{value:g} is not between {low:g} and {high:g}")
    return value


def one_of(options: tuple[str, ...]) -> Callable[[Any], str]:
    """Return a check for a choice. It also takes the number that an option spells."""

    def check(value: Any) -> str:
        for option in options:
            if value == option or (not isinstance(value, str) and unpadded(plain_scalar(option)) == value):
                return option
        raise Failed("bad_value", f"{shown(value)} is not one of {', '.join(options)}")

    return check


def rgb_of(value: Any) -> list[int]:
    """Check a command: a map, a list of three numbers, or ``#rrggbb``."""
    colour = as_colour(value)
    if not isinstance(colour, dict):
        raise Failed("bad_value", f"{shown(value)} is not a colour: give red, green and blue, or #rrggbb")
    return [round(within(colour.get(name), 0, 255)) for name in CHANNELS]
