"""Circuits: how much power and current is left for the cars and loads behind each fuse. Pure.

The grid connection is the root circuit. Current is judged on the worst phase, and every consumer is taken to be on
that phase, so it does not matter how a wallbox's phases are wired to the meter's.
"""

from __future__ import annotations

import math
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from kvagents.energy.ems.estimate import MAX_METER_PERIOD_S, MAX_PERIOD_S, DrawSpan, Rest, reading_age_s
from kvagents.energy.ems.situation import Situation, fault_of
from kvagents.energy.site import PHASES, VOLTAGE, Grid, Meter
from kvagents.framework.control import Image

IMPORT_LIMIT: Final = "import limit"
SILENT_S: Final = 60.0
"""A circuit whose meter has been silent for this long counts as overloaded."""
MAX_POWER_W: Final = 1e8
MAX_CURRENT_A: Final = 1e5
ALL_EXPORTED: Final = 0.8
"""If the export explains this share of the phase currents, they all flow outwards."""


@dataclass(slots=True)
class Room:
    """A circuit's spare capacity, in W and in A per phase. If its meter is lost, `blind` says why."""

    name: str
    power: float = math.inf
    current: float = math.inf
    blind: str = ""


@dataclass(slots=True)
class Budget:
    """The power left for one consumer: in its `rooms`, and as PV `surplus` in W.

    `rooms` are its circuits from the grid down, which it shares with other consumers.
    """

    rooms: Sequence[Room]
    surplus: float

    @property
    def blind(self) -> str:
        """The fault of the first lost meter, or an empty string."""
        return next((room.blind for room in self.rooms if room.blind), "")

    def most(self, watts_per_amp: float) -> tuple[float, str]:
        """The highest power for a consumer, and the name of the limit that sets it."""
        return min((min(room.power, room.current * watts_per_amp), room.name) for room in self.rooms)

    def take(self, power: float, watts_per_amp: float = VOLTAGE) -> None:
        """Allocate power to a consumer."""
        self.surplus -= power
        for room in self.rooms:
            room.power -= power
            room.current -= power / watts_per_amp


class CircuitControl:
    """Watches one circuit."""

    def __init__(self, part: Meter, name: str) -> None:
        self.part = part
        self._name: Final = name
        self._power, self._current = Rest(), Rest()
        self._heard_at: float | None = None
        self._has_phases = False
        self._rest_w = self._rest_a = 0.0

    def edited(self, part: Meter) -> CircuitControl:
        """Return the control after an edit. Another meter may have other readings, so it begins anew."""
        if part.paths != self.part.paths:
            return CircuitControl(part, self._name)
        self.part = part
        return self

    def room(
        self, now: Situation, max_power: float, cars_w: DrawSpan, cars_a: DrawSpan, rest_w: float | None = None
    ) -> Room:
        """The room for cars and new loads. `rest_w` replaces this circuit's own estimate of all other power."""
        part = self.part
        image = now.image
        if not part.is_metered:
            return Room(self._name, max_power, part.max_current)
        is_root = isinstance(part, Grid)
        power = now.grid if is_root else image.number(part.key("power"), -MAX_POWER_W, MAX_POWER_W)
        worst = self._worst_phase(image, power)
        blind = ""
        if power is None and (is_root or math.isfinite(max_power) or worst is None):
            blind = now.blind if is_root else fault_of(part, "power", image)
        elif worst is None and self._has_phases and math.isfinite(part.max_current):
            blind = f"a phase current of {part.name} is lost"
        if blind:
            is_limited = math.isfinite(min(max_power, part.max_current))
            if is_limited and (self._heard_at is None or now.now - self._heard_at >= SILENT_S):
                return Room(self._name, power=0, current=0, blind=blind)
        else:
            age_s = reading_age_s(image, part.key("power"), MAX_METER_PERIOD_S)
            self._heard_at = now.now - min(age_s, MAX_PERIOD_S)
            window_s = age_s + part.lag + now.slack_s
            if rest_w is None:
                rest_w = 0.0 if power is None else self._power.update(power, cars_w, now.now, window_s)
            # A meter without phases does not show how the load is spread, so all of it may be on one.
            rest_a = rest_w / part.voltage if worst is None else self._current.update(worst, cars_a, now.now, window_s)
            self._rest_w, self._rest_a = rest_w, max(rest_a, 0)
        return Room(self._name, max_power - self._rest_w, part.max_current - self._rest_a, blind)

    def _worst_phase(self, image: Image, total: float | None) -> float | None:
        """The highest current towards the house. Most meters give currents without a sign."""
        part = self.part
        currents = []
        for phase in PHASES:
            power = image.number(part.key(f"power.{phase}"), -MAX_POWER_W, MAX_POWER_W)
            current = image.number(part.key(f"current.{phase}"), -MAX_CURRENT_A, MAX_CURRENT_A)
            if current is not None:
                currents.append(current if power is None else math.copysign(current, power))
            elif power is not None:
                currents.append(power / part.voltage)
            elif part.key(f"power.{phase}") in image or part.key(f"current.{phase}") in image:
                self._has_phases = True
                return None
        if not currents:
            return None
        self._has_phases = True
        if total is not None and -total >= ALL_EXPORTED * part.voltage * sum(map(abs, currents)):
            return 0.0
        return max(currents)
