"""The state of one running rule. Pure.

Only :class:`State` survives a restart. Each field, stored or not, is changed by one module only. The four parts of
:class:`Running` own most fields: a part takes events, and decides what each means. ``engine.invariants`` checks the
invariants that stand beside the fields.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Mapping, Sequence
from datetime import UTC, datetime, timedelta
from enum import Enum, auto
from typing import Any, Final, NamedTuple

from kvagents.framework.planning.stored_times import ClockStep
from kvagents.rules.model.activation import Activation
from kvagents.rules.model.current_run import UNKNOWN_AGE, CurrentRun
from kvagents.rules.model.facts import Facts
from kvagents.rules.model.hindsight import Moment
from kvagents.rules.model.state import State, TracedRun
from kvagents.rules.model.status import Status
from kvagents.rules.model.trigger_marks import TriggerMarks
from kvagents.rules.parsing.rule import Rule, restored_by
from kvnode.core.path import Path
from kvnode.model.outcomes import unmarked
from kvnode.model.sources import Quality

ON_TIME_S: Final = 5.0
"""A timer that fires within this time is not late."""
PAUSED: Final = "it is paused"
UNSURE_FOR: Final = timedelta(minutes=1)


class SeenChange(NamedTuple):
    """A change from the value `old`, which may have happened before the report: as early as `earliest`."""

    revision: int
    old: Any
    earliest: datetime
    reported_at: datetime


class LastEvaluation(NamedTuple):
    """The last time at which a condition had a result, with the count of the changes until then."""

    revision: int
    time: datetime
    is_own: bool = True
    """False for an evaluation by an earlier instance."""


class Trigger(NamedTuple):
    """A change or event at the path of ``when``."""

    value: Any
    old: Any
    age_s: float = 0.0
    is_foreign: bool = False
    """True if a rule of another agent has caused the trigger."""
    written_elsewhere: datetime | None = None
    """The time of a change that comes from another host, by that host's clock."""
    path: Path | None = None
    late_by: timedelta = timedelta()
    """The time since the slot of a week has begun, or for which a takeover may have hidden the change."""
    is_event: bool = False
    change: SeenChange | None = None
    is_found: bool = False
    """True for the first value of a path, of which nobody knows since when it has been so."""
    moment: Moment | None = None
    """When it has happened, if it has come late."""


class GestureStart(NamedTuple):
    """The time at which a gesture began, and the signs of what others had done by then."""

    time: datetime
    signs: frozenset[tuple[Path, Any]]


class Phase(Enum):
    """Says whether a rule may have missed something since its last evaluation."""

    STARTING = auto()
    """The rule has not been evaluated yet."""
    CLOCK_SET = auto()
    """The clock has just been set for the first time, which reveals how long the host was off."""
    STEADY = auto()


class Running:
    """A rule in the engine. After an edit, the rule takes over the unstored state of its `former` text."""

    def __init__(
        self, rule: Rule, stored: State | None, baseline: LastEvaluation, former: Running | None, now: datetime
    ) -> None:
        self.rule: Final = rule
        self.state: Final = State(handled_until=now) if stored is None else stored
        self.is_new: Final = stored is None
        self.baseline: Final = baseline
        """Stands in for the last evaluation of a condition that has had none."""
        self.status: Final = Status()
        self.activation: Final = Activation(rule, self.state)
        self.marks: Final = TriggerMarks(rule, self.state, self.status)
        self.run: Final[CurrentRun] = former.run.for_edit(rule, self.state) if former else CurrentRun(rule, self.state)

        # Changed by the methods below.
        self.phase = Phase.STARTING
        self.was_paused = False
        self.is_edited_out = False
        """True while a rule with ``alone`` ends because of an edit."""
        self._wake_at: datetime | None = None
        """The time of the next evaluation, if no input changes and no step is due before."""
        self.unsure_until: datetime | None = former.unsure_until if former else None
        """Until then, a host that is still off may have handled a change long ago."""
        self.unsure_values: dict[Path, Any] = former.unsure_values if former else {}
        """The stored values for ``restore``, which that host may have changed."""

        # Changed by the module that each docstring names.
        self.saved: dict[str, Any] | None = None
        """``engine``: the last saved form of the state."""
        self.triggers: list[Trigger] = []
        """``engine``: the triggers for the next evaluation."""
        self.computed: dict[Path, Any] = {}
        """``computed``: the results of ``compute``."""
        self.undecided_results: set[Path] = set()
        """``computed``: the values that wait for their inputs."""
        self.last_evaluations: dict[str, LastEvaluation] = {}
        """``gaps``: by condition."""
        self.skipped: TracedRun | None = None
        """``triggered_rules``: the last trigger that has started no run."""
        self.late_changes = 0
        """``triggered_rules``: the number of changes in a row that have arrived too late."""
        self.gesture_start: GestureStart | None = former.gesture_start if former else None
        """``repeats``: the beginning of the gesture that is being repeated."""
        self.chain: tuple[str, ...] = ()
        """``loop_guard``: the rules that have triggered this one."""
        self.foreign_runs: deque[datetime] = deque()
        """``loop_guard``: the times of the recent runs that another agent's rules have triggered."""

    # -- events ----------------------------------------------------------------------------------------------------

    def on_first_start(self, now: datetime, *, may_be_outdated: bool) -> None:
        """Take over an earlier instance's state. An outdated state moves no door, until devices have had a minute."""
        self.run.on_first_start(may_be_outdated=may_be_outdated)
        if may_be_outdated:
            self.unsure_until = now + UNSURE_FOR
            self.unsure_values = dict(self.state.restore_values)

    def on_merge(self) -> None:
        """Trust the values for ``restore``, now that the other host's have been merged."""
        self.unsure_values = {}

    def on_clock_step(self, step: ClockStep) -> None:
        """Move the times that are not stored."""
        self.run.on_clock_step(step)
        self.marks.on_clock_step(step.now)
        self.unsure_until = self.unsure_until and self.unsure_until + step.size
        if step.is_first_setting and self.phase is Phase.STEADY:
            self.phase = Phase.CLOCK_SET

    def stay_paused(self, until: datetime, now: datetime) -> None:
        """Skip an evaluation. The rule still wakes at each time of ``at``, which would otherwise count as missed."""
        self.sleep_until(min(until, self.marks.next_time(now) or until))
        self.was_paused = True
        self.status.note(reason=PAUSED)
        self.marks.handle_times(now)
        self.marks.forget_slots()

    def on_edited_out(self) -> None:
        """Note that the rule is about to end, only to begin again with another text."""
        self.is_edited_out = True

    def begin_evaluation(self) -> None:
        """Forget the timers, since each evaluation sets them anew."""
        self._wake_at = None
        self.status.begin_evaluation()

    def end_evaluation(self) -> None:
        """Note that the rule has caught up with its inputs."""
        self.phase = Phase.STEADY
        self.was_paused = False
        self.status.end_evaluation()

    def wake_at(self, time: datetime | None) -> None:
        """Have the rule evaluated at this time at the latest."""
        if time is not None and (self._wake_at is None or time < self._wake_at):
            self._wake_at = time

    def sleep_until(self, time: datetime) -> None:
        """Replace all timers by one."""
        self._wake_at = time

    def watch_clock(self, now: datetime) -> None:
        """Schedule an evaluation at the next minute if a condition uses the clock or the sun."""
        if self.rule.clock_conditions:
            self.wake_at(next_minute(now))

    # -- questions -------------------------------------------------------------------------------------------------

    def due(self) -> datetime | None:
        """Return when the rule must be evaluated next, unless an input changes first."""
        step_at = None if self.run.awaits_clock else self.run.step_at
        return min(filter(None, (self._wake_at, step_at)), default=None)

    @property
    def is_in_force(self) -> bool:
        """True if the rule answers for its outputs: while active, in the middle of a run, or following a week."""
        state = self.state
        return bool(state.active or state.lapsed or self.run.steps or self.slot_values())

    def slot_values(self) -> dict[str, Any]:
        """Return the variables of the last run, if the run has set the values of a week's slot."""
        rule = self.rule
        state = self.state
        if not rule.weeks or not state.runs or rule.is_sequence:
            return {}
        for name, path in rule.when.items():
            slot = state.last_triggers.get(path)
            if path in rule.weeks and slot is not None and slot.time == state.runs[0].time:
                return {"value": slot.value, "old": slot.value, **rule.naming(name)}
        return {}

    def has_written(self, author: str) -> bool:
        """Return True for the author of one of this rule's writes, also under an earlier name."""
        name = unmarked(author)
        return name == self.rule.author or name in self.state.former_authors

    def paused_until(self, now: datetime) -> datetime | None:
        """Return the end of a pause or of a suspension after a loop, if one is in force."""
        if self.rule.paused_until is None and self.state.suspended_until is None:
            return None
        ends = (self.rule.paused_until, self.state.suspended_until)
        return max((time for time in ends if time is not None and time > now), default=None)

    def is_suspended(self, now: datetime) -> bool:
        """Return True during the suspension after a loop."""
        return self.state.suspended_until is not None and self.state.suspended_until > now

    def has_borrowed(self, path: Path) -> bool:
        """Return True if the rule has yet to restore an output."""
        if path not in self.rule.restored_outputs or path not in self.state.restore_values:
            return False
        return path in restored_by((*self.run.steps, *(self.rule.otherwise if self.state.active else ())))

    def knows_base_value(self, path: Path) -> bool:
        """Return True if the rule knows the base value of an output, because it has borrowed or holds the output."""
        if self.rule.is_safety and self.state.active:
            return path in self.state.restore_values
        return self.has_borrowed(path)

    @property
    def last_do(self) -> TracedRun | None:
        """The trace of the last run of ``do``."""
        return next((run for run in self.state.runs if run.did == "do"), None)

    @property
    def held_values(self) -> Mapping[Path, Any]:
        """The values that a safety rule holds, or has held until its end."""
        run = self.last_do
        return run.wrote if self.rule.is_safety and run is not None else {}

    def precedence(self, path: Path) -> tuple[Any, ...]:
        """Return the sort key among the active rules that set `path`. Among equals, the rule that began last wins."""
        began = self.state.since
        if not self.rule.is_state and self.state.runs:
            began = self.state.runs[0].time
        return *self.rule.standing(path), began or datetime.min.replace(tzinfo=UTC), self.rule.path.key

    def overdue_since(self, facts: Facts, now: datetime) -> tuple[bool, datetime]:
        """Return the sort key among rules that are evaluated together: the oldest time that is due comes first.

        A time that is too old to be made up for goes before all others, and so outdates the earlier times.
        """
        slots = self.state.last_triggers
        times = [now, self.run.step_at or now]
        for week in self.rule.weeks:
            slot = facts.week(self.rule, week, now)[1]
            if slot is not None and week in slots and slots[week].time < slot.since:
                times.append(slot.since)
        for time, _ in self.marks.due_times(now):
            return not self.is_too_late(time, facts, now), min(*times, time)
        return True, min(times)

    def is_too_late(self, time: datetime, facts: Facts, now: datetime) -> bool:
        """Return True if a time is past ``late``. The wait for the time server does not count."""
        overdue = now - time - facts.waited_for_clock(time)
        return overdue.total_seconds() > max(self.rule.late_s, ON_TIME_S)

    @property
    def awaits_inputs(self) -> bool:
        """True if a rule with ``when`` or ``at`` has to notice a change of its other inputs."""
        rule = self.rule
        is_under_way = self.run.steps or self.state.repeat or self.status.is_in_doubt
        has_timed_inputs = rule.time_inputs or rule.weeks or rule.recent
        return bool(is_under_way or has_timed_inputs or rule.takes_first)

    def began_at(self, now: datetime) -> datetime:
        """Return the time from which events count for the ``until`` of a triggered run."""
        started = self.run.caused_at or next((run.time for run in self.state.runs if run.why != "repeat"), None)
        return started or now - timedelta(seconds=self.rule.repeat_s)

    @property
    def was_away(self) -> bool:
        """True if time has passed unseen since the last evaluation."""
        return self.phase is not Phase.STEADY

    def unknown_age(self, time: datetime) -> timedelta:
        """Return the time by which a change may be older than its report."""
        return UNKNOWN_AGE if self.unsure_until is not None and time < self.unsure_until else timedelta()

    def names(self) -> Sequence[str]:
        """Return the names that the rule's expressions use."""
        return sorted({name for expression in self.rule.expressions for name in expression.used})

    def inputs_lost_at(self, facts: Facts, now: datetime) -> datetime:
        """Return when the condition became unknown: now, or after a restart, when its last input was lost.

        An agent that is not running counts from now, since the agent may be starting together with the rules.
        """
        if self.is_new or self.phase is not Phase.STARTING:
            return now
        lacking = [fact for fact in facts.of_names(self.rule, self.names(), now).values() if fact.problem]
        if any(fact.problem == Quality.LOST and not fact.is_explained for fact in lacking):
            return now
        return min(max((fact.problem_since or now for fact in lacking), default=now), now)

    def condition_changed_at(self, facts: Facts, now: datetime) -> datetime:
        """Return when the condition changed: now, or after a restart, the time of the newest input."""
        if self.is_new or self.phase is not Phase.STARTING:
            return now
        times = [fact.time for fact in facts.of_names(self.rule, self.names(), now).values() if fact.time is not None]
        return min(max(times, default=now), now)


def next_minute(now: datetime) -> datetime:
    """Return the next full minute."""
    return now.replace(second=0, microsecond=0) + timedelta(minutes=1)
