"""Simulated hardware for MicroPython's unix port and for CPython.

The file `pins` has one byte for each pin: a level, a duty cycle, hundredths of a volt, or half degrees Celsius.
After those and the watchdog's byte, it marks each pin that has been driven.
"""

from . import Console

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any


class Port(Console):
    """See `hardware.Hardware`. There are no I2C or DHT22 sensors."""

    def __init__(self) -> None:
        super().__init__()
        self.file = open("pins", "r+b", 0)  # noqa: SIM115  # open for the life of the board
        self.handlers: dict[int, list[Any]] = {}  # by pin: on falling, on rising, handler, last level

    def receive(self, wait_ms: int) -> bytes:
        data = super().receive(wait_ms)
        for pin, state in self.handlers.items():
            if bool(self.read(pin)) != state[3]:
                state[3] = not state[3]
                if state[state[3]]:
                    state[2](pin)
        return data

    def input(self, pin: int, bias: str) -> None:
        self.read(pin)

    def read(self, pin: int) -> int:
        if pin >= 128:
            raise ValueError("invalid pin")
        self.file.seek(pin)
        return self.file.read(1)[0]

    def write(self, pin: int, level: int) -> None:
        if self.read(pin) != level:
            self.file.seek(pin)
            self.file.write(bytes((level,)))
            self.file.seek(129 + pin)
            self.file.write(b"\x01")

    def watch(self, pin: int, handler: object, rising: bool, falling: bool) -> None:
        self.handlers[pin] = [falling, rising, handler, bool(self.read(pin))]

    def volts(self, pin: int) -> float:
        return self.read(pin) / 100

    def pwm(self, pin: int, frequency: int, duty: int) -> None:
        self.write(pin, duty >> 8)

    def i2c(self, *pins: int) -> None:
        raise OSError("no sensor answers")

    dht22 = i2c

    def onewire(self, pin: int) -> "Port":
        self.pin = pin  # the port doubles as the bus
        return self

    def scan(self, pin: int = -1, scl: int | None = None) -> list[bytes]:
        return [b"\x28\x01\x00\x00\x00\x00\x00\x29"] if scl is None and self.read(self.pin if pin < 0 else pin) else []

    def convert_temp(self) -> None:
        self.scan().pop()

    def read_scratch(self, address: bytes) -> bytes:
        return (self.read(self.pin) * 8).to_bytes(4, "little") + b"\x7f\xff\x10"
