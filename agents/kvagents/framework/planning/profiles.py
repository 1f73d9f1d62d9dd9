"""The profile of each type of device: which parts belong together, what implies what, and how long it takes. Pure."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, Final

from kvagents.framework.errors import Failed, shown
from kvagents.framework.planning.deadband import is_number
from kvagents.framework.planning.fade import FADE, Fade
from kvagents.framework.planning.spellings import as_colour, spelled_like
from kvnode.core.path import Path
from kvnode.model.device_model.entrances import opens
from kvnode.model.device_model.functions import coupled_type
from kvnode.model.device_model.model import Device
from kvnode.model.device_model.roles import PartRole
from kvnode.model.outcomes import Outcome, Result
from kvnode.model.sources import PartOf

if TYPE_CHECKING:
    from kvagents.framework.planning.rounding import Rounding

MAIN: Final = ""
"""The name of the part that stands for the whole device, such as a lamp's switch or a blind's position."""
STOP: Final = "stop"
TILT: Final = "tilt"
TRAVEL_S: Final = 120.0
"""The time in which a blind or a motorised valve gets from one end to the other."""
USUAL_TRAVEL_S: Final = 60.0
"""The same as an estimate, for a motor that does not say where it is."""
TIMEOUT_S: Final = {"lock": 12.0, "cover": TRAVEL_S, "setpoint": 30.0, "climate": 30.0}
"""The time that a kind of value may take. For all others, the bus is the slower part."""
ASLEEP_S: Final = 3600.0
"""The time for which a device such as a radiator valve may sleep. Its silence is not a failure until then."""
MAY_OPEN: Final = ("cover", "switch", None)
"""The kinds of outputs that may move a door. A lock has a profile of its own."""

_PRESSED: Final = ("button", "move")
_DIMMERS: Final = ("brightness", "speed")
_TOLERANCES: Final = {"brightness": 1, "speed": 1, "percent": 1, "cover": 2, "colour": 5}
_NEAR_FOR_DOORS: Final = 5
_NEAR_FOR_BLINDS: Final = 10
"""A motor that stops this many percent from its target has arrived as well as it can."""
_COARSEST_STEP: Final = 1.0
"""No thermostat rounds to more than whole degrees."""
_ONE_MIRED: Final = 0.01
"""The largest step between two colour temperatures, as a fraction."""


def place_of(point: Path, kind: str | None, device: PartOf | None) -> tuple[Path, str]:
    """Return the device that shares its holds and choices with a point, and the name of the point in it."""
    type = coupled_type(point, kind, device)
    if type is None:
        return (point.parent, TILT) if (point[-1], kind) == (TILT, "percent") else (point, MAIN)
    return point.parent, MAIN if point[-1] == type.main else str(point[-1])


def opens_a_way(device: Device | None, point: Path) -> bool:
    """Return True if a point of a device moves a door or a gate, or is the relay of one."""
    if device is None:
        return False
    part = next(part for part in device.parts if part.path == point)
    kind = part.point.kind_name
    if kind not in MAY_OPEN or part.role is not PartRole.CONTROL:
        return False
    return device.is_entrance or device.wiring is not None or (kind == "cover" and device.type.name == "door")


@dataclass(frozen=True, slots=True)
class Profile:
    """The profile of the part `name`.

    An outcome waits `answer_s` for a report, and the value is sent again after `timeout_s`. Without a timeout,
    reports do not confirm commands. If it `sends_once`, a command that has gone out is not sent again. A part
    that `opens_a_way` moves a door or a gate, or is the relay of one. One that `is_opener` can let someone in.
    """

    name: str = MAIN
    kind: str | None = None
    answer_s: float = 0.0
    timeout_s: float = 0.0
    sleeps: bool = False
    sends_once: bool = False
    opens_a_way: bool = False
    unit: str | None = None
    is_opener: bool = False
    rounding: Rounding | None = field(default=None, compare=False)

    @property
    def is_temperature(self) -> bool:
        """True if its kind or its unit is that of a temperature."""
        return self.kind in ("setpoint", "temperature") or self.unit in ("°C", "°F")

    @property
    def has_motor(self) -> bool:
        """True if the part passes through other values on its way, as a blind does."""
        return self.kind == "cover" or self.name == TILT or (self.kind == "percent" and self.timeout_s >= TRAVEL_S)

    @property
    def is_door(self) -> bool:
        """True for the position of a garage door or a gate."""
        return self.opens_a_way and self.kind == "cover"

    def moves_once(self, value: Any) -> bool:
        """Return True if a second attempt at this value could move a door unattended. Releasing a relay cannot."""
        return self.opens_a_way and (self.kind == "cover" or bool(value))

    def needs_cause(self, value: Any) -> bool:
        """Return True if this value moves a door or unlocks one. It follows a command or an edge at once, or never."""
        if self.kind in _PRESSED:
            return self.lets_in(value)
        return self.moves_once(value) or (self.kind == "lock" and value is not True)

    @property
    def has_door(self) -> bool:
        """True if some value :meth:`needs_cause`."""
        return self.is_opener if self.kind in _PRESSED else self.opens_a_way or self.kind == "lock"

    def lets_in(self, value: Any) -> bool:
        """Return True if this value may unlock, open or disarm an entrance."""
        if self.kind in (None, "button") and not value:
            return False  # it releases a relay or a button
        return self.is_opener and opens(self.kind, value)

    def is_near(self, wanted: float, found: float) -> bool:
        """Return True if a motor that stops at `found` has not been stopped."""
        return abs(wanted - found) <= (_NEAR_FOR_DOORS if self.opens_a_way else _NEAR_FOR_BLINDS)

    @property
    def asleep_s(self) -> float:
        """The time for which silence is not a failure."""
        return ASLEEP_S if self.timeout_s and (self.sleeps or self.kind in ("setpoint", "climate")) else 0.0

    @property
    def surely_switches(self) -> bool:
        """True if :meth:`power` holds on every bus. A KNX lamp takes a colour and stays off."""
        return self.name in (*_DIMMERS, FADE)

    def power(self, value: Any) -> bool | None:
        """Return True if this value switches the device on, False if off, and None if neither."""
        if self.name == MAIN:
            return value if isinstance(value, bool) else None
        if self.name in _DIMMERS:
            return value > 0 if is_number(value) else None
        if (fade := self._fade(value)) is not None:
            return fade.is_on
        return True if self.name in ("colour_temp", "colour", "effect") else None

    def duration_s(self, value: Any) -> float:
        """Return for how long this value goes on changing the other parts."""
        if (fade := self._fade(value)) is not None:
            return fade.seconds
        return TRAVEL_S if self.kind in ("cover", "move") else 0.0

    def _fade(self, value: Any) -> Fade | None:
        with suppress(Failed):
            return Fade.from_value(value) if self.name == FADE else None
        return None

    def written(self, value: Any) -> Any:
        """Return what the bus carries of a value."""
        return value if self.rounding is None else self.rounding.of(value)

    def is_close(self, wanted: Any, found: Any) -> bool:
        """Return True if `found` is `wanted` as the bus and the device round and spell it."""
        if self._is_alike(wanted, found):
            return True
        return self.rounding is not None and self._is_alike(self.rounding.of(wanted), found)

    def with_rounding(self, wanted: Any, result: Result) -> Result:
        """Add the number that was written to the result of a command, if the bus could not carry the wanted one."""
        written = self.written(wanted)
        if written is wanted or written == wanted:
            return result
        if result.outcome is Outcome.DONE:
            return Result(Outcome.ADJUSTED, f"{shown(wanted)} was rounded to {shown(written)}", written)
        return Result(Outcome.SENT, took=written) if result == Result(Outcome.SENT) else result

    def _is_alike(self, wanted: Any, found: Any) -> bool:
        if self.name == "colour":
            wanted = as_colour(wanted)
            found = as_colour(found)
        elif type(wanted) is not type(found) and wanted is not None:
            wanted = spelled_like(wanted, found)
        if isinstance(wanted, Mapping) and isinstance(found, Mapping):
            return wanted.keys() == found.keys() and all(self.is_close(wanted[key], found[key]) for key in wanted)
        if not (is_number(wanted) and is_number(found)) or (self.name in _DIMMERS and 0 in (wanted, found)):
            return bool(wanted == found)
        sort = self.kind or self.name
        return bool(abs(wanted - found) <= (wanted * _ONE_MIRED if sort == "colour_temp" else _TOLERANCES.get(sort, 0)))


def difference(wanted: Any, found: Any) -> Result:
    """Return the outcome for a device that was set to `wanted`, and reports something else.

    Another number or colour is the closest that the device can do. Any other difference means that it did not obey.
    """
    outcome = Outcome.ADJUSTED if _is_gradual(spelled_like(wanted, found)) and _is_gradual(found) else Outcome.FAILED
    return Result(outcome, f"was set to {shown(wanted)} but reports {shown(found)}", found)


def is_rounded_or_limited(*, before: float, wanted: float, reported: float) -> bool:
    """Return True if a temperature has stopped on its way to the wanted one, or at the first step beyond it."""
    miss = abs(reported - wanted)
    if miss <= _COARSEST_STEP / 2 or min(before, wanted) <= reported <= max(before, wanted):
        return True
    has_gone_the_right_way = (wanted - before) * (reported - before) > 0
    return has_gone_the_right_way and miss < _COARSEST_STEP


def _is_gradual(value: Any) -> bool:
    return all(map(is_number, value.values())) if isinstance(value, Mapping) else is_number(value)
