"""A PID controller for variable time steps, with anti-windup and bumpless transfer."""

from __future__ import annotations

import math
from typing import NamedTuple

from kvagents.framework.control.chain import clamp
from kvagents.framework.control.image import finite


class Gains(NamedTuple):
    """Parallel form: `ki` is per second, `kd` in seconds. `filter_s` smooths the derivative."""

    kp: float
    ki: float = 0.0
    kd: float = 0.0
    filter_s: float = 0.0


class Pid:
    """Keeps `output` between `low` and `high`. The derivative acts on the measurement, so a new goal gives no kick."""

    def __init__(self, gains: Gains, low: float = 0.0, high: float = 100.0) -> None:
        self.gains = gains
        self.low = low
        self.high = high
        self.output = self.integral = clamp(0.0, low, high)
        self._filtered: float | None = None
        self._error = 0.0

    def step(self, goal: float, measured: float, dt_s: float, feed_forward: float = 0.0) -> float:
        """Advance by `dt_s` and return the output. It stays as it is if no time passed or an input is not finite."""
        if not (dt_s > 0 and math.isfinite(goal + measured + dt_s + feed_forward)):
            return self.output
        kp, ki, kd, filter_s = self.gains
        before = measured if self._filtered is None else self._filtered
        change = (measured - before) * (1 - math.exp(-dt_s / filter_s) if filter_s > 0 else 1)
        self._filtered, self._error = before + change, goal - measured
        direct = kp * self._error - kd * change / dt_s + feed_forward
        # In saturation the integral is not pushed further out. Nor is it pulled in, which would turn noise into bias.
        lowest, highest = min(self.integral, self.low - direct), max(self.integral, self.high - direct)
        self.integral = clamp(self.integral + ki * self._error * dt_s, lowest, highest)
        self.output = clamp(direct + self.integral, self.low, self.high)
        return self.output

    def take_over(self, output: float, goal: float, measured: float, feed_forward: float = 0.0) -> None:
        """Continue from an output that something else has set, without a jump."""
        self._filtered, self._error = measured, goal - measured
        self.output = clamp(output, self.low, self.high)
        exact = self.output - self.gains.kp * self._error - feed_forward
        # At a limit, any integral beyond the exact one gives the same output. Moving it back would cancel the error.
        lowest, highest = exact if self.output > self.low else -math.inf, exact if self.output < self.high else math.inf
        self.integral = clamp(self.integral, lowest, highest)

    def saved(self) -> dict[str, float | None]:
        """The state, for :meth:`restore`."""
        state = {"integral": self.integral, "filtered": self._filtered, "output": self.output}
        return state | {"error": self._error, "kp": self.gains.kp}

    def restore(self, saved: object) -> bool:
        """Continue from :meth:`saved`. False if `saved` is something else.

        Other gains cause no jump, unless the output is at a limit.
        """
        if not isinstance(saved, dict):
            return False
        integral, output, error, kp = (finite(saved.get(key)) for key in ("integral", "output", "error", "kp"))
        if integral is None or output is None or error is None or kp is None:
            return False
        self.integral = integral
        self.output = clamp(output, self.low, self.high)
        self._filtered, self._error = finite(saved.get("filtered")), error
        if self.low < self.output < self.high:  # at a limit the error can be large, and would wind up the integral
            self.integral += (kp - self.gains.kp) * self._error
        return True
