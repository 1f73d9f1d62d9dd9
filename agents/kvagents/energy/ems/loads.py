"""Needs, and deferrable loads. Pure.

A car or load has a *need*: its remaining demand and its deadline. That entry is both the input of ``schedule`` and the
state from which a restarted ``ems`` continues.

A load's run is switched on again only after a short interruption of ``ems`` itself, such as a blackout. In any doubt it
is *cut short*: its switch is left alone, and an error says so. A person can switch it on for the rest of its time.
"""

from __future__ import annotations

import math
from dataclasses import replace
from datetime import tzinfo
from enum import Enum, auto
from typing import Any, Final, NamedTuple, Self

from kvagents.energy.ems.circuits import Budget
from kvagents.energy.ems.expectations import TAKES_COMMANDS, compare_stopped_load
from kvagents.energy.ems.situation import BootClock, Order, Situation, Timer
from kvagents.energy.site import VOLTAGE, Load
from kvagents.energy.times import DAY_S, QUARTER_S, moment, next_time, timestamp
from kvagents.framework.control import finite
from kvagents.framework.planning.stored_times import ClockStep
from kvnode.model.sources import Quality

START_AFTER_S: Final = 60.0
UNSEEN_S: Final = 30.0
"""The time that a meter may take to show a load that has started."""
SAVE_EVERY_S: Final = 60
SHORT_S: Final = 600.0
"""A run that has lost more time than this is not switched on again."""


class Need(NamedTuple):
    """A deadline, with the kWh that a car lacks of its `goal`, or the time at which a load started."""

    by: float
    energy: float = 0.0
    started: float | None = None
    goal: float | None = None
    ran_s: float | None = None
    """The time for which a load has had power since it started. Releases up to 0.8 did not count that."""
    is_done: bool = False
    is_cut_short: bool = False

    def run_time_s(self, wall: float) -> float:
        """Return how much of its run a load has behind it."""
        if self.started is None:
            return 0.0
        return max(wall - self.started, 0) if self.ran_s is None else self.ran_s

    @property
    def is_met(self) -> bool:
        """True if a load has started, or a car lacks nothing of its goal."""
        return self.started is not None or (self.goal is not None and not self.energy)

    def value(self) -> dict[str, Any]:
        """The entry. It seldom changes: energy is rounded up to half a kWh, and the run time down to a minute."""
        started = None if self.started is None else moment(self.started)
        entry: dict[str, Any] = {"by": moment(self.by), "energy": math.ceil(self.energy * 2) / 2, "started": started}
        if self.ran_s is not None:
            entry |= {"ran": int(self.ran_s // SAVE_EVERY_S) * SAVE_EVERY_S, "done": self.is_done}
            entry["cut"] = self.is_cut_short
        return entry if self.goal is None else entry | {"goal": self.goal}

    @classmethod
    def from_value(cls, value: Any, now: float) -> Self | None:
        """Parse an entry. Returns None if it is invalid or more than a day overdue, unless its run is unfinished."""
        if not isinstance(value, dict) or (by := timestamp(value.get("by"))) is None:
            return None
        if by < now - DAY_S and value.get("done") is not False:
            return None
        return cls(
            by,
            energy=finite(value.get("energy")) or 0.0,
            started=timestamp(value.get("started")),
            goal=finite(value.get("goal")),
            ran_s=finite(value.get("ran")),
            is_done=value.get("done") is True,
            is_cut_short=value.get("cut") is True,
        )


class _Switch(Enum):
    """The state of a run's switch."""

    RELEASED = auto()
    """It has no command: after a start of the agent, in mode ``off``, and once the run is cut short."""
    STARTING = auto()
    RESUMING = auto()
    """It is being switched on again. A reading of "on" may be from before the interruption."""
    ON = auto()


class LoadControl:
    """Controls one appliance. It runs once each time ``request`` turns true, and a run is never interrupted."""

    def __init__(self, part: Load, zone: tzinfo | None, need: Need | None) -> None:
        self.configure(part, zone)
        self.need = need
        self._switch = _Switch.RELEASED
        self._observed_at = -math.inf
        self._powered_timer: Final = Timer()
        self._surplus_timer: Final = Timer()
        self._powerless_timer: Final = Timer()

    def configure(self, part: Load, zone: tzinfo | None) -> None:
        """Go on with edited attributes."""
        self.part = part
        self._zone = zone

    def observe(self, now: Situation) -> None:
        """Count the last cycle if the load had power. A run without power ends when its request is withdrawn."""
        if now.mode == "off" or now.now - self._observed_at > UNSEEN_S:
            self._switch = _Switch.RELEASED
        self._observed_at = now.now
        need = self.need
        if need is None or need.started is None or need.is_done:
            self._powerless_timer.held_s(False, now.now)
            self._powered_timer.held_s(False, now.now)
            return
        reading = now.image.flag(self.part.key("switch"))
        has_power = self._follow_switch(now, reading)
        length_s = len(self.part.profile) * QUARTER_S
        ran_s = need.run_time_s(now.wall) + (now.dt_s if has_power else 0.0)
        if ran_s >= length_s:
            self.need = need._replace(ran_s=ran_s, is_done=True, is_cut_short=False)
            return
        lost_s = now.wall - need.started - ran_s
        is_cut_short = need.is_cut_short or self._is_cut_short(now, reading, lost_s)
        is_stalled = bool(self._lasting_fault(now)) or (is_cut_short and self.part.key("switch") not in now.image)
        is_cancelled = is_stalled and now.image.flag(self.part.key("request")) is False
        is_overdue = lost_s > SHORT_S + (length_s - ran_s if is_stalled else length_s)
        self.need = need._replace(
            ran_s=ran_s, is_done=is_cancelled or is_overdue, is_cut_short=is_cut_short or is_overdue
        )
        is_time_known = now.clock is BootClock.ACCEPTED and lost_s > -SHORT_S
        if is_cut_short:
            self._switch = _Switch.RELEASED
        elif self._switch is _Switch.RELEASED and is_time_known and now.mode != "off":
            self._switch = _Switch.RESUMING

    def _follow_switch(self, now: Situation, reading: bool | None) -> bool:
        """Return True if the load has had power in the last cycle, and note when its switch has obeyed."""
        is_supplied = self._switch is not _Switch.RELEASED and not self._switch_fault(now)
        is_steady = self._powered_timer.held_s(is_supplied, now.now) >= UNSEEN_S
        if is_steady or (reading and self._switch is _Switch.STARTING):
            self._switch = _Switch.ON
        return is_supplied or reading is True

    def _is_cut_short(self, now: Situation, reading: bool | None, lost_s: float) -> bool:
        if self._switch is _Switch.ON:
            return reading is False
        if self._switch is _Switch.STARTING:
            return False
        return lost_s > SHORT_S or now.clock is BootClock.UNCONFIRMED

    def _switch_fault(self, now: Situation) -> str:
        """Say why the load may have no power, as far as its switch shows that."""
        key = self.part.key("switch")
        if now.image.flag(key) is False:
            return f"{self.part.switch} is off"
        fault = now.image.fault(key)
        return f"{self.part.switch} is {fault}" if fault.startswith(Quality.LOST) else ""

    def _lasting_fault(self, now: Situation) -> str:
        fault = self._switch_fault(now)
        return fault if self._powerless_timer.held_s(bool(fault), now.now) >= UNSEEN_S else ""

    def follow_jump(self, now: Situation, step: ClockStep) -> None:
        """After a jump of the clock, a run keeps its length, and the deadline is the next one by the new time."""
        if self.need is not None:
            started = self.need.started
            if started is not None and started <= now.wall - now.jump_s:  # a later one is from before a wrong boot
                started = step.deadline(moment(started)).timestamp()
            self.need = self.need._replace(by=next_time(self.part.by, now.wall, self._zone), started=started)

    def running_s(self, now: Situation) -> float | None:
        """The time for which it has run, or None if it is not running."""
        if self.need is None or self.need.started is None or self.need.is_done:
            return None
        return self.need.run_time_s(now.wall)

    def is_starting(self, now: Situation) -> bool:
        """Return True if the meters may not show its power yet."""
        ran_s = self.running_s(now)
        if self._switch is _Switch.RELEASED:
            return False
        return ran_s is not None and ran_s < UNSEEN_S and not self._lasting_fault(now)

    def decide(self, now: Situation, budget: Budget, *, is_another_starting: bool = False) -> Order:
        """Start the run when planned, or on PV surplus if there is no plan, and at the latest to meet the deadline."""
        order = self._decide(now, budget, is_another_starting)
        if order.setpoints and order.state != "running":
            return replace(order, comparison=compare_stopped_load(self.part, now))
        return order

    def _decide(self, now: Situation, budget: Budget, is_another_starting: bool) -> Order:
        if self.running_s(now) is not None:
            if self._switch is _Switch.RELEASED:
                return self._release(now)
            fault = self._lasting_fault(now)
            if fault and now.image.flag(self.part.key("switch")) is False:
                fault += f"; {TAKES_COMMANDS}"
            return self._order("running", "a run is not interrupted", fault)
        self.need = need = self._need(now)
        if need is not None and need.is_cut_short:
            return self._order("idle", "cut short", f"its run was cut short; set {self.part.paths['request']} to false")
        if need is None or need.started is not None:
            return self._order("idle", "no request" if need is None else "done")
        reason = self._reason_to_start(now, need, budget.surplus + now.hidden.power)
        blind = now.blind or budget.blind
        if not reason:
            return self._order("waiting", "planned for later" if now.slot else "waiting for PV surplus", blind)
        if obstacle := self._obstacle(now, budget, is_another_starting):
            return self._order("waiting", obstacle, blind)
        self.need = need._replace(started=now.wall, ran_s=0.0)
        self._switch = _Switch.STARTING
        budget.take(max(self.part.profile))
        return self._order("running", reason)

    def _release(self, now: Situation) -> Order:
        """Leave the switch of a run as it is."""
        if now.image.flag(self.part.key("switch")):
            return Order(self.part, "running", "its switch is on")
        if self.need is not None and self.need.is_cut_short:
            cause = self._switch_fault(now) or "it may have been off for long"
            advice = "switch it on yourself, or set its request to false"
            return Order(self.part, "waiting", f"its run was cut short: {cause}; {advice}", problem=True)
        return Order(self.part, "waiting", "waiting for the clock", fault="its run waits for the time server")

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

    def _order(self, state: str, reason: str, fault: str = "") -> Order:
        switch = self.part.paths["set.on"]
        return Order(self.part, state, reason, {switch: state == "running"}, fault=fault, rests={switch: False})
