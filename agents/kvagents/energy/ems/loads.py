"""Needs, and deferrable loads. Pure.

A car or load has a *need*: its remaining demand and its deadline. That entry is both the input of ``schedule`` and the
state from which a restarted ``ems`` continues.
"""

from __future__ import annotations

import math
from datetime import tzinfo
from typing import Any, Final, NamedTuple, Self

from kvagents.energy.ems.circuits import Budget
from kvagents.energy.ems.situation import Order, Situation, Timer
from kvagents.energy.site import VOLTAGE, Load
from kvagents.energy.times import DAY_S, QUARTER_S, moment, next_time, timestamp
from kvagents.framework.control import finite
from kvagents.framework.planning.stored_times import ClockStep

START_AFTER_S: Final = 60.0
UNSEEN_S: Final = 30.0
"""The time that a meter may take to show a load that has started."""


class Need(NamedTuple):
    """A deadline, with the kWh that a car lacks of its `goal`, or the time at which a load started."""

    by: float
    energy: float = 0.0
    started: float | None = None
    goal: float | None = None

    @property
    def is_met(self) -> bool:
        """True if a load has started, or a car lacks nothing of its goal."""
        return self.started is not None or (self.goal is not None and not self.energy)

    def value(self) -> dict[str, Any]:
        """The entry. Energy is rounded up to half a kWh, so that it seldom changes."""
        started = None if self.started is None else moment(self.started)
        entry = {"by": moment(self.by), "energy": math.ceil(self.energy * 2) / 2, "started": started}
        return entry if self.goal is None else entry | {"goal": self.goal}

    @classmethod
    def from_value(cls, value: Any, now: float) -> Self | None:
        """Parse an entry. Returns None if it is invalid or more than a day overdue."""
        if not isinstance(value, dict) or (by := timestamp(value.get("by"))) is None or by < now - DAY_S:
            return None
        return cls(by, finite(value.get("energy")) or 0.0, timestamp(value.get("started")), finite(value.get("goal")))


class LoadControl:
    """Controls one appliance. It runs once each time ``request`` turns true, and a run is never interrupted."""

    def __init__(self, part: Load, zone: tzinfo | None, need: Need | None) -> None:
        self.part: Final = part
        self.need = need
        self._zone: Final = zone
        self._surplus_timer: Final = Timer()

    def follow_jump(self, now: Situation, step: ClockStep) -> None:
        """After a jump of the clock, a run keeps its length, and the deadline is the next one by the new time."""
        if self.need is not None:
            started = self.need.started
            if started is not None and started <= now.wall - now.jump_s:  # a later one is from before a wrong boot
                started = step.deadline(moment(started)).timestamp()
            self.need = Need(next_time(self.part.by, now.wall, self._zone), started=started)

    def running_s(self, now: Situation) -> float | None:
        """The time since its start, or None if it is not running."""
        if self.need is None or self.need.started is None:
            return None
        elapsed_s = now.wall - self.need.started
        return elapsed_s if elapsed_s < len(self.part.profile) * QUARTER_S else None

    def decide(self, now: Situation, budget: Budget, *, is_another_starting: bool = False) -> Order:
        """Start the run when planned, or on PV surplus if there is no plan, and at the latest to meet the deadline."""
        if self.running_s(now) is not None:
            return self._order("running", "a run is not interrupted")
        self.need = need = self._need(now)
        if need is None or need.started is not None:
            return self._order("idle", "no request" if need is None else "done")
        reason = self._reason_to_start(now, need, budget.surplus + now.hidden.power)
        if not reason:
            return self._order("waiting", "planned for later" if now.slot else "waiting for PV surplus")
        if obstacle := self._obstacle(now, budget, is_another_starting):
            return self._order("waiting", obstacle)
        self.need = need._replace(started=now.wall)
        budget.take(max(self.part.profile))
        return self._order("running", reason)

    def _need(self, now: Situation) -> Need | None:
        """The need of a load that is not running. A missed deadline stays in force, unless it has been changed."""
        part = self.part
        need = self.need
        request = now.image.flag(part.key("request"))
        if request is False or not (request or need):
            return None
        deadline = next_time(part.by, now.wall, self._zone)
        if need is None:
            return Need(deadline)
        if need.started is not None:
            return need._replace(by=deadline)  # keeps the entry from expiring
        is_missed = need.by <= now.wall and next_time(part.by, need.by - 1, self._zone) == need.by
        return need if is_missed else Need(deadline)

    def _reason_to_start(self, now: Situation, need: Need, surplus: float) -> str:
        part = self.part
        has_surplus = self._surplus_timer.held_s(surplus >= max(part.profile), now.now) >= START_AFTER_S
        if now.wall + len(part.profile) * QUARTER_S >= need.by:
            return "the deadline is near"
        if now.slot is None:
            return "PV surplus" if has_surplus else ""
        return "planned" if now.slot.loads.get(part.name, 0) > 0 else ""

    def _obstacle(self, now: Situation, budget: Budget, is_another_starting: bool) -> str:
        if self.part.name in now.on_trial:
            return "on trial"
        if blind := now.blind or budget.blind:
            return blind
        most, limit = budget.most(VOLTAGE)
        is_limited = max(self.part.profile) > most or (is_another_starting and math.isfinite(most))
        return f"limited by {limit}" if is_limited else ""

    def _order(self, state: str, reason: str) -> Order:
        return Order(self.part, state, reason, {self.part.paths["set.on"]: state == "running"})
