"""Tells where a door of a relay and contacts is, and whether a pulse would move it the right way. Pure.

The motor has one button. A pulse sends a door at rest to its other end, and stops one that moves. So a pulse is safe
only while the door rests at a known end. With one contact and a travel time of 20 s::

    time  event                position  movement  "close"
    0     pulse                0         opening   is refused
    1     the contact opens    100       opening   is refused
    21    the time is up       100       stopped   pulses
    30    pulse                100       closing   needs no pulse
    45    the contact closes   0         stopped   needs no pulse

A second contact is closed while the door is fully open. Between the two, the position is 50.
"""

from __future__ import annotations

import math
from collections.abc import Sequence
from typing import Any, Final

from kvagents.framework.errors import Failed, shown
from kvnode.model.device_classes import HALF_OPEN

CLOSED: Final = 0
OPEN: Final = 100
_GOALS: Final = {"opening": OPEN, "closing": CLOSED}


class DoorState:
    """The state of one door. Times are monotonic seconds."""

    def __init__(self, travel_s: float, contacts: int) -> None:
        self._travel_s: Final = travel_s
        self._sensed_ends: Final = (CLOSED, OPEN)[:contacts]
        self.position: int | None = None
        """The last position that the contacts have shown."""
        self.doubt: str | None = "its contact has not been read yet"
        """The reason why that position cannot be trusted now."""
        self._goal: int | None = None
        self.arrives_by = math.inf

    @property
    def movement(self) -> str:
        """``opening``, ``closing`` or ``stopped``."""
        return next((word for word, goal in _GOALS.items() if goal == self._goal), "stopped")

    def resume(self, position: Any, movement: Any, began: float) -> None:
        """Go on from the readings that an earlier run has left."""
        if position in (CLOSED, HALF_OPEN, OPEN):
            self.position = position
        if str(movement) in _GOALS:
            self._head_for(_GOALS[movement], began)

    def sense(self, are_open: Sequence[bool], now: float) -> None:
        """Take the readings of the contacts."""
        ends = [end for end, is_open in zip(self._sensed_ends, are_open, strict=True) if not is_open]
        if len(ends) > 1:
            self.doubt = "both of its contacts are closed"
            return
        self.doubt = None
        before = self.position
        if ends:
            self.position = ends[0]
            if self.position != before:
                self._rest()
            return
        self.position = HALF_OPEN if OPEN in self._sensed_ends else OPEN
        if before is not None and before in self._sensed_ends:
            self._head_for(OPEN - before, now)

    def pulsed(self, now: float) -> None:
        """Note a pulse of the relay, whoever has given it."""
        if self._goal is not None:
            self._head_for(self._goal, now)
        elif self.position is not None and self.position != HALF_OPEN:
            self._head_for(OPEN - self.position, now)

    def end_travel(self, now: float) -> bool:
        """End a travel whose time is up. Return True if the door has not arrived."""
        if now < self.arrives_by:
            return False
        has_arrived = self.position == self._goal
        self._rest()
        return not has_arrived

    def needs_pulse(self, goal: Any) -> bool:
        """Return False if the door is at `goal` or on its way there. Raises Failed if no pulse would get it there."""
        if isinstance(goal, bool) or goal not in (CLOSED, OPEN):
            raise Failed("bad_value", f"this door takes open or closed, 100 or 0, not {shown(goal)}")
        if self.doubt is not None:
            raise Failed("unavailable", f"the door's state is unknown, because {self.doubt}")
        if self._goal == goal:
            return False
        if self._goal is not None:
            raise Failed("unavailable", f"the door is still {self.movement}, and a pulse would stop it")
        if self.position == HALF_OPEN:
            raise Failed("unavailable", "the door has stopped half way, and might go either way: use its own button")
        return bool(self.position != goal)

    def cancel_pulse(self) -> None:
        """Take back a pulse that could not be sent to a door at rest."""
        self._rest()

    def _head_for(self, goal: int, now: float) -> None:
        self._goal = goal
        self.arrives_by = now + self._travel_s

    def _rest(self) -> None:
        self._goal = None
        self.arrives_by = math.inf
