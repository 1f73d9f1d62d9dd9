"""The RP2040 and RP2350."""

import sys

from machine import mem32

from .hardware import Hardware
from .pwm_slices import claim

# The watchdog's first scratch register, which only a loss of power or the RUN pin clears.
_scratch = 0x400D800C if "RP2350" in getattr(sys.implementation, "_machine", "") else 0x4005800C


class Port(Hardware):
    """A Raspberry Pi Pico, which buffers 512 bytes of standard input."""

    window = 2

    def __init__(self) -> None:
        super().__init__()
        self.frequencies: dict[int, int] = {}

    def mark(self, number: int) -> None:
        mem32[_scratch] = number

    def last_mark(self) -> int:
        return int(mem32[_scratch])

    def pwm(self, pin: int, frequency: int, duty: int) -> None:
        if pin not in self.frequencies:
            claim(self.frequencies, pin, frequency)
        super().pwm(pin, frequency, duty)
