"""Board-specific code. Each port is a module with a class `Port`; `hardware.Hardware` has the interface."""

import select
import sys
import time

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any

clock: "Any" = time


class Console:
    """The clock, and the serial line that also carries the REPL."""

    baud = 115200
    window = 1  # an ESP32 buffers only 260 bytes of standard input

    def __init__(self) -> None:
        self.lines: list[str] = []
        self.stdin = getattr(sys.stdin.buffer, "raw", sys.stdin.buffer)
        self.poll = select.poll()
        self.poll.register(sys.stdin, select.POLLIN)
        self.start: tuple[int, int] = (clock.ticks_ms(), 0)

    def now(self) -> int:
        """Return the milliseconds since the start, without wrapping. Interrupt handlers may call this."""
        ticks, before = self.start
        elapsed: int = clock.ticks_diff(clock.ticks_ms(), ticks)
        if elapsed > 3600000:
            self.start = (clock.ticks_add(ticks, elapsed), before + elapsed)
        return before + elapsed

    def log(self, text: str) -> None:
        """Send a line to `kv satellite console`. Only the last four are kept while the host is away."""
        self.lines = self.lines[-3:] + [text[:120]]

    def scan(self: "Any", pin: int, scl: int | None = None) -> list[object]:
        """Return the addresses on a 1-Wire bus or, with `scl`, on an I2C bus."""
        from .scan import scan

        return scan(self, (pin,) if scl is None else (pin, scl))

    def bus_fault(self: "Any", pins: tuple[int, ...]) -> str:
        """Name a line of an idle bus that is not high, or return an empty string."""
        for pin in reversed(pins):  # a transfer that is stuck at the clock leaves the data line low too
            try:
                if self.is_low(pin):
                    return "pin " + str(pin) + " stays low; look for a short or a missing pull-up"
            except ValueError:
                return "this board has no pin " + str(pin)
        return ""

    def receive(self, wait_ms: int) -> bytes:
        """Wait for input, and return what has arrived."""
        data = bytearray()
        while len(data) < 256 and self.poll.poll(0 if data else wait_ms):
            data.append(self.stdin.read(1)[0])
        return bytes(data)

    def send(self, data: bytes) -> None:
        """Write to the host."""
        sys.stdout.buffer.write(data)
