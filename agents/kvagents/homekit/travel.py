"""Works out whether a blind or a door moves, and where to. Pure.

The Home app shows a blind as moving for as long as its target differs from its position. So the target must return to
the position when the blind stops, and must leave it when someone else starts the blind. The device's own word counts
first. Many devices report only positions: then a series of them is a movement, and a pause ends it.
"""

from __future__ import annotations

import math
from typing import Final, NamedTuple

STILL_S: Final = 4.0
"""A blind that has reported positions on its way has stopped if it reports none for this long."""
_TOLERANCE: Final = 2
_DIRECTIONS: Final[dict[object, int]] = {"opening": 1, "closing": -1}
_ENDS: Final = {1: 100.0, -1: 0.0}


class Motion(NamedTuple):
    """Positions are in per cent open. `direction` is 1 while opening, -1 while closing, and 0 at rest."""

    position: float = 50
    target: float = 50
    direction: int = 0


class Travel:
    """The movement of one cover. If it `reports_movement`, a command alone does not count as one."""

    def __init__(self, *, reports_movement: bool) -> None:
        self._reports_movement: Final = reports_movement
        self._has_reported_movement = False
        self._position: float | None = None
        self._movement: object = None
        self._target: float | None = None
        self._target_ends = -math.inf
        self._step = 0
        """The direction of the last change of position."""
        self._is_series = False
        self._still_at = -math.inf

    def command(self, target: float, now: float, patience_s: float) -> None:
        """Note a phone's target. It lapses if the device shows no sign of moving within `patience_s`."""
        self._target = target
        self._target_ends = now + (min(patience_s, STILL_S) if self._has_reported_movement else patience_s)

    def cancel(self) -> None:
        """Forget the phone's target."""
        self._target = None

    def observe(self, position: float | None, movement: object, now: float) -> Motion:
        """Take the present readings, either of which may be None, and return what to show."""
        self._take_position(position, now)
        self._take_movement(movement)
        here = Motion().position if position is None else position
        reported = _DIRECTIONS.get(self._movement, 0)
        if self._target is not None:
            has_arrived = abs(self._target - here) <= _TOLERANCE
            if not reported and (has_arrived or now >= self._target_ends):
                self._target = None
                self._is_series = False
        direction = reported or self._inferred(here, now)
        if self._target is not None and direction in (0, _sign(self._target - here)):
            return Motion(here, self._target, direction)
        return Motion(here, _ENDS.get(direction, here), direction)

    def _take_position(self, position: float | None, now: float) -> None:
        if position is not None and self._position is not None and position != self._position:
            step = _sign(position - self._position)
            self._is_series = step == self._course() or (step == self._step and now < self._still_at)
            self._step = step
            self._still_at = self._target_ends = now + STILL_S
        self._position = position

    def _take_movement(self, movement: object) -> None:
        movement = movement if isinstance(movement, str) else None
        if movement == self._movement:
            return
        direction = _DIRECTIONS.get(movement, 0)
        if direction:
            self._has_reported_movement = True
            if self._course() == -direction:  # it has reversed
                self._target = None
        elif movement == "stopped" or self._movement in _DIRECTIONS:
            self._target = None
            self._is_series = False
        self._movement = movement

    def _course(self) -> int:
        """Return the direction from the last position to the phone's target, or 0 if either is unknown."""
        if self._target is None or self._position is None:
            return 0
        return _sign(self._target - self._position)

    def _inferred(self, here: float, now: float) -> int:
        if self._has_reported_movement:
            return 0
        if self._target is not None and not self._reports_movement:
            return _sign(self._target - here)
        return self._step if self._is_series and now < self._still_at and 0 < here < 100 else 0


def _sign(number: float) -> int:
    return (number > 0) - (number < 0)
