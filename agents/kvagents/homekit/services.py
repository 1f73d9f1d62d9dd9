"""HomeKit's services, and the conversions between their characteristics and points. Pure."""

from __future__ import annotations

import colorsys
from bisect import bisect_left
from collections.abc import Callable, Iterator, Mapping
from math import ceil, floor
from typing import Any, Final, NamedTuple

from kvagents.framework.toolbox.checks import CHANNELS
from kvnode.core.path import Path
from kvnode.data.points import Point
from kvnode.data.units import conversion

Convert = Callable[[Any], Any]
Parts = Mapping[str, Point]

PRESS: Final = "ProgrammableSwitchEvent"
_ARMED: Final = {"armed_home": 0, "armed_away": 1, "armed_night": 2, "disarmed": 3}
_MODES: Final = {"off": 0, "heat": 1, "cool": 2, "auto": 3, "heat_cool": 3}
_MIRED: Final = 1_000_000
_DUST_GRADES: Final = (9, 35, 55, 125)
_truth: Final = (False, True).index  # 0 or 1, and a ValueError for anything else
SENSORS: Final[Mapping[str, tuple[str, Mapping[str, Convert]]]] = {
    "temperature": ("TemperatureSensor", {"CurrentTemperature": float}),
    "humidity": ("HumiditySensor", {"CurrentRelativeHumidity": float}),
    "illuminance": ("LightSensor", {"CurrentAmbientLightLevel": float}),
    "co2": ("CarbonDioxideSensor", {"CarbonDioxideDetected": lambda ppm: ppm > 1400, "CarbonDioxideLevel": float}),
    "dust": ("AirQualitySensor", {"AirQuality": lambda pm: 1 + bisect_left(_DUST_GRADES, pm), "PM2.5Density": float}),
    "open": ("ContactSensor", {"ContactSensorState": _truth}),
    "motion": ("MotionSensor", {"MotionDetected": _truth}),
    "presence": ("OccupancySensor", {"OccupancyDetected": _truth}),
    "leak": ("LeakSensor", {"LeakDetected": _truth}),
    "smoke": ("SmokeSensor", {"SmokeDetected": _truth}),
}


class Trait(NamedTuple):
    """A characteristic. It shows `read` of the value at `point`, and commands `write` of a phone's value at `target`.

    Without a point it rests at `rest`. A conversion returns None to leave things as they are.
    """

    name: str
    point: Point | None = None
    read: Convert = float
    target: Point | None = None
    write: Convert = float
    rest: Any = None
    properties: Mapping[str, Any] | None = None

    def shown(self, value: Any) -> Any:
        """Convert a value of the point. Raises ValueError or TypeError for one of the wrong type."""
        return self.rest if self.point is None else self.read(_in_usual_unit(self.point, value))


class Service(NamedTuple):
    """A service, by its name in HAP-python. `main` is the point that stands for it."""

    name: str
    main: Point
    traits: list[Trait]


def _in_usual_unit(point: Point, value: Any) -> Any:
    convert = conversion(point.unit, point.kind.unit if point.kind else None)
    return value if convert is None else convert(value)


def _setting(name: str, point: Point, read: Convert, write: Convert, **properties: Any) -> Trait:
    return Trait(name, point, read, point, write, properties=properties)


def _dimmed(power: str, level: str, switch: Point | None, dimmer: Point | None) -> Iterator[Trait]:
    if switch is not None:
        yield _setting(power, switch, _truth, bool)
    elif dimmer is not None:
        yield _setting(power, dimmer, lambda value: value > 0, lambda is_on: 100 if is_on else 0)
    if dimmer is not None:  # at a level of 0, the Home app would switch on with 100 % instead of the last level
        yield _setting(level, dimmer, lambda value: max(value, 1) if value > 0 else None, round)


def _hsv(colour: Any) -> tuple[float, float, float]:
    return colorsys.rgb_to_hsv(*(map(colour.get, CHANNELS) if isinstance(colour, dict) else colour))


def light(parts: Parts) -> Service:
    """A lamp, with brightness, colour temperature and colour where it has them. White keeps the last hue."""
    traits = list(_dimmed("On", "Brightness", parts.get("switch"), parts.get("brightness")))
    if white := parts.get("colour_temp"):
        limits = {"minValue": ceil(_MIRED / (white.max or 6500)), "maxValue": floor(_MIRED / (white.min or 2000))}
        traits.append(_setting("ColorTemperature", white, _reciprocal, _reciprocal, **limits))
    if colour := parts.get("colour"):
        traits.append(_setting("Hue", colour, lambda rgb: 360 * _hsv(rgb)[0] if _hsv(rgb)[1] else None, float))
        traits.append(_setting("Saturation", colour, lambda rgb: 100 * _hsv(rgb)[1], float))
    return Service("Lightbulb", parts.get("switch") or parts["brightness"], traits)


def _reciprocal(kelvin_or_mired: float) -> int:
    return round(_MIRED / max(kelvin_or_mired, 1))


def fan(parts: Parts) -> Service:
    """A fan, with its speed if it has one."""
    traits = _dimmed("Active", "RotationSpeed", parts.get("switch"), parts.get("speed"))
    return Service("Fanv2", parts.get("switch") or parts["speed"], list(traits))


def cover(parts: Parts, *, is_gate: bool = False) -> Service:
    """A blind or a gate. One that reports no position rests half open or stopped, so that it can be sent both ways."""
    position = parts.get("position")
    target = position if position and (position.command or "move" not in parts) else parts["move"]
    write: Convert = round if target is position else lambda percent: percent < 50
    if is_gate:
        state = Trait("CurrentDoorState", position, lambda percent: percent <= 0, rest=4)
        wish = Trait("TargetDoorState", position, state.read, target, lambda shut: write(0 if shut else 100), rest=1)
        return Service("GarageDoorOpener", position or target, [state, wish])
    wish = Trait("TargetPosition", position, float, target, write, rest=50)
    traits = [Trait("CurrentPosition", position, rest=50), wish, Trait("PositionState", rest=2)]
    if tilt := parts.get("tilt"):
        slats = Trait("CurrentHorizontalTiltAngle", tilt, lambda percent: percent * 1.8 - 90)
        traits += [slats, _setting("TargetHorizontalTiltAngle", tilt, slats.read, lambda to: round((to + 90) / 1.8))]
    return Service("WindowCovering", position or target, traits)


def climate(parts: Parts) -> Service:
    """A thermostat. Without modes it always heats, and without a thermometer it shows its setpoint."""
    setpoint = parts["setpoint"]
    modes = {_MODES[name]: name for name in parts.get("mode", setpoint).options if name in _MODES}
    mode = parts["mode"] if modes else None
    valid = {"ValidValues": {name: number for number, name in (modes or {1: "heat"}).items()}}
    limits = {"minValue": _in_usual_unit(setpoint, setpoint.min), "maxValue": _in_usual_unit(setpoint, setpoint.max)}
    limits = {"minValue": 5, "maxValue": 35} | {key: round(one, 1) for key, one in limits.items() if one is not None}
    traits = [
        Trait("CurrentHeatingCoolingState", mode, lambda name: {"heat": 1, "cool": 2}.get(name, 0), rest=1),
        Trait("TargetHeatingCoolingState", mode, _MODES.get, mode, modes.get, rest=1, properties=valid),
        Trait("CurrentTemperature", parts.get("temperature", setpoint)),
        _setting("TargetTemperature", setpoint, float, conversion("°C", setpoint.unit) or float, **limits),
    ]
    if "humidity" in parts:
        traits.append(Trait("CurrentRelativeHumidity", parts["humidity"]))
    return Service("Thermostat", setpoint, traits)


def switch(point: Point, scene: Any = None) -> Service:
    """A switch. For a `scene` it commands that value and springs back, since a bridge cannot offer scenes."""
    if scene is None:
        return Service("Switch", point, [_setting("On", point, _truth, bool)])
    return Service("Switch", point, [Trait("On", target=point, write=lambda on: scene if on else None, rest=False)])


def lock(point: Point) -> Service:
    """A lock, or a door opener, which unlocks while it is on or when it is pressed."""
    if point.is_event:
        wish = Trait("LockTargetState", target=point, write=lambda locks: None if locks else True, rest=1)
    elif point.kind_name == "lock":
        wish = _setting("LockTargetState", point, _truth, bool)
    else:
        wish = _setting("LockTargetState", point, lambda is_on: not _truth(is_on), lambda locks: not locks)
    return Service("LockMechanism", point, [Trait("LockCurrentState", wish.point, wish.read, rest=1), wish])


def alarm(point: Point) -> Service:
    """An alarm system: a choice with Home Assistant's names for its states."""
    modes = {name: number for name, number in _ARMED.items() if name in point.options}
    names = {number: name for name, number in modes.items()}
    wish = _setting("SecuritySystemTargetState", point, modes.get, names.get, ValidValues=modes)
    state = Trait("SecuritySystemCurrentState", point, {**_ARMED, "triggered": 4}.get)
    return Service("SecuritySystem", point, [state, wish])


def commands(service: Service, written: Mapping[str, Any], shown: Mapping[str, Any]) -> dict[Path, Any]:
    """Return the commands for the characteristics that a phone has `written` together. `shown` has all of them."""
    wanted = dict(written)
    power, level = ("Active", "RotationSpeed") if service.name == "Fanv2" else ("On", "Brightness")
    if 0 in (wanted.get(power), wanted.get(level)):  # any other part would switch it on again
        wanted = {power: False}
    elif level in wanted and service.main.source is not None:  # a device switches on by its level, without a flash
        wanted.pop(power, None)
    found: dict[Path, Any] = {}
    for trait in service.traits:
        if trait.target is None or trait.name not in wanted:
            continue
        if trait.target.command is None:
            raise ValueError(f"{trait.target.path} takes no commands")
        if trait.name in ("Hue", "Saturation"):
            shares = colorsys.hsv_to_rgb(shown["Hue"] / 360, shown["Saturation"] / 100, 1)
            found[trait.target.path] = {name: round(255 * share) for name, share in zip(CHANNELS, shares, strict=True)}
        elif trait.name != "ColorTemperature" or wanted.keys().isdisjoint(("Hue", "Saturation")):
            found[trait.target.path] = trait.write(wanted[trait.name])
    return {path: value for path, value in found.items() if value is not None}
