"""The polling logic for one owserver: when to search, convert and read, and how to interpret replies. Pure.

:class:`Poller` decides what is due and processes the results; ``owserver.py`` does the I/O. One cycle:

1. search the buses, if a search is due (at the start, every ``rescan`` seconds, soon after a device failed), and those
   in alarm if that is due: they are read at once
2. start one conversion on each bus that has a due thermometer, and wait for the slowest of them
3. read each quantity of a device that is due

A thermometer is converted individually if the simultaneous conversion does not reach it (behind a hub, on parasite
power, or refused by owserver), or if it returns its power-on value. This takes up to a second, so each cycle does
only one, and the other devices need not wait for them all.

A failing device does not hold up the others (see :mod:`kvagents.framework.readings.polling`). A device that is missing
from a search counts as failed until it reappears.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Container, Mapping
from dataclasses import dataclass, field
from typing import Any, Final

from kvagents.framework import Schedule
from kvagents.onewire.bindings import Polled
from kvagents.onewire.config import DevicePlan, Key
from kvagents.onewire.model import CONVERSION_S, FAMILIES, ReadingError, Rom, parse_value
from kvagents.onewire.power_on import PowerOnCheck
from kvagents.onewire.scratchpad import MAX31850, chip_of, temperature_in
from kvnode.core.path import Path

SEARCH_AGAIN_S: Final = 2.0
"""The delay from a device failure to the next search."""
MAX_DEVICES: Final = 1000
"""Discovered devices are ignored once this many quantities are being read."""


@dataclass(eq=False)
class PolledDevice:
    """The polling state of one quantity of one device."""

    plan: DevicePlan
    power_on: PowerOnCheck = field(init=False)

    def __post_init__(self) -> None:
        self.power_on = PowerOnCheck(self.plan.rom)

    @property
    def converts(self) -> bool:
        """True if it needs a conversion before it is read."""
        return self.plan.quantity.converts

    @property
    def attribute(self) -> str:
        """The attribute to read. For a thermometer, this is the result of the simultaneous conversion."""
        if self.plan.quantity.in_memory:
            return "scratchpad"
        return "latesttemp" if self.converts else self.plan.quantity.name

    @property
    def precision(self) -> int | None:
        """The resolution to set, None to leave it."""
        return self.plan.settings.precision if FAMILIES[self.plan.rom.family].has_precision else None

    def needs_scratchpad(self, raw: bytes) -> bool:
        """Return True if the chip's scratchpad helps to judge this reply."""
        try:
            return self.converts and self.power_on.needs_scratchpad(parse_value(self.plan.quantity.what, raw))
        except ReadingError:
            return False

    def wanted(self) -> dict[str, str]:
        """Return the owserver attributes to set when the device is found."""
        settings, family = self.plan.settings, FAMILIES[self.plan.rom.family]
        given: list[tuple[str, Any, bool]] = [
            ("tempres", settings.precision, family.has_precision),
            ("templow", settings.low, family.limits),
            ("temphigh", settings.high, family.limits),
            ("set_alarm", settings.set_alarm, family.latch is not None),
        ]
        return {name: str(value) for name, value, has_it in given if has_it and value is not None}


@dataclass(frozen=True, slots=True)
class Failure:
    """A device failure, to be recorded at `path`."""

    key: Key
    path: Path
    code: str
    message: str


@dataclass(frozen=True, slots=True)
class Cycle:
    """The work due in one cycle."""

    devices: tuple[PolledDevice, ...] = ()
    buses: tuple[str, ...] = ()
    """The buses on which to start a conversion."""
    conversion_s: float = 0.0
    failures: tuple[Failure, ...] = ()
    """The devices that are due but missing."""


@dataclass(frozen=True, slots=True)
class PollResult:
    """The interpretation of a reply: a reading, or one of the alternatives."""

    reading: Any = None
    failure: Failure | None = None
    measure_again: bool = False


class Poller:
    """The state of polling one server. Times are seconds of a monotonic clock."""

    def __init__(self, polled: Polled, now: float, random: Callable[[], float]) -> None:
        self.devices: dict[Key, PolledDevice] = {}
        self.where: Mapping[Rom, str] = {}
        """The bus of each device that the last search found."""
        self.unpowered: set[Rom] = set()
        """The thermometers on parasite power."""
        self.refusing: set[str] = set()
        """The buses on which owserver refused a simultaneous conversion since the last search."""
        self.fresh: set[Rom] = set()
        """The devices that have not been set up yet."""
        self._polled: Final = polled
        self._schedule: Final = Schedule[Key](now, random=random)
        self._search_due = now
        self._alarm_due = math.inf if polled.alarm_s is None else now

    @property
    def next_due(self) -> float:
        """The time at which work is next due."""
        return min(self._search_due, self._alarm_due, self._schedule.next_due)

    def add(self, plan: DevicePlan) -> None:
        """Start polling a quantity."""
        self.devices[plan.key] = PolledDevice(plan)
        self._schedule.drop(plan.key)
        self._schedule.add(plan.key, plan.settings.interval_s)
        self.fresh.add(plan.rom)

    def drop(self, key: Key) -> None:
        """Stop polling a quantity."""
        self._schedule.drop(key)
        self.devices.pop(key, None)

    def soon(self, roms: Container[Rom], now: float) -> None:
        """Read these devices as soon as possible."""
        self._schedule.soon([key for key in self.devices if key[0] in roms], now)

    # -- searching ---------------------------------------------------------------------------------------------

    def search_is_due(self, now: float) -> bool:
        """True if the buses are to be searched in this cycle."""
        return now >= self._search_due

    def searched(self, found: Mapping[Rom, str], now: float) -> None:
        """Record the result of a search: the bus of each device."""
        self._search_due = now + self._polled.rescan_s
        changed = found.keys() ^ self.where.keys()
        self.where = dict(found)
        self.refusing.clear()
        self.fresh |= changed
        self.unpowered -= changed
        self.soon(changed, now)

    def alarm_is_due(self, now: float) -> bool:
        """True if the buses are to be searched for devices in alarm."""
        return now >= self._alarm_due

    def buses(self) -> list[str]:
        """Return the buses that have polled devices."""
        return list(dict.fromkeys(self.where[rom] for rom, _ in self.devices if rom in self.where))

    def alarmed(self, roms: Container[Rom], now: float) -> None:
        """Mark devices in alarm as due."""
        self._alarm_due = now + (self._polled.alarm_s or 0.0)
        self.soon(roms, now)

    # -- reading -----------------------------------------------------------------------------------------------

    def to_set_up(self, now: float) -> list[Rom]:
        """Return the devices that are due and have not been set up."""
        due = dict.fromkeys(rom for rom, _ in self._schedule.due(now))
        return [rom for rom in due if rom in self.fresh and rom in self.where]

    def measures_alone(self, device: PolledDevice) -> bool:
        """Return True if a thermometer needs an individual conversion."""
        rom, bus = device.plan.rom, self.where[device.plan.rom]
        return device.converts and (rom in self.unpowered or bus in self.refusing or is_behind_hub(bus))

    def cycle(self, now: float) -> Cycle:
        """Return the work that is due. Devices that are due but absent count as failed."""
        due = [self.devices[key] for key in self._schedule.due(now)]
        present = [device for device in due if device.plan.rom in self.where]
        missing = [device for device in due if device.plan.rom not in self.where]
        failures = [self.failed(device, "not_found", "the device is not on the bus", now, now) for device in missing]
        alone = [device for device in present if self.measures_alone(device)]
        later = set(alone[1:])
        together = [device for device in present if device.converts and not self.measures_alone(device)]
        buses = dict.fromkeys(self.where[device.plan.rom] for device in together)
        conversion_s = max((CONVERSION_S[device.precision or 12] for device in together), default=0.0)
        devices = tuple(device for device in present if device not in later)
        return Cycle(devices, tuple(buses), conversion_s, tuple(failures))

    def took(
        self,
        device: PolledDevice,
        raw: bytes,
        began: float,
        ended: float,
        *,
        measured: bool = False,
        scratchpad: bytes = b"",
    ) -> PollResult:
        """Evaluate a device's reply. `measured` is True after an individual conversion."""
        quantity = device.plan.quantity
        try:
            if quantity.in_memory:
                value: float | bool = temperature_in(raw, of_chip=quantity.name == "cold_junction")
            else:
                value = parse_value(quantity.what, raw)
        except ReadingError as error:
            return PollResult(failure=self.failed(device, "bad_reading", str(error), began, ended))
        has_power_on_value = device.converts and not (quantity.in_memory and chip_of(raw) == MAX31850)
        if has_power_on_value and not device.power_on.accepts(value, scratchpad):
            if not measured:
                return PollResult(measure_again=True)
            message = "the sensor answers 85 degC, its power-on value: it cannot measure, perhaps for lack of power"
            return PollResult(failure=self.failed(device, "power_on_value", message, began, ended))
        self._schedule.worked(self._key_if_current(device), began, ended)
        return PollResult(reading=value)

    def failed(self, device: PolledDevice, code: str, message: str, began: float, ended: float) -> Failure:
        """Record a failure and schedule a retry."""
        self._schedule.failed(self._key_if_current(device), began, ended)
        if device.plan.rom in self.where:
            self._search_due = min(self._search_due, ended + SEARCH_AGAIN_S)
        return Failure(device.plan.key, device.plan.path, code, f"{device.plan.rom}: {message}")

    def _key_if_current(self, device: PolledDevice) -> list[Key]:
        """Return the device's key, unless it was dropped or replaced during the read."""
        key = device.plan.key
        return [key] if self.devices.get(key) is device else []


def is_behind_hub(bus: str) -> bool:
    """True if this is a branch of a hub."""
    return not bus.rpartition("/")[2].startswith("bus.")
