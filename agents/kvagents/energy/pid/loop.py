"""The configuration and the step function of a control loop. Pure."""

from __future__ import annotations

import math
import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Final

from kvagents.energy.settings import path_of, required
from kvagents.energy.tracking import Comparison
from kvagents.framework import AttributeProblem, Config, Failed
from kvagents.framework.control import Gains, Image, Pid, clamp, finite
from kvagents.framework.planning.time_attributes import seconds_of
from kvnode.core.path import Path

TOLERANCE: Final = 0.1
PROGRESS: Final = 0.01
"""Shares of the output's range: how far the device may be off, and the least that a slow one moves in a minute."""
SLEEP_S: Final = 900.0
"""A valve on batteries may sleep for this long before it takes a command."""


@dataclass(frozen=True, slots=True)
class Loop:
    """A configured loop. `goal` is None when the goal is one of `inputs`."""

    inputs: Mapping[str, Path]
    goal: float | None
    output: Path
    turn: Path | None
    gains: Gains
    low: float
    high: float
    digits: int
    interval_s: float
    max_age_s: float


def read_loop(config: Config, path: Path) -> Loop | None:
    """The loop at `path`, or None for an entry that only holds defaults for those below it."""
    given = config.inherited(path)
    if "output" not in config.own(path) and (config.has_below(path) or "input" not in given):
        return None
    at = path_of(config.own(path), "at", Path(path[1:]))
    output = path_of(config.own(path), "output")
    goal = finite(required(given, "goal", "21"))
    inputs = {"input": path_of(given, "input"), "manual": at / "manual", "saved": at / "saved"}
    if goal is None:
        inputs["goal"] = path_of(given, "goal")
    if "feed_forward" in given:
        inputs["feed_forward"] = path_of(given, "feed_forward")
    if output in inputs.values():
        raise AttributeProblem("output", f"{output} is also an input of this loop")
    low, high = given.get("min", 0), given.get("max", 100)
    if low >= high:
        raise AttributeProblem("max", f"must be above min ({low:g})")
    interval_s = seconds_of(given, "interval", 5, least=0.1)
    filter_s = seconds_of(given, "filter", 2 * interval_s)
    gains = Gains(required(given, "kp", "10"), given.get("ki", 0), given.get("kd", 0), filter_s)
    if min(gains[:3]) < 0 < max(gains[:3]):
        raise AttributeProblem("kp", "kp, ki and kd must have the same sign")
    turn = path_of(given, "turn") if "turn" in given else None
    max_age_s = seconds_of(given, "max_age", math.inf)
    if turn is not None and interval_s > 10:
        raise AttributeProblem("interval", "must be at most 10 s for an output with a turn")
    inputs["output"] = output
    return Loop(inputs, goal, output, turn, gains, low, high, given.get("digits", 2), interval_s, max_age_s)


def compare_output(loop: Loop, image: Image, output: float) -> Comparison | None:
    """Compare the device's reading with the output in force."""
    reading = image.number("output")
    if reading is None:
        return None
    span = loop.high - loop.low
    return Comparison(
        reading=reading,
        low=output - TOLERANCE * span,
        high=output + TOLERANCE * span,
        decided=f"go to {output:g}",
        measured=f"reported {reading:g}",
        remedy="check the device and its agent; if it has limits of its own, set min and max to match",
        age_s=min(image.age_s("output") or 0, SLEEP_S),
        progress=PROGRESS * span,
    )


class PidLoop:
    """A running loop. It continues from the `saved` state, and from the output `standing` if that is given."""

    def __init__(self, loop: Loop, saved: Any, standing: float | None = None) -> None:
        self._loop: Final = loop
        self.pid: Final = Pid(loop.gains, loop.low, loop.high)
        self.stepped_at: float | None = None
        """The monotonic time of the last step."""
        self._resumes = self.pid.restore(saved)
        former = finite(saved.get("goal")) if self._resumes else None
        self.goal_change = 0.0 if former is None or loop.goal is None else loop.goal - former
        """How far an edit has moved the goal. The bumpless restart must not hide that."""
        if standing is not None:
            self.pid.output = standing
            self._resumes = True
        if not loop.gains.ki:
            self.pid.integral = clamp(0.0, loop.low, loop.high)

    def edited(self, loop: Loop) -> PidLoop:
        """Return the successor after an edit. Only new gains, inputs or a new goal need a bumpless transfer."""
        successor = PidLoop(loop, self.saved())
        if (loop.gains, loop.inputs, loop.goal) == (self._loop.gains, self._loop.inputs, self._loop.goal):
            successor._resumes = self._resumes
            successor.stepped_at = self.stepped_at
        return successor

    def saved(self) -> dict[str, float | None]:
        """The state that outlives a restart."""
        goal = self._loop.goal
        return self.pid.saved() | {"goal": None if goal is None else goal - self.goal_change}

    def step(self, image: Image, dt_s: float) -> float:
        """The output. Raises :class:`Failed` if an input is unknown and the loop is not under manual control."""
        loop = self._loop
        pid = self.pid
        manual = pid.output if image.value("manual") is True else image.number("manual")
        if manual is not None:
            pid.output = clamp(manual, loop.low, loop.high)
            self._resumes = True
            self.goal_change = 0.0
            return pid.output
        measured = self._number(image, "input")
        goal = self._number(image, "goal") if loop.goal is None else loop.goal
        feed_forward = self._number(image, "feed_forward") if "feed_forward" in loop.inputs else 0.0
        # Without integral action the offset of a bumpless transfer would stay for ever.
        if self._resumes and loop.gains.ki:
            pid.take_over(pid.output, goal - self.goal_change, measured, feed_forward)
        self._resumes = False
        self.goal_change = 0.0
        return pid.step(goal, measured, dt_s, feed_forward)

    def _number(self, image: Image, name: str) -> float:
        number = image.number(name)
        if number is None:
            self.pid.restore(self.pid.saved() | {"filtered": None})  # a change during the gap is not a slope
            path = self._loop.inputs[name]
            message = f"{path} is {image.fault(name)}; the output is released"
            if name == "goal" and re.fullmatch(r"-?\d+([.,]\d+)?", str(path)):
                message += "; if the goal is a number, write it without quotes"
            raise Failed("stale_input", message)
        return number
