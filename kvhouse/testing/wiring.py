"""The physical side of a house: what is wired to its devices, and what has happened there. Pure."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Any, Literal, NamedTuple

from .opposites import Mirror

Role = Literal[
    "relay",
    "action",
    "setpoint",
    "contact",
    "sensor",
    "counter",
    "alarm",
    "inbox",
    "blind",
    "tilt",
    "door",
    "pulse",
    "group",
]
"""Outputs are a `relay`, an `action` such as a door opener, or a numeric `setpoint`. An `inbox` gets messages.
:mod:`.mechanisms` has the outputs `blind`, `tilt`, `door`, `pulse` and `group`.

The others are inputs. An `alarm` is a contact that speaks once at each change, and answers no question.
"""
Cause = Literal["agent", "hand", "power", "motor", "obstacle", "group", "limit"]
"""A motor gets its target from the agent or by hand, and then has each position from the `motor`."""


class Move(NamedTuple):
    """A value that a channel was given, whether or not that changed it."""

    time: float
    value: Any
    cause: Cause


@dataclass(eq=False, slots=True)
class Channel:
    """One input or output of a device. `path` is its point in the tree, and `attributes` are its extra settings."""

    path: str
    role: Role
    device: str
    number: int
    attributes: dict[str, Any]
    moves: list[Move] = field(default_factory=list)
    ignored: list[Move] = field(default_factory=list)
    """The writes that the agent has sent, and that the device has lost or refused."""
    mirror: Mirror | None = None
    """Set if its values are the opposites of those in the original house; see :mod:`.mirrors`."""

    @property
    def value(self) -> Any:
        """The true value."""
        return self.moves[-1].value

    @property
    def writes(self) -> list[Move]:
        """The moves that an agent made."""
        return [move for move in self.moves if move.cause == "agent"]

    def at(self, time: float) -> Any:
        """Return the true value at a time."""
        return next((move for move in reversed(self.moves) if move.time <= time), self.moves[0]).value

    def between(self, begin: float, end: float) -> list[Any]:
        """Return all true values from `begin` to `end`."""
        return [self.at(begin), *(move.value for move in self.moves if begin <= move.time <= end)]
