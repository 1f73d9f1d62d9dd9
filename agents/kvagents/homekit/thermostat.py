"""HomeKit's four modes, and the meaning of the characteristics that a phone writes to a thermostat. Pure.

Phones write more than a person has asked for. Siri adds the mode auto to a temperature, the app repeats the mode that
it shows, and a scene has a target temperature even for a mode that uses none.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Final

from kvnode.model.device_model.thermostats import STANDARD_MODES, USUAL_MODES, modes_by_standard, standard_mode

MODE: Final = "TargetHeatingCoolingState"
TARGET: Final = "TargetTemperature"
LOW: Final = "HeatingThresholdTemperature"
HIGH: Final = "CoolingThresholdTemperature"
OFF, HEAT, COOL, AUTO = range(4)
MODE_NAMES: Final = ("off", "heat", "cool", "auto")
DEADBAND_K: Final = 2.5
"""The gap that is left when one end of a range pushes the other. Zigbee thermostats demand it by default."""
_NUMBERS: Final = {
    "off": OFF,
    "heat": HEAT,
    "cool": COOL,
    "dry": COOL,
    "fan_only": COOL,
    "heat_cool": AUTO,
    "auto": AUTO,
}
"""Of the modes that share a number, a phone chooses the first that the device has."""
_ENDS: Final = {HEAT: LOW, COOL: HIGH}


@dataclass(frozen=True, slots=True)
class Thermostat:
    """A thermostat that lists its modes in `options`. If it has a range, `range_limits` are the outermost values."""

    options: tuple[str, ...]
    can_set_mode: bool
    has_setpoint: bool
    range_limits: tuple[float, float] | None

    @property
    def modes(self) -> dict[int, str]:
        """The device's mode for each number that phones are offered."""
        own = modes_by_standard(self.options or USUAL_MODES)
        modes: dict[int, str] = {}
        for standard, number in _NUMBERS.items():
            if standard in own:
                modes.setdefault(number, own[standard])
        return modes

    def number_of(self, mode: object) -> int:
        """Return the number that shows a mode of the device."""
        return _NUMBERS[standard_mode(str(mode), self.options)]

    def takes(self, number: float) -> bool:
        """Return True if a phone may write this mode. Siri asks for auto or heat regardless of the offer."""
        if number == HEAT and AUTO in self.modes:
            return True
        return number in (AUTO, *self.modes)

    def changes(self, written: Mapping[str, Any], shown: Mapping[str, Any]) -> dict[str, Any]:
        """Return the characteristics to change. `shown` lacks those without a reading.

        Raises ValueError if the request cannot be carried out as a whole.
        """
        changes = {name: value for name, value in written.items() if name != MODE}
        mode = self._meant_mode(written, shown) if MODE in written else shown.get(MODE)
        if mode != shown.get(MODE):
            if not self.can_set_mode:
                raise ValueError("its mode cannot be set")
            changes[MODE] = mode
        if self.range_limits is None:
            return changes
        asked_ends = changes.keys() & {LOW, HIGH}
        if TARGET in changes and (mode in (AUTO, None) or not self.has_setpoint):
            if mode is not None and mode in _ENDS:
                changes[_ENDS[mode]] = changes[TARGET]
                asked_ends = {_ENDS[mode]}
            elif asked_ends or written.get(MODE) == OFF:
                del changes[TARGET]
            else:
                raise ValueError("the mode does not say which setpoint is meant")
        return _in_order(changes, asked_ends, shown, self.range_limits)

    def _meant_mode(self, written: Mapping[str, Any], shown: Mapping[str, Any]) -> int:
        asked = int(written[MODE])
        if asked in self.modes and not self._is_added_by_siri(written):
            return asked
        present: int = shown.get(MODE, OFF)
        if asked == HEAT:
            return AUTO
        if present != OFF:
            return present
        is_too_warm = TARGET in written and written[TARGET] < shown.get("CurrentTemperature", written[TARGET])
        can_cool = "cool" in self.options
        preferred = (COOL,) if is_too_warm and can_cool else (HEAT, COOL, AUTO)
        for number in preferred:
            if number in self.modes:
                return number
        raise ValueError("it has no mode but off")

    def _is_added_by_siri(self, written: Mapping[str, Any]) -> bool:
        """Return True for auto with a single temperature, unless the device has an auto that keeps to one."""
        if written[MODE] != AUTO or written.keys() & {TARGET, LOW, HIGH} != {TARGET}:
            return False
        has_other_modes = any(mode not in STANDARD_MODES for mode in self.modes.values())  # such as KNX's comfort
        return self.range_limits is not None or has_other_modes or not self.options


def _in_order(
    changes: dict[str, Any], asked_ends: set[str], shown: Mapping[str, Any], limits: tuple[float, float]
) -> dict[str, Any]:
    """Keep heating below cooling, by moving the end that was not asked for. The end that makes room comes first."""
    low = changes.get(LOW, shown.get(LOW))
    high = changes.get(HIGH, shown.get(HIGH))
    if not asked_ends or low is None or high is None:
        return changes
    moved_ends = {end for end in asked_ends if changes[end] != shown.get(end)} or asked_ends
    if low >= high and moved_ends == {LOW}:
        high = min(low + DEADBAND_K, limits[1])
        changes = changes | {HIGH: high}
    elif low >= high and moved_ends == {HIGH}:
        low = max(high - DEADBAND_K, limits[0])
        changes = changes | {LOW: low}
    if low >= high:
        raise ValueError("heating must stay below cooling")
    first = HIGH if high > shown.get(HIGH, high) else LOW
    return {name: changes[name] for name in sorted(changes, key=lambda name: name != first)}
