"""Brings a thermostat to a temperature by watching its answers. It has no I/O of its own.

A KNX thermostat reports its present setpoint, but often takes something else: a shift in kelvin, a count of steps,
or single steps. Each of these is a *control* with a *position*::

    setpoint = base + gain * position

The base is unknown, and moves with the operating mode. So the search needs one pair of position and setpoint, and the
gain. If the position is unknown, it writes one. If the gain is unknown, it measures a single step. Then it writes the
position that should give the goal, and looks at the setpoint:

* It has moved as expected, or less. The search goes on from there.
* It has not moved. The thermostat is at its limit, or ignores the control in this mode. A step in the other direction
  shows which. In the second case the control is put back, or it would take effect at the next change of mode.
* It has moved too far, or the wrong way. If an earlier answer has fitted, something else has done that, and the search
  ends. Otherwise its assumptions were wrong, and it starts once more without them. A single step is taken back.

For example, a thermostat at 21 °C has a count of 0, and 23 °C is wanted. A count of 1 gives 21.5 °C, so 4 is next.
"""

from __future__ import annotations

import math
from contextlib import suppress
from dataclasses import dataclass
from enum import Enum
from typing import Final, Protocol

from kvagents.framework.control import clamp

RESOLUTION_K: Final = 0.045
"""The type 9.001 cannot tell room temperatures apart that are closer than this."""
ROUNDING_K: Final = 0.5
LARGEST_STEP_K: Final = 2.0
LARGEST_REDUCTION_K: Final = 10.0
"""No operating mode is further than this from the comfort setpoint."""
MAX_CORRECTIONS: Final = 16
MAX_STEPS: Final = 125
"""Enough single steps of 0.1 K to cross a range of 6 K either way."""
MAX_COUNT: Final = 127


class Control(Enum):
    """The thing that a thermostat takes, by its data point type."""

    STEPS = "1.007"
    COUNT = "6.010"
    KELVIN = "9.002"

    @property
    def is_stepped(self) -> bool:
        """True if its positions are whole numbers of steps."""
        return self in (Control.STEPS, Control.COUNT)


class Disturbed(Exception):
    """Something else has changed the setpoint, such as a change of mode or a person at the dial."""


class Unreached(Exception):
    """The thermostat cannot be brought to the goal. The message says why."""


class Thermostat(Protocol):
    """The thermostat, as the search sees it."""

    @property
    def setpoint(self) -> float:
        """The reported setpoint."""

    async def turn(self, position: float, *, expects_change: bool) -> float:
        """Write a position, and return by how much that has moved the setpoint. Raises :class:`Disturbed`."""


@dataclass(frozen=True, slots=True)
class Assumptions:
    """The knowledge with which a search begins. None stands for unknown."""

    position: float | None = None
    gain: float | None = None
    last_position: float | None = None
    """The last one that anyone has written. The thermostat may have dropped it since."""
    follows: bool = False
    """True if the setpoint is known to follow the control in the present mode."""
    min_shift_k: float = -math.inf
    max_shift_k: float = math.inf


def is_same(left: float, right: float) -> bool:
    """Return True if two temperatures are equal on the bus."""
    return abs(left - right) < RESOLUTION_K


class SetpointSearch:
    """One command on its way to a thermostat."""

    def __init__(self, thermostat: Thermostat, control: Control, assumptions: Assumptions) -> None:
        self._thermostat: Final = thermostat
        self._control: Final = control
        self._assumptions: Final = assumptions
        self._start: Final = thermostat.setpoint
        self._gain = assumptions.gain if control.is_stepped else 1.0
        self._position = assumptions.position or 0.0
        """The position that has given the present setpoint."""
        self._written = self._position
        self._has_fitted = False
        """True once an answer has been as expected."""
        self._has_moved = False
        self._may_start_over = control is not Control.STEPS
        self._found_shift_k: float | None = None

    @property
    def follows(self) -> bool:
        """True if the setpoint is known to follow the control."""
        return self._has_moved or self._assumptions.follows

    async def reach(self, goal: float) -> None:
        """Come as close to `goal` as the thermostat allows. Raises :class:`Unreached` and :class:`Disturbed`."""
        try:
            if self._assumptions.position is None:
                self._found_shift_k = -await self._locate()
            await self._approach(goal)
            self._check_arrival(goal)
        except Unreached:
            await self._go_back()
            raise

    @property
    def origin(self) -> float | None:
        """The position at which the search has found the control, if that is known by now."""
        if self._assumptions.position is not None:
            return self._assumptions.position
        if self._found_shift_k is None:
            return None
        if not self._found_shift_k:
            return 0.0
        return None if self._gain is None else round(self._found_shift_k / self._gain, 2)

    def _is_on_the_way(self, goal: float) -> bool:
        return min(self._start, goal) <= self._thermostat.setpoint <= max(self._start, goal)

    async def _turn(self, position: float, *, expects_change: bool = True) -> float:
        """Write a position, and return by how much the setpoint has moved."""
        self._written = position
        moved_k = await self._thermostat.turn(position, expects_change=expects_change)
        if is_same(moved_k, 0):
            return 0.0
        self._has_moved = True
        return moved_k

    async def _locate(self) -> float:
        """Clear the shift, in order to know it. Returns by how much the setpoint has moved."""
        self._position = 0.0
        return await self._turn(self._position, expects_change=False)

    async def _approach(self, goal: float) -> None:
        stalls = 0
        stride = 1.0 if self._control is Control.STEPS else math.inf
        visited: set[float] = set()
        for _ in range(MAX_STEPS if self._control.is_stepped else MAX_CORRECTIONS):
            error_k = goal - self._thermostat.setpoint
            target = self._aim(goal, stride)
            is_circling = target in visited and abs(error_k) <= ROUNDING_K and not self._control.is_stepped
            if is_same(target, self._position) or is_circling or stalls > 1:
                break
            if self._is_rounded(error_k):
                break
            visited.add(self._position)
            if await self._move(target):
                stalls = 0
            elif self.follows:
                stalls += 1
                stride = 1.0  # the telegram may have been lost, or the thermostat may refuse what is out of range
            else:
                await self._probe(away_from=error_k)
        else:
            raise Unreached("it does not settle")
        if self._written != self._position and self._control is not Control.STEPS:
            await self._turn(self._position, expects_change=False)

    def _is_rounded(self, error_k: float) -> bool:
        """Return True if a thermostat has been sent the right number, and has made a nearby one of it."""
        return self._has_fitted and not self._control.is_stepped and abs(error_k) < ROUNDING_K

    def _aim(self, goal: float, stride: float) -> float:
        """Return the position that should give the goal, as far as the limits and the `stride` allow."""
        error_k = goal - self._thermostat.setpoint
        if is_same(error_k, 0):
            return self._position
        if self._gain is None:
            return self._position + math.copysign(1, error_k)
        lowest = self._assumptions.min_shift_k / self._gain
        highest = self._assumptions.max_shift_k / self._gain
        target = clamp(self._position + error_k / self._gain, lowest, highest)
        distance = clamp(target - self._position, -stride, stride)
        if self._control.is_stepped:
            steps = round(round(distance, 1))  # halfway between two steps, it stays
            return clamp(self._position + steps, -MAX_COUNT, MAX_COUNT)
        return round(self._position + distance, 2)

    async def _move(self, target: float) -> bool:
        """Write a position, and learn from the answer. Returns False if the setpoint has not moved."""
        distance = target - self._position
        if self._control is Control.STEPS:
            self._position = target  # the next step begins here, whatever has become of this one
        moved_k = await self._turn(target)
        if not moved_k:
            return False
        if self._fits(distance, moved_k):
            self._learn(target, distance, moved_k)
        elif self._has_fitted:
            raise Disturbed
        elif self._may_start_over:
            self._may_start_over = False
            self._gain = None if self._control.is_stepped else 1.0
            await self._locate()
        elif self._control is Control.STEPS and abs(moved_k) > LARGEST_STEP_K:
            raise Unreached("one step has made it jump, as if it had left its mode")
        else:
            raise Unreached("it moves the wrong way" if moved_k * distance < 0 else "it moves too far")
        return True

    def _fits(self, distance: float, moved_k: float) -> bool:
        largest_k = abs(distance) * (self._gain or LARGEST_STEP_K)
        slack_k = 0.1 if self._control.is_stepped else 2 * ROUNDING_K
        return moved_k * distance > 0 and abs(moved_k) < largest_k + slack_k

    def _learn(self, target: float, distance: float, moved_k: float) -> None:
        self._has_fitted = True
        self._position = target
        if self._gain is None:
            self._gain = round(abs(moved_k) * 20) / 20  # steps are multiples of 0.05 K
        elif self._control is Control.COUNT and abs(moved_k) < (abs(distance) - 0.5) * self._gain:
            self._gain = None  # it is at its limit, or its steps are smaller

    async def _probe(self, *, away_from: float) -> None:
        """Find out whether the setpoint follows the control at all, by one step away from the goal."""
        distance = -math.copysign(1, away_from)
        origin = self._position
        moved_k = await self._turn(origin + distance)
        if moved_k * distance <= 0:
            self._has_moved = False
            raise Unreached("it answers too late" if moved_k else "it does not follow in its present mode")
        self._learn(origin + distance, distance, moved_k)
        self._has_fitted = False

    def _check_arrival(self, goal: float) -> None:
        setpoint = self._thermostat.setpoint
        miss_k = abs(goal - setpoint)
        is_further = miss_k > abs(goal - self._start) + RESOLUTION_K
        if is_further or (miss_k >= 2 * ROUNDING_K and not self._is_on_the_way(goal)):
            raise Unreached(f"it comes no closer than {setpoint:g} °C")

    async def _go_back(self) -> None:
        """Put the control where it was. If that is unknown, look for the position that gives the old setpoint."""
        origin = self._assumptions.position
        if self._control is Control.STEPS and origin is not None:
            while self._written != origin:
                await self._turn(self._written + math.copysign(1, origin - self._written), expects_change=False)
        elif origin is not None:
            await self._turn(origin, expects_change=False)
        elif self._has_moved and self._has_fitted:
            with suppress(Unreached):
                await self._approach(self._start)
        elif self._written != (likely_origin := self._assumptions.last_position or 0.0):
            await self._turn(likely_origin, expects_change=False)
