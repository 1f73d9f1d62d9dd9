"""Output timing: a pulse, blinking, or a duty cycle. Pure; times are in seconds on a single clock."""

from __future__ import annotations

import math
from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Pattern:
    """On for the first `on_s` of each `period_s`, counted from `start`, and off from `end` on."""

    start: float = 0.0
    on_s: float = 0.0
    period_s: float = math.inf
    end: float = math.inf

    def level(self, now: float) -> bool:
        """True if it is on."""
        return self.on_s > 0 and now < self.end and now < self._begun(now) + self.on_s

    def next_change(self, now: float) -> float:
        """Return the time of the next level change, or infinity if there is none."""
        if now >= self.end or self.on_s <= 0:
            return math.inf
        if self.on_s >= self.period_s:
            return self.end
        begun = self._begun(now)
        off = begun + self.on_s
        return min(off if now < off else begun + self.period_s, self.end)

    def stays_on(self, now: float) -> bool:
        """True if it is on and will not change by itself."""
        return self.level(now) and math.isinf(self.next_change(now))

    def _begun(self, now: float) -> float:
        """Return the start of the current period."""
        if math.isinf(self.period_s):
            return self.start
        begun = self.start + math.floor((now - self.start) / self.period_s) * self.period_s
        return begun + self.period_s if now >= begun + self.period_s else begun  # floats are rounded


OFF = Pattern()


def share(before: Pattern, duty: float, period_s: float, now: float) -> Pattern:
    """Return a pattern with this duty cycle. The current period continues, so frequent commands do not add up."""
    start = before.start if before.period_s == period_s else now
    return Pattern(start, duty * period_s, period_s)
