"""Distinguishes a measured 85 degC from the value that a thermometer has at power-on. Pure.

A genuine DS18B20 marks each measurement in byte 6 of its scratchpad, which is 0x0C at power-on and 0x10 at a measured
85 degC. Most clones and the DS18S20 do not. Their 85 is accepted after a nearby reading, and only for so long: a real
temperature soon moves by a step, while a sensor without supply answers 85 for ever.
"""

from __future__ import annotations

from typing import Final

from kvagents.onewire.model import POWER_ON_C, Rom, is_power_on_value
from kvagents.onewire.scratchpad import SIZE

DS18B20: Final = 0x28
MAX_UNPROVEN: Final = 30
"""The number of readings of 85 degC in a row that are accepted without the mark."""
_MARK_AT: Final = 6
_UNMEASURED: Final = 0x0C


class PowerOnCheck:
    """Judges the readings of one thermometer."""

    def __init__(self, rom: Rom) -> None:
        is_ns18b20 = rom.serial[0] == 0 and rom.serial[3:5] == b"\x59\x43"  # this clone has the mark at power-on too
        self._may_mark: Final = rom.family == DS18B20 and not is_ns18b20
        self._is_known_to_mark = False
        self._previous: float | None = None
        self._unproven = 0

    def needs_scratchpad(self, celsius: float) -> bool:
        """Return True for 85 degC, and near it until the chip has shown that it marks its measurements."""
        if celsius == POWER_ON_C:
            return self._may_mark
        is_near = not is_power_on_value(POWER_ON_C, celsius)
        return self._may_mark and is_near and not self._is_known_to_mark

    def accepts(self, celsius: float, scratchpad: bytes = b"") -> bool:
        """Return True if a reading is a measurement."""
        is_marked = self._may_mark and _marks(scratchpad, celsius)
        self._is_known_to_mark |= is_marked
        if celsius != POWER_ON_C or is_marked:
            self._previous = celsius
            self._unproven = 0
            return True
        if self._is_known_to_mark or is_power_on_value(celsius, self._previous):
            return False
        self._unproven += 1
        return self._unproven <= MAX_UNPROVEN


def _marks(scratchpad: bytes, celsius: float) -> bool:
    """Return True if a scratchpad holds this temperature, with the mark that a conversion computes from it."""
    if len(scratchpad) < SIZE:
        return False
    sixteenths = int.from_bytes(scratchpad[:2], "little", signed=True)
    mark = scratchpad[_MARK_AT]
    is_computed = mark != _UNMEASURED and (sixteenths + mark) % 16 == 0
    return is_computed and abs(sixteenths / 16 - celsius) < 0.5  # at 9 bits, owserver drops the rest
