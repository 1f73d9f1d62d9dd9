"""Stands in for MicroPython's `machine` module inside a simulated board, on either interpreter."""

import sys

PWRON_RESET = "power"
reset = sys.exit


def reset_cause() -> str:
    """Return the cause that the simulator passed."""
    return sys.argv[-1]


class WDT:
    """Signals the simulator through the byte after the last pin."""

    def __init__(self, timeout: int) -> None:
        self.file = open("pins", "r+b", 0)  # noqa: SIM115  # open for the life of the board
        self.feed()

    def feed(self) -> None:
        """Postpone the reset."""
        self.file.seek(128)
        self.file.write(b"\x01")


def __getattr__(name: str) -> object:
    """Load `RTC` and `mem32` on demand. On a chip, they take none of the heap."""
    return getattr(__import__("retained"), name)
