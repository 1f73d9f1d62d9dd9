"""Validates the process image and turns it into the controller's inputs. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from statistics import fmean
from typing import Any, Final

from kvagents.energy.heat import MODES
from kvagents.energy.heat.config import Plant
from kvagents.energy.plan import SUN_FOR_HEAT, EnergyPlan
from kvagents.energy.times import HOUR_S, timestamp
from kvagents.energy.words import mode_of
from kvagents.framework.control import Image, finite

Readings = Mapping[str, float | None]
"""The readings of one part. None means unknown; a sensor that is not fitted has no key."""
Setpoints = dict[str, float]

AIR_MAX_AGE_S: Final = 3 * HOUR_S
SWITCHES: Final = ("on", "pump", "ice")
_RANGES: Final = {"flow": (-1, 1000), "power": (-100, 1e7), "room": (-30, 50), "outside": (-60, 60)}
_UNITS: Final = {"flow": "m³/h", "power": "W"}
_WATER_RANGE: Final = (-30, 150)


@dataclass(slots=True)
class Inputs:
    """The inputs of one cycle.

    `forecast` is the mean of the next 12 h. `planned` is when the plan wants heat: ``now``, ``later`` or None.
    While the site `has_spare_sun`, it is ``now``, with or without a plan.
    """

    parts: Mapping[str, Readings]
    outside: float | None = None
    forecast: float | None = None
    planned: str | None = None
    mode: str = "auto"
    test: str | None = None
    has_spare_sun: bool = False
    on_trial: frozenset[str] = frozenset()
    """The parts whose commands a trial holds back. What they do is the old controller's doing, and teaches nothing."""
    has_stand_ins: bool = False
    """True if the readings come from stand-ins, which do not react to setpoints."""


def plausible(signal: str, value: object) -> float | None:
    """The reading, or None if it is outside the plausible range for its signal."""
    if signal in SWITCHES and isinstance(value, bool):
        return value
    number = finite(value)
    low, high = (0, 100) if signal in SWITCHES else _RANGES.get(signal, _WATER_RANGE)
    return number if number is not None and low <= number <= high else None


class Wiring:
    """Names the inputs of a plant, and remembers which sensors are fitted: one that vanishes has failed."""

    def __init__(self, plant: Plant) -> None:
        self._plant: Final = plant
        self.paths: Final = dict(plant.reads)
        if "plan" in plant.reads:
            self.paths["site"] = plant.reads["plan"].parent / "why"
        self.max_ages: Final[dict[str, float]] = {"outside": AIR_MAX_AGE_S}
        self.units: Final[dict[str, str | None]] = {"outside": "°C"}
        self.fitted: Final[set[str]] = set()
        self._sensors: Final[dict[str, tuple[str, str]]] = {}
        for part in plant.parts:
            for signal, path in part.reads.items():
                key = f"{part.name}.{signal}"
                self.paths[key] = path
                if signal != "turn":
                    self._sensors[key] = part.name, signal
                    self.units[key] = None if signal in SWITCHES else _UNITS.get(signal, "°C")
                if signal not in SWITCHES:
                    self.max_ages[key] = max(part.max_age_s, AIR_MAX_AGE_S if signal == "room" else 0)
            self.expect(f"{part.name}.{signal}" for signal in part.expected)

    def expect(self, keys: Iterable[object]) -> None:
        """Count these sensors as fitted."""
        self.fitted.update(key for key in keys if isinstance(key, str) and key in self._sensors)

    def read(self, image: Image, wall: float) -> Inputs:
        """The inputs at the time `wall`."""
        self.expect(key for key in self._sensors if key in image)
        parts: dict[str, dict[str, float | None]] = {part.name: {} for part in self._plant.parts}
        for key, (name, signal) in self._sensors.items():
            if key in self.fitted:
                parts[name][signal] = plausible(signal, image.value(key))
        mode = mode_of(image.value("mode"))
        test = image.value("test")
        site = image.value("site")
        has_spare_sun = isinstance(site, dict) and site.get(SUN_FOR_HEAT) is True
        return Inputs(
            parts,
            plausible("outside", image.value("outside")),
            _forecast(image.value("forecast"), wall),
            "now" if has_spare_sun else _planned(EnergyPlan.from_value(image.value("plan")), wall),
            mode if mode in MODES else "auto",
            test if isinstance(test, str) else None,
            has_spare_sun,
        )


def _forecast(value: Any, wall: float) -> float | None:
    if not isinstance(value, dict):
        return plausible("outside", value)
    start, step = timestamp(value.get("start")), finite(value.get("step"))
    values = value.get("values")
    if start is None or step is None or step < 1 or not isinstance(values, list):
        return None
    places = (int((wall + hour * HOUR_S - start) // step) for hour in range(12))
    ahead = (plausible("outside", values[place]) for place in places if 0 <= place < len(values))
    known = [one for one in ahead if one is not None]
    return fmean(known) if known else None


def _planned(plan: EnergyPlan | None, wall: float) -> str | None:
    if plan is None or (slot := plan.slot_at(wall)) is None:
        return None
    if slot.heat > 0:
        return "now"
    return "later" if any(one.heat > 0 and one.start > wall for one in plan.slots) else None
