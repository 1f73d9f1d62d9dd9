"""HomeKit's services, and the conversions between their characteristics and points. Pure."""

from __future__ import annotations

import colorsys
from bisect import bisect_left
from collections.abc import Callable, Iterator, Mapping
from math import ceil, floor
from typing import Any, Final, NamedTuple

from kvagents.framework.toolbox.checks import CHANNELS
from kvagents.homekit.thermostat import AUTO, COOL, HEAT, HIGH, LOW, MODE, MODE_NAMES, OFF, TARGET, Thermostat
from kvagents.homekit.travel import Motion
from kvnode.core.path import Path
from kvnode.model.device_model.thermostats import COOLING, HEATING, SETPOINT, has_range, modes_of, setpoints_in
from kvnode.model.points import Point
from kvnode.model.units import conversion

Convert = Callable[[Any], Any]
Parts = Mapping[str, Point]

PRESS: Final = "ProgrammableSwitchEvent"
TRAVEL_TARGETS: Final = ("TargetPosition", "TargetDoorState")
_ARMED: Final = {"armed_home": 0, "armed_away": 1, "armed_night": 2, "disarmed": 3}
_ACTIONS: Final = {"heating": HEAT, "preheating": HEAT, "defrosting": HEAT, "cooling": COOL, "drying": COOL}
_UNLOCKED: Final = 0
_UNKNOWN_LOCK: Final = 3
_POSITION_STATES: Final = {-1: 0, 1: 1, 0: 2}
_MOVING_DOORS: Final = {1: 2, -1: 3}
"""Both map the direction of a :class:`Motion` to HomeKit's number for it."""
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


class Readings(NamedTuple):
    """The values of a service's points that can be trusted, and the motion of a cover."""

    values: Mapping[Path, Any]
    motion: Motion = Motion()

    def of(self, point: Point | None) -> Any:
        """Return the value of a point in the usual unit of its kind, or None. Raises ValueError or TypeError."""
        return None if point is None else _in_usual_unit(point, self.values.get(point.path))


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
    derive: Callable[[Readings], Any] | None = None
    """Takes the place of `read` and `rest` for a characteristic that depends on several points."""
    unknown: Any = None
    """The value to show while the point has no reading, if HomeKit has one for that."""
    by_mode: Mapping[int, Trait] | None = None
    """For the target temperature of a thermostat with a range, the setpoint of each mode that has a single one."""

    def in_mode(self, shown: Mapping[str, Any]) -> Trait | None:
        """Return the trait that takes a write, given all characteristics. Return None if the mode leaves that open."""
        return self if self.by_mode is None else self.by_mode.get(shown[MODE])

    def shown(self, readings: Readings) -> Any:
        """Return the value to show. Raises ValueError or TypeError if a point has one of the wrong type."""
        if self.derive is not None:
            return self.derive(readings)
        return self.rest if self.point is None else self.read(readings.of(self.point))


class Service(NamedTuple):
    """A service, by its name in HAP-python. `main` is the point that stands for it."""

    name: str
    main: Point
    traits: list[Trait]
    inputs: tuple[Point | None, ...] = ()
    """Further points that its traits are derived from."""
    travel: tuple[Point | None, Point | None] | None = None
    """For a cover, the points with its position and its movement."""
    thermostat: Thermostat | None = None

    @property
    def points(self) -> tuple[Point, ...]:
        """All points that it reads or commands."""
        of_traits = (point for trait in self.traits for point in (trait.point, trait.target))
        used = (self.main, *of_traits, *self.inputs, *(self.travel or ()))
        return tuple({point.path: point for point in used if point is not None}.values())


def _in_usual_unit(point: Point, value: Any) -> Any:
    convert = conversion(point.unit, point.kind.unit if point.kind else None)
    return value if convert is None or value is None else convert(value)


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


def _drive(parts: Parts) -> tuple[Point, Convert]:
    """Return the point that moves a cover, and the conversion from a position to its command."""
    position = parts.get("position")
    if position and (position.command or "move" not in parts):
        return position, round
    return parts["move"], lambda percent: percent < 50


def cover(parts: Parts) -> Service:
    """A blind. One that reports no position rests half open, so that it can be sent both ways."""
    position = parts.get("position")
    target, write = _drive(parts)
    traits = [
        Trait("CurrentPosition", position, rest=50),
        Trait("TargetPosition", position, target=target, write=write, derive=lambda now: now.motion.target),
        Trait("PositionState", derive=lambda now: _POSITION_STATES[now.motion.direction]),
    ]
    if tilt := parts.get("tilt"):
        slats = Trait("CurrentHorizontalTiltAngle", tilt, lambda percent: percent * 1.8 - 90)
        traits += [slats, _setting("TargetHorizontalTiltAngle", tilt, slats.read, lambda to: round((to + 90) / 1.8))]
    return Service("WindowCovering", position or target, traits, travel=(position, parts.get("movement")))


def gate(parts: Parts) -> Service:
    """A garage door or a gate. It is open unless it is fully closed, and "stopped" if it reports no position."""
    position = parts.get("position") or parts.get("contact")
    target, write = _drive(parts)

    def state(now: Readings) -> int:
        at_rest = 4 if position is None else int(now.motion.position <= 0)
        return _MOVING_DOORS.get(now.motion.direction, at_rest)

    def is_to_close(now: Readings) -> bool:
        return now.motion.target <= 0 or (position is None and now.motion.target == now.motion.position)

    wish = Trait("TargetDoorState", position, target=target, write=lambda shut: write(0 if shut else 100))
    traits = [Trait("CurrentDoorState", position, derive=state), wish._replace(derive=is_to_close)]
    return Service("GarageDoorOpener", parts.get("position", target), traits, travel=(position, parts.get("movement")))


def travel_target(written: Mapping[str, Any]) -> float | None:
    """Return the position that a phone has asked a cover to take, if it has."""
    if "TargetDoorState" in written:
        return 0 if written["TargetDoorState"] else 100
    return written.get("TargetPosition")


def climate(parts: Parts) -> Service:
    """A thermostat. Without modes it is set to heat, and without a thermometer it shows its setpoint."""
    setpoint = parts.get(SETPOINT) or parts[HEATING]
    mode = parts.get("mode")
    if mode is not None and (modes_of(mode) or mode.kind_name == "climate"):
        options = modes_of(mode)
    else:
        mode = None
        options = ("auto",) if has_range(parts) else ("heat",)
    limits = _limits(parts[HEATING], parts[COOLING]) if has_range(parts) else None
    thermostat = Thermostat(
        options,
        can_set_mode=mode is not None and mode.command is not None,
        has_setpoint=SETPOINT in parts,
        range_limits=None if limits is None else (limits["minValue"], limits["maxValue"]),
    )
    modes = thermostat.modes
    valid = {"ValidValues": {name: number for number, name in modes.items()}}
    wish = Trait(MODE, mode, thermostat.number_of, mode, modes.get, rest=min(modes), properties=valid)
    traits = [
        Trait("CurrentHeatingCoolingState", mode, derive=lambda now: _activity(parts, wish, options, now)),
        wish,
        Trait("CurrentTemperature", parts.get("temperature", setpoint)),
    ]
    if has_range(parts):
        traits += _range(parts, wish)
    else:
        traits.append(_setpoint(TARGET, setpoint))
    if "humidity" in parts:
        traits.append(Trait("CurrentRelativeHumidity", parts["humidity"]))
    return Service("Thermostat", setpoint, traits, inputs=(parts.get("action"),), thermostat=thermostat)


def _setpoint(name: str, point: Point) -> Trait:
    return _setting(name, point, float, conversion("°C", point.unit) or float, **_limits(point, point))


def _limits(lowest: Point, highest: Point) -> dict[str, float]:
    low = _in_usual_unit(lowest, lowest.min)
    high = _in_usual_unit(highest, highest.max)
    return {"minValue": 5 if low is None else round(low, 1), "maxValue": 35 if high is None else round(high, 1)}


def _range(parts: Parts, mode: Trait) -> Iterator[Trait]:
    """Yield the two thresholds, which the Home app shows in the mode auto, and the target for the other modes."""
    yield _setpoint(LOW, parts[HEATING])
    yield _setpoint(HIGH, parts[COOLING])
    by_mode = {}
    for number, name in enumerate(MODE_NAMES):
        meant = setpoints_in(name, parts)
        if len(meant) == 1:
            by_mode[number] = _setpoint(TARGET, parts[meant[0]])
    yield Trait(
        TARGET,
        mode.point or parts[HEATING],
        properties=_limits(parts[HEATING], parts[COOLING]),
        derive=lambda now: _setpoints(parts, mode, now)[0],
        by_mode=by_mode,
    )


def _setpoints(parts: Parts, mode: Trait, now: Readings) -> list[Any]:
    """Return the values of the setpoints that count now, the lower one first."""
    return [now.of(parts[name]) for name in setpoints_in(MODE_NAMES[mode.shown(now)], parts)]


def _activity(parts: Parts, mode: Trait, options: tuple[str, ...], now: Readings) -> int:
    """Return whether a thermostat heats or cools. If it does not say, its temperature and setpoints decide."""
    if (action := now.of(parts.get("action"))) is not None:
        return _ACTIONS.get(action, OFF)
    if now.of(mode.point) == "fan_only":
        return OFF
    chosen: int = mode.shown(now)
    temperature = now.of(parts.get("temperature"))
    setpoints = _setpoints(parts, mode, now)
    if temperature is None or None in setpoints:
        return OFF if chosen == AUTO else chosen
    does_both = has_range(parts) or "heat_cool" in options
    can_cool = does_both or "cool" in options
    can_heat = does_both or "heat" in options or not can_cool
    may_heat = chosen == HEAT or (chosen == AUTO and can_heat)
    may_cool = chosen == COOL or (chosen == AUTO and can_cool)
    if may_heat and temperature < setpoints[0]:
        return HEAT
    if may_cool and temperature > setpoints[-1]:
        return COOL
    return OFF


def switch(point: Point, scene: Any = None) -> Service:
    """A switch. For a `scene` it commands that value and springs back, since a bridge cannot offer scenes."""
    if scene is None:
        return Service("Switch", point, [_setting("On", point, _truth, bool)])
    return Service("Switch", point, [Trait("On", target=point, write=lambda on: scene if on else None, rest=False)])


def lock(point: Point, contact: Point | None = None) -> Service:
    """A lock, or a door opener, which unlocks while it is on or when it is pressed.

    An opener cannot tell whether its door is shut, but the door's `contact` can. A button alone has no state to show.
    """
    if point.is_event:
        wish = Trait("LockTargetState", target=point, write=lambda locks: None if locks else True, rest=1)
    elif point.kind_name == "lock":
        wish = _setting("LockTargetState", point, _truth, bool)._replace(unknown=1)
    else:
        wish = _setting("LockTargetState", point, lambda is_on: not _truth(is_on), lambda locks: not locks)
    state = Trait("LockCurrentState", wish.point, wish.read, rest=_UNKNOWN_LOCK, unknown=_UNKNOWN_LOCK)
    if contact is None or point.kind_name == "lock":
        return Service("LockMechanism", point, [state, wish])

    def is_shut(now: Readings) -> Any:
        return _UNLOCKED if _truth(now.of(contact)) else wish.shown(now)

    state = state._replace(point=contact, derive=is_shut)
    return Service("LockMechanism", point, [state, wish])


def opener(point: Point, opens_on: Any, *, springs_back: bool) -> Service:
    """A scene or a switch that makes a rule open an entrance. It is shown as a lock, for which Apple asks first."""
    if springs_back:
        wish = Trait("LockTargetState", target=point, write=lambda locks: None if locks else opens_on, rest=1)
    else:
        wish = _setting("LockTargetState", point, lambda now: _truth(now) != opens_on, lambda locks: locks != opens_on)
    state = Trait("LockCurrentState", wish.point, wish.read, rest=_UNKNOWN_LOCK, unknown=_UNKNOWN_LOCK)
    return Service("LockMechanism", point, [state, wish])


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
    traits = service.traits
    if service.thermostat is not None:  # its mode first, and then its setpoints in the given order
        order = [MODE, *wanted]
        traits = sorted((trait for trait in traits if trait.name in order), key=lambda trait: order.index(trait.name))
    for listed in traits:
        trait = listed.in_mode(shown) or listed
        if trait.target is None or trait.target.command is None or trait.name not in wanted:
            continue
        if trait.name in ("Hue", "Saturation"):
            shares = colorsys.hsv_to_rgb(shown["Hue"] / 360, shown["Saturation"] / 100, 1)
            found[trait.target.path] = {name: round(255 * share) for name, share in zip(CHANNELS, shares, strict=True)}
        elif trait.name != "ColorTemperature" or wanted.keys().isdisjoint(("Hue", "Saturation")):
            found[trait.target.path] = trait.write(wanted[trait.name])
    return {path: value for path, value in found.items() if value is not None}
