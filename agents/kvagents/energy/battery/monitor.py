"""From cell readings to power limits, state of charge, alarms and the relay. Pure. Current is positive on discharge."""

from __future__ import annotations

import math
from collections.abc import Iterator, Sequence
from typing import Any, Final, NamedTuple

from kvagents.energy.battery.config import Pack
from kvagents.energy.times import DAY_S, HOUR_S, moment, timestamp
from kvagents.energy.tracking import Comparison, Tracker
from kvagents.framework.control import Image, clamp, finite

OPEN_AFTER_S: Final = 1.0
"""The delay between requesting zero current and opening the relay, to spare its contacts."""
CLEAR_AFTER_S: Final = 60.0
MAX_TRIPS: Final = 5
"""After this many alarms the relay stays open until it is unlocked. A day without an alarm restarts the count."""
OVERCURRENT: Final = 1.25
TEMPERATURE_MARGIN: Final = 5.0
TAIL_C: Final = 0.03
"""The current, per Ah of capacity, below which a pack at the top of its curve is full."""
KNEE_C: Final = 0.2
"""Above this current a low voltage is sag, not an empty cell."""
KNEE_SOC: Final = 5.0
UNKNOWN_ERROR: Final = 50.0
FULL_CHARGE_ERROR: Final = 5.0
LIMIT_TOLERANCE: Final = 1.1
"""An inverter may exceed a limit by this factor, and by the tail current."""


class Readings(NamedTuple):
    """All sensors of a pack."""

    current: float
    cells: Sequence[float]
    temperatures: Sequence[float]


def _ramp(value: float, zero: float, one: float) -> float:
    return clamp((value - zero) / (one - zero), 0, 1)


def _temperature_factor(temperatures: Sequence[float], corners: Sequence[float]) -> float:
    return min(_ramp(min(temperatures), corners[0], corners[1]), _ramp(max(temperatures), corners[3], corners[2]))


def power_limits(pack: Pack, now: Readings) -> tuple[int, int]:
    """The highest charge and discharge power. The worst cell and the worst temperature decide."""
    charge = min(
        _ramp(max(now.cells), pack.high[1], pack.high[0]),
        _temperature_factor(now.temperatures, pack.charge_temperature),
    )
    discharge = min(
        _ramp(min(now.cells), pack.low[1], pack.low[0]),
        _temperature_factor(now.temperatures, pack.discharge_temperature),
    )
    return int(charge * pack.charge_current * sum(now.cells)), int(discharge * pack.discharge_current * sum(now.cells))


def alarms(pack: Pack, now: Readings) -> Iterator[str]:
    """The reasons to open the relay."""
    for number, voltage in enumerate(now.cells, 1):
        if voltage >= pack.high[2]:
            yield f"cell {number} overvoltage"
        if voltage <= pack.low[2]:
            yield f"cell {number} undervoltage"
    if max(now.temperatures) >= pack.discharge_temperature[3] + TEMPERATURE_MARGIN:
        yield "too hot"
    if min(now.temperatures) <= pack.discharge_temperature[0] - TEMPERATURE_MARGIN:
        yield "too cold"
    if now.current < -TAIL_C * pack.amp_hours and not _temperature_factor(now.temperatures, pack.charge_temperature):
        yield "charging outside the temperature range"
    if not -OVERCURRENT * pack.charge_current < now.current < OVERCURRENT * pack.discharge_current:
        yield "overcurrent"


def _compare_relay(pack: Pack, current: float) -> Comparison:
    return Comparison(
        reading=abs(current),
        high=TAIL_C * pack.amp_hours,
        decided="open its relay",
        measured=f"measured {abs(current):.1f} A",
        remedy="disconnect the pack by hand, and check the relay, its agent and the current sensor",
    )


def _compare_limits(pack: Pack, now: Readings) -> Comparison:
    charge, discharge = power_limits(pack, now)
    voltage = sum(now.cells)
    power = now.current * voltage
    tail_w = TAIL_C * pack.amp_hours * voltage
    direction, limit = ("charge", charge) if power < 0 else ("discharge", discharge)
    return Comparison(
        reading=power,
        low=-LIMIT_TOLERANCE * charge - tail_w,
        high=LIMIT_TOLERANCE * discharge + tail_w,
        decided=f"{direction} at most {limit} W",
        measured=f"measured {abs(power):.0f} W",
        remedy=f"make the inverter and every charger obey {pack.at / ('limit', direction)}",
        progress=tail_w,
    )


class Monitor:
    """Monitors one pack. `saved` is the result of :meth:`saved` from an earlier run."""

    def __init__(self, pack: Pack, saved: Any, wall: float) -> None:
        self.configure(pack)
        self.soc, self.soc_error = 50.0, UNKNOWN_ERROR
        self.alarm = ""
        self.is_tripped = False
        """True if the alarm must be gone for :data:`CLEAR_AFTER_S` before the relay closes."""
        self.trips: tuple[str, ...] = ()
        """The causes of the alarms that count towards :data:`MAX_TRIPS`."""
        self.tracker: Final = Tracker()
        """Judges whether the relay and the inverter follow."""
        self._quiet_s = 0.0
        self._stepped_at: float | None = None
        self._alarm_since = self._alarm_seen = -math.inf
        self._is_closed = self._has_read = False
        if isinstance(saved, dict):
            if isinstance(trips := saved.get("trips"), list):
                self.trips = tuple(map(str, trips))
            self.alarm = str(saved.get("alarm") or "")
            self.is_tripped = bool(self.alarm)
            self._quiet_s = finite(saved.get("quiet")) or 0.0
            soc, error = finite(saved.get("soc")), finite(saved.get("error"))
            time = timestamp(saved.get("time"))
            if soc is not None and error is not None and time is not None:
                self.soc, self.soc_error = clamp(soc, 0, 100), error
                self._drift(abs(wall - time))

    def configure(self, pack: Pack) -> None:
        """Go on with edited attributes."""
        self._pack = pack
        self._paths = pack.readings()

    def saved(self, wall: float) -> dict[str, Any]:
        """The state that outlives a restart."""
        return {
            "soc": self.soc,
            "error": self.soc_error,
            "time": moment(wall),
            "trips": list(self.trips),
            "alarm": self.alarm if self.is_tripped else "",
            "quiet": round(self._quiet_s),
        }

    def unlock(self) -> None:
        """Forget past alarms. A current one still keeps the relay open."""
        if len(self.trips) >= MAX_TRIPS:
            self._alarm_seen = -math.inf
        self.trips = ()

    def step(self, image: Image, now: float) -> dict[str, Any]:
        """The values to publish below ``at``, by name."""
        if self._stepped_at is None and self.is_tripped:  # nobody has watched the cause meanwhile
            self._alarm_seen = now
        dt_s = 0 if self._stepped_at is None else now - self._stepped_at
        self._stepped_at = now
        self._drift(dt_s)
        self._quiet_s += dt_s
        values: dict[str, Any] = {"limit.charge": 0, "limit.discharge": 0}
        readings = self._read(image)
        if isinstance(readings, str):
            self._latch(readings, now)
        else:
            self._has_read = True
            self._latch(next(alarms(self._pack, readings), ""), now)
            self._count(readings, dt_s)
            values["power"] = round(readings.current * sum(readings.cells))
            if not self.alarm:
                values["limit.charge"], values["limit.discharge"] = power_limits(self._pack, readings)
        self._is_closed = not self.alarm or (self._is_closed and now < self._alarm_since + OPEN_AFTER_S)
        self.tracker.step(self._compare(image, readings), now)
        return values | {
            "soc": round(self.soc, 1),
            "soc_error": round(self.soc_error, 1),
            "full_charge": self.soc_error > FULL_CHARGE_ERROR,
            "alarm": self.alarm,
            "set.relay": self._is_closed,
        }

    def _compare(self, image: Image, readings: Readings | str) -> Comparison | None:
        if self.alarm:
            current = image.number("current")
            return None if current is None else _compare_relay(self._pack, current)
        return None if isinstance(readings, str) else _compare_limits(self._pack, readings)

    def _read(self, image: Image) -> Readings | str:
        """The readings, or a message that names the first unknown one."""
        numbers = []
        for name, path in self._paths.items():
            if (number := image.number(name)) is None:
                return f"{path} is {image.fault(name)}"
            numbers.append(number)
        current = numbers.pop(0)
        cells = self._pack.cells
        return Readings(current if self._pack.positive == "discharge" else -current, numbers[:cells], numbers[cells:])

    def _latch(self, cause: str, now: float) -> None:
        if cause:
            if not self.alarm:
                self._alarm_since = now
                if self._is_closed:
                    self.trips += (cause,)
            self.is_tripped |= self._has_read  # sensors that merely start later than the agent cause no waiting time
            if self.is_tripped:
                self._alarm_seen = now
            self.alarm = cause
            self._quiet_s = 0.0
            return
        self.is_tripped = now < self._alarm_seen + CLEAR_AFTER_S
        if len(self.trips) >= MAX_TRIPS:
            unlock = self._pack.at / "unlock"
            self.alarm = f"locked after repeated alarms ({self.trips[-1]}); to unlock: kv set {unlock} true"
        elif not self.is_tripped:
            self.alarm = ""
            if self._quiet_s >= DAY_S:
                self.trips = ()

    def _percent(self, current: float, dt_s: float) -> float:
        return 100 * current * dt_s / HOUR_S / self._pack.amp_hours

    def _drift(self, dt_s: float) -> None:
        self.soc_error = min(self.soc_error + self._percent(self._pack.current_error, dt_s), UNKNOWN_ERROR)

    def _count(self, now: Readings, dt_s: float) -> None:
        """Count charge. The count stops at 99 %; only cell voltage and tail current set it to 100 %."""
        pack = self._pack
        rate = abs(now.current) / self._pack.amp_hours
        self.soc = clamp(self.soc - self._percent(now.current, dt_s), 0, max(self.soc, 99))
        if self.alarm:
            return
        if max(now.cells) >= (pack.high[0] + pack.high[1]) / 2 and rate <= TAIL_C:
            self.soc, self.soc_error = 100.0, 0.0
        elif min(now.cells) <= pack.low[0] and rate <= KNEE_C:
            self.soc = min(self.soc, KNEE_SOC)
