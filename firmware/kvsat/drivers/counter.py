"""Counts edges by interrupt."""

from . import Base

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any


class Driver(Base):
    """Counts from the start, and reports once the host has supplied the total from before the restart.

    With `debounce`, an edge counts once the new level has lasted that long. The handler can interrupt `read`, so only
    the handler changes a pin's record, and it replaces the record as a whole.
    """

    edges = "rising"

    def __init__(self, *arguments: "Any") -> None:
        super().__init__(*arguments)
        self.totals: dict[int, int] = {}  # from before the start

    def open(self, pin: int) -> None:
        port = self.port
        port.input(pin, self.bias)
        level = port.read(pin)
        self.state[pin] = [0, level, level, 0]  # edges, the last level that lasted, the present level and its start

        def edge(_: object) -> None:
            now = port.now()
            count, settled = self.settle(pin, now)
            self.state[pin] = [count if self.debounce else count + 1, settled, port.read(pin), now]

        every = self.edges == "both" or self.debounce > 0
        port.watch(pin, edge, every or self.counts(1), every or self.counts(0))

    def counts(self, level: int) -> bool:
        """Return whether an edge towards this level counts."""
        return self.edges == "both" or (self.edges == "rising") == (level != self.active_low)

    def settle(self, pin: int, now: int) -> tuple[int, int]:
        """Return the number of edges, and the last level that has lasted for `debounce`."""
        count, settled, level, since = self.state[pin]
        if level != settled and 0 < self.debounce <= now - since:
            return count + self.counts(level), level
        return count, settled

    def read(self, pin: int) -> int | None:
        return self.totals[pin] + self.settle(pin, self.port.now())[0] if pin in self.totals else None

    def write(self, pin: int, value: float) -> None:
        self.totals.setdefault(pin, int(value))
