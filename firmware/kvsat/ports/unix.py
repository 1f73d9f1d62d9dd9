"""Simulated hardware for MicroPython's unix port and for CPython.

The file `pins` has one byte for each pin: a level, a duty cycle, hundredths of a volt, or half degrees Celsius.
After those and the watchdog's byte, it marks each pin that has been driven. The simulator supplies the other buses.
"""

from . import Console, clock

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any

SLOW = 254
SHORTED = 255


class Port(Console):
    """See `hardware.Hardware`."""

    def __init__(self) -> None:
        super().__init__()
        self.file = open("pins", "r+b", 0)  # noqa: SIM115  # open for the life of the board
        self._retained = open("retained", "r+b", 0)  # noqa: SIM115  # the same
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

    def i2c(self, sda: int, scl: int) -> "Any":
        return __import__("climate").I2C(self, sda, scl)

    def dht22(self, pin: int) -> "Any":
        return __import__("climate").DHT22(self.read(pin))

    def onewire(self, pin: int) -> "Any":
        self.value = self.read(pin)
        self.ow = self  # to save memory, the port doubles as a sound bus
        return self if self.value < SLOW else __import__("stuck_bus").Bus()

    def scan(self, pin: int = -1, scl: int | None = None) -> list[object]:
        if pin >= 0:
            return super().scan(pin, scl)
        clock.sleep_ms(20)
        return [b"\x28\x01\x00\x00\x00\x00\x00\x29"] if self.value else []

    def convert_temp(self) -> None:
        if not self.value:
            raise OSError

    def read_scratch(self, address: bytes) -> bytes:
        return (self.value * 8).to_bytes(4, "little") + b"\x7f\xff\x10"

    def is_low(self, pin: int) -> bool:
        return self.read(pin) == SHORTED

    def mark(self, number: int) -> None:
        self._retained.seek(0)
        self._retained.write(number.to_bytes(2, "big"))

    def last_mark(self) -> int:
        self._retained.seek(0)
        return int.from_bytes(self._retained.read(2), "big")
