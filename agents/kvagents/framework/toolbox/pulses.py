"""Measures a pulse rate, such as a meter's power. Pure."""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(slots=True)
class Rate:
    """A rate in pulses per second, measured from pulse to pulse.

    It starts to fall as soon as the next pulse is overdue, and is 0 after `idle_s` without one.
    """

    idle_s: float
    first: float | None = None
    last: float | None = None
    pulses: int = 0
    """The number of pulses since `first`."""
    known: float | None = None

    def pulse(self, time: float, pulses: int = 1) -> None:
        """Record new pulses and the time of the last one."""
        if self.first is None or (self.last is not None and time - self.last > self.idle_s):
            self.first, self.pulses = time, 0
        else:
            self.pulses += pulses
        self.last = time

    def take(self, now: float) -> float | None:
        """Return the rate since the last call, or None until two pulses have arrived."""
        if self.first is not None and self.last is not None and self.pulses and self.last > self.first:
            self.known = self.pulses / (self.last - self.first)
            self.first, self.pulses = self.last, 0
        if self.last is None:
            return self.known
        quiet = now - self.last
        if quiet >= self.idle_s:
            self.known = 0.0
        elif self.known and quiet > 1 / self.known:
            return 1 / quiet
        return self.known
