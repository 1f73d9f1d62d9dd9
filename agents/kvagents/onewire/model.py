"""The data model of 1-Wire devices: ids, families and readings.

Pure: no I/O, no clock. Temperatures are degrees Celsius.
"""

from __future__ import annotations

import re
from dataclasses import dataclass
from enum import Enum
from typing import Final

from kvagents.framework.toolbox.crc import crc_of
from kvnode.core.path import Path

_F_I: Final = re.compile(r"([0-9A-F]{2})\.([0-9A-F]{12})(?:\.([0-9A-F]{2}))?\Z")
_FIC: Final = re.compile(r"([0-9A-F]{2})([0-9A-F]{12})([0-9A-F]{2})\Z")


class RomError(ValueError):
    """An invalid device id; the message says why."""


def crc8(data: bytes) -> int:
    """The 1-Wire checksum (x^8 + x^5 + x^4 + 1, least significant bit first) of `data`."""
    return crc_of(data, 0x8C)


def crc16(data: bytes) -> int:
    """The 16-bit 1-Wire checksum (x^16 + x^15 + x^2 + 1, least significant bit first) of `data`."""
    return crc_of(data, 0xA001)


@dataclass(frozen=True, slots=True, order=True)
class Rom:
    """The id burnt into a device: family code and serial number; the checksum follows from both.

    The text form is owserver's: two hex digits, a dot, twelve hex digits, such as ``28.67452301EF00``, bytes in
    the order in which they travel on the bus.
    """

    family: int
    serial: bytes

    @classmethod
    def parse(cls, text: str) -> Rom:
        """Read ``28.67452301EF00``, with or without checksum and dots, in either case. Raises :class:`RomError`."""
        found = _F_I.match(text.upper()) or _FIC.match(text.upper())
        if found is None:
            raise RomError(f"{text!r} is not a 1-Wire device ID; one looks like 28.67452301EF00")
        rom = cls(int(found[1], 16), bytes.fromhex(found[2]))
        if found[3] is not None and int(found[3], 16) != rom.crc:
            raise RomError(f"{text!r} ends with a wrong checksum; it should be {rom.crc:02X}")
        return rom

    @property
    def crc(self) -> int:
        """The checksum, which is the last byte on the bus."""
        return crc8(bytes([self.family]) + self.serial)

    @property
    def wire(self) -> bytes:
        """The eight bytes in bus order: family, serial number, checksum."""
        return bytes([self.family]) + self.serial + bytes([self.crc])

    def __str__(self) -> str:
        return f"{self.family:02X}.{self.serial.hex().upper()}"


class What(Enum):
    """The type of a quantity, which determines how it is read and which values are plausible."""

    TEMPERATURE = "temperature"
    HUMIDITY = "humidity"
    VOLTAGE = "voltage"
    PRESSURE = "air_pressure"
    ILLUMINANCE = "illuminance"
    COUNT = "count"
    SWITCH = "switch"


@dataclass(frozen=True, slots=True)
class Quantity:
    """Something that a device measures, counts, or switches; `name` is owserver's attribute."""

    name: str
    what: What
    writable: bool = False
    converts: bool = False
    """True if a simultaneous conversion is needed before it is read, as ``latesttemp``."""
    in_memory: bool = False
    """True if it is decoded from the chip's scratchpad instead; see :mod:`.scratchpad`."""

    @property
    def kind(self) -> str | None:
        """The kind of its values, from :mod:`kvnode.model.kinds`. The meaning of an input is unknown."""
        return None if self.what is What.SWITCH and not self.writable else self.what.value

    @property
    def below(self) -> Path:
        """The value's path relative to a device with several quantities."""
        return Path(self.name.replace("/", ".").split("."))


@dataclass(frozen=True, slots=True)
class Family:
    """The properties of a device family.

    All `quantities` are read by default; those in `also` only on request. `limits` is True if the device has alarm
    limits (``temphigh``, ``templow``). `latch` names the attribute that holds its latched alarms, if any. A hub's
    devices are below its `branches`.
    """

    code: int
    name: str
    quantities: tuple[Quantity, ...] = ()
    also: tuple[Quantity, ...] = ()
    has_precision: bool = False
    """True if the resolution can be chosen (attribute ``tempres``)."""
    limits: bool = False
    latch: str | None = None
    branches: tuple[str, ...] = ()
    other_names: tuple[tuple[str, str], ...] = ()
    """Pairs of an alternative owserver name and the name used here."""

    def quantity(self, name: str) -> Quantity | None:
        """The quantity of that name."""
        wanted = dict(self.other_names).get(name, name)
        return next((q for q in (*self.quantities, *self.also) if q.name == wanted), None)


TEMPERATURE: Final = Quantity("temperature", What.TEMPERATURE, converts=True)


def _thermometer(code: int, name: str, *, has_precision: bool = True) -> Family:
    return Family(code, name, (TEMPERATURE,), has_precision=has_precision, limits=True)


def _bits(prefix: str, channels: str, *, writable: bool = False) -> tuple[Quantity, ...]:
    return tuple(Quantity(f"{prefix}.{channel}", What.SWITCH, writable) for channel in channels)


def _switch(code: int, name: str, channels: str, *, latch: str | None = None) -> Family:
    pins = (*_bits("sensed", channels), *_bits("PIO", channels, writable=True))
    return Family(code, name, pins, _bits("latch", channels), latch=latch)


def _monitor(code: int) -> Family:
    """A DS2438, which measures voltages; what they mean depends on the sensor at its input."""
    sensors = ("HIH3600", "HIH4000", "HIH5030", "HTM1735", "DATANAB")
    return Family(
        code,
        "DS2438",
        (Quantity("temperature", What.TEMPERATURE), Quantity("humidity", What.HUMIDITY)),
        (
            *(Quantity(f"{sensor}/humidity", What.HUMIDITY) for sensor in sensors),
            Quantity("B1-R1-A/pressure", What.PRESSURE),
            Quantity("S3-R1-A/illuminance", What.ILLUMINANCE),
            *(Quantity(name, What.VOLTAGE) for name in ("VAD", "VDD", "vis")),
        ),
    )


FAMILIES: Final = {
    f.code: f
    for f in (
        Family(0x05, "DS2405", (Quantity("sensed", What.SWITCH), Quantity("PIO", What.SWITCH, writable=True))),
        _thermometer(0x10, "DS18S20", has_precision=False),
        _switch(0x12, "DS2406", "AB", latch="latch.BYTE"),
        Family(
            0x1D,
            "DS2423",
            (Quantity("counters.A", What.COUNT), Quantity("counters.B", What.COUNT)),
            other_names=(("counter.A", "counters.A"), ("counter.B", "counters.B")),
        ),
        Family(0x1F, "DS2409", branches=("main", "aux")),
        _thermometer(0x22, "DS1822"),
        _monitor(0x26),
        _thermometer(0x28, "DS18B20"),
        _switch(0x29, "DS2408", "01234567", latch="latch.BYTE"),
        _switch(0x3A, "DS2413", "AB"),
        Family(
            0x3B,
            "DS1825",
            (Quantity("temperature", What.TEMPERATURE, converts=True, in_memory=True),),
            (Quantity("cold_junction", What.TEMPERATURE, converts=True, in_memory=True),),
            has_precision=True,
            limits=True,
            other_names=(("thermocouple", "temperature"),),
        ),
        _thermometer(0x42, "DS28EA00"),
        _monitor(0xA6),
        Family(
            0xEF,
            "hub of Hobby Boards",
            _bits("hub/branch", "0123", writable=True),
            _bits("hub/short", "0123"),
        ),
    )
}


def family_of(rom: Rom) -> Family | None:
    """Return a device's family, or None if it is unknown."""
    return FAMILIES.get(rom.family)


def is_readable(rom: Rom) -> bool:
    """True if the device has something that this agent can read."""
    family = family_of(rom)
    return family is not None and bool(family.quantities)


CONVERSION_S: Final = {9: 0.1, 10: 0.19, 11: 0.38, 12: 0.76}
"""Seconds a conversion takes at most, by resolution in bits: the data sheet's figures, rounded up.

owserver does not wait for a simultaneous conversion to finish, so the agent must.
"""


class ReadingError(ValueError):
    """A reply that is not a valid reading."""


LOWEST_C: Final = -55.0
HIGHEST_C: Final = 125.0
POWER_ON_C: Final = 85.0
_NEAR_POWER_ON: Final = 5.0


def parse_temperature(raw: bytes) -> float:
    """Degrees Celsius from owserver's text, padded with spaces. Raises :class:`ReadingError`.

    A value outside the sensor's range indicates a wiring fault, and is also an error.
    """
    text = raw.decode("ascii", "replace").strip()
    try:
        value = float(text)
    except ValueError:
        raise ReadingError(f"{text!r} is not a temperature") from None
    if not LOWEST_C <= value <= HIGHEST_C:
        raise ReadingError(f"{value:g} degC is outside the range of the sensor ({LOWEST_C:g} to {HIGHEST_C:g})")
    return round(value, 4) + 0.0


LIMITS: Final = {
    What.TEMPERATURE: (LOWEST_C, HIGHEST_C),
    What.HUMIDITY: (-10.0, 115.0),
    What.VOLTAGE: (-1.0, 12.0),
    What.PRESSURE: (0.0, 2000.0),
    What.ILLUMINANCE: (-100.0, 200_000.0),
}
"""The plausible ranges. Humidity sensors are a few percent off, so they can read outside 0 to 100."""


def parse_value(what: What, raw: bytes) -> float | bool:
    """A reading of any kind of quantity. Raises :class:`ReadingError`."""
    text = raw.decode("ascii", "replace").strip()
    if what is What.SWITCH:
        if text not in ("0", "1"):
            raise ReadingError(f"{text!r} is neither 0 nor 1")
        return text == "1"
    if what is What.COUNT:
        if not text.isdigit():
            raise ReadingError(f"{text!r} is not a count")
        return int(text)
    if what is What.TEMPERATURE:
        return parse_temperature(raw)
    low, high = LIMITS[what]
    try:
        value = float(text)
    except ValueError:
        raise ReadingError(f"{text!r} is not a number") from None
    if not low <= value <= high:
        raise ReadingError(f"{value:g} is not a plausible {what.value} ({low:g} to {high:g})")
    return round(value, 4) + 0.0


def is_power_on_value(value: float, previous: float | None) -> bool:
    """True if `value` is what a sensor answers before its first conversion rather than a measurement.

    Exactly 85 degC is accepted only if the sensor's last accepted reading was close to it. A real temperature does not
    jump there in one step, but the reading of a sensor that lost power does.
    """
    return value == POWER_ON_C and (previous is None or abs(previous - POWER_ON_C) > _NEAR_POWER_ON)
