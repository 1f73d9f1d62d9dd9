"""Remembers how the last commands found a thermostat, so that ``restore`` can undo them. Pure.

The old temperature is not enough for that. If 21 °C is borrowed by day, and night mode then takes off 4 K, a search for
21 °C would leave the comfort setpoint at 25 °C.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from typing import Any, Final, NamedTuple

MAX_ORIGINS: Final = 4
"""Loans can be nested, as when a window is opened during an absence."""


class Origin(NamedTuple):
    """A thermostat as a command found it."""

    value: Any
    """The value by which the rules know that state, and which ``restore`` asks for."""
    command: str
    """The ID of the command. It is empty once that has been undone."""
    setpoint: float
    position: float | None = None
    """The position of the control, if that is known and can be written."""
    moved: float = 0.0
    """By how many kelvin the agent has moved the setpoint since."""


def read_origins(stored: Sequence[Any] | None) -> list[Origin]:
    """Parse the origins in an output's record, oldest first."""
    with suppress(TypeError, KeyError):
        return [Origin(*(entry[name] for name in Origin._fields)) for entry in stored or ()]
    return []


def with_origin(origins: Sequence[Origin], new: Origin) -> list[Origin]:
    """Add an origin, unless an earlier attempt at the same command has changed the thermostat already."""
    for origin in origins:
        if (origin.value, origin.command) == (new.value, new.command) and origin.moved:
            return list(origins)
    others = [origin for origin in origins if origin.value != new.value]
    return [*others, new][-MAX_ORIGINS:]


def after_move(origins: Sequence[Origin], moved_k: float) -> list[Origin]:
    """Count a change that the agent has made."""
    return [origin._replace(moved=round(origin.moved + moved_k, 2)) for origin in origins]
