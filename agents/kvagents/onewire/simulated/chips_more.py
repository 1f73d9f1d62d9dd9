"""The DS2405, DS2406 and DS2438, emulated from their data sheets. See also ``chips_io``."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from kvagents.onewire.model import Rom, crc8
from kvagents.onewire.simulated.chips import (
    CONVERT,
    COPY_SCRATCHPAD,
    READ_SCRATCHPAD,
    RECALL,
    WRITE_SCRATCHPAD,
    OnBus,
    line_of,
)
from kvagents.onewire.simulated.chips_io import Pins, inverted_crc

READ_STATUS: Final = 0xAA
WRITE_STATUS: Final = 0x55
CHANNEL_ACCESS: Final = 0xF5
CONVERT_VOLTAGE: Final = 0xB4
_RESET_LATCHES: Final = 0x80
_STATUS_ADDRESS: Final = b"\x07\x00"


class Switch1(OnBus):
    """A DS2405 (family 05): one pin, toggled whenever the switch is addressed. `level` is the external level."""

    level = 1

    def power_on(self) -> None:
        """See :class:`~kvagents.onewire.simulated.chips.OnBus`."""
        self.conducts = False

    def toggle(self) -> None:
        """Toggle the output, as addressing the chip does."""
        self.conducts = not self.conducts

    @property
    def alarmed(self) -> bool:
        """It takes part in a conditional search while its transistor conducts."""
        return self.conducts

    def poll(self) -> int:
        """Return the pin's level in every bit, as the master reads it after a search."""
        return 0xFF if self.level and not self.conducts else 0x00


class Switch2Latching(Pins):
    """A DS2406 (family 12): two pins, with latches and an alarm."""

    channels = "AB"

    def power_on(self) -> None:
        """See :class:`~kvagents.onewire.simulated.chips.OnBus`."""
        super().power_on()
        self._condition = 0x1F

    @property
    def alarmed(self) -> bool:
        """True if one of the selected channels meets the alarm condition."""
        source = {1: self.note_activity(), 2: self.outputs, 3: self.pins}.get(self._condition >> 1 & 3, 0)
        return any(source >> n & 1 == self._condition & 1 for n in range(2) if self._condition >> 3 >> n & 1)

    def command(self, data: bytes) -> bytes:
        """See :class:`~kvagents.onewire.simulated.chips.OnBus`."""
        code, rest = data[0], data[1:]
        answer = b""
        if code == READ_STATUS and rest[:2] == _STATUS_ADDRESS:
            read = bytes([self._status()])
            answer = rest[:2] + read + inverted_crc(data[:3] + read)
        elif code == WRITE_STATUS and rest[:2] == _STATUS_ADDRESS and len(rest) > 2:
            self.set_outputs(rest[2] >> 5 & 3)
            self._condition = rest[2] & 0x1F
            answer = rest[:3] + inverted_crc(data[:4])
        elif code == CHANNEL_ACCESS and len(rest) > 1:
            read = bytes((self._info(), 0xFF))
            answer = rest[:2] + read + inverted_crc(data[:3] + read)
            if rest[0] & _RESET_LATCHES:
                self.reset_latches()
        return data[:1] + line_of(rest, answer)

    def _status(self) -> int:
        return 0x80 | self.outputs << 5 | self._condition

    def _info(self) -> int:
        return 0xC0 | self.note_activity() << 4 | self.pins << 2 | self.outputs


class Monitor(OnBus):
    """A DS2438 (family 26), as in humidity sensors. It instantly measures `celsius`, input `vad` and supply `vdd`."""

    def __init__(
        self, rom: Rom, celsius: Callable[[], float], vad: Callable[[], float], vdd: Callable[[], float]
    ) -> None:
        super().__init__(rom)
        self.celsius, self.vad, self.vdd = celsius, vad, vdd
        self._pages = [bytearray(8) for _ in range(8)]
        self._pages[0][0] = 0x08
        self._scratch = [bytearray(page) for page in self._pages]

    def command(self, data: bytes) -> bytes:
        """See :class:`~kvagents.onewire.simulated.chips.OnBus`."""
        code, rest = data[0], data[1:]
        if code == CONVERT:
            self._pages[0][1:3] = (round(self.celsius() * 32) << 3).to_bytes(2, "little", signed=True)
        elif code == CONVERT_VOLTAGE:
            # owserver chooses the input in the scratchpad alone, which it does not copy.
            volts = self.vdd() if self._scratch[0][0] & 0x08 else self.vad()
            self._pages[0][3:5] = round(volts * 100).to_bytes(2, "little")
        elif rest and rest[0] < 8:
            return data[:2] + self._memory(code, rest[0], rest[1:])
        return data

    def _memory(self, code: int, page: int, rest: bytes) -> bytes:
        if code == RECALL:
            self._scratch[page][:] = self._pages[page]
        elif code == COPY_SCRATCHPAD:
            self._pages[page][:] = self._scratch[page]
        elif code == WRITE_SCRATCHPAD:
            self._scratch[page][: len(rest[:8])] = rest[:8]
        elif code == READ_SCRATCHPAD:
            held = bytes(self._scratch[page])
            return line_of(rest, held + bytes([crc8(held)]))
        return rest
