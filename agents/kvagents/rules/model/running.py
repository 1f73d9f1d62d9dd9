"""The persistent and transient state of one running rule. Pure."""

from __future__ import annotations

from collections import deque
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from enum import Enum, auto
from typing import Any, Final, NamedTuple

from kvagents.framework.planning.expression import Expression
from kvagents.framework.planning.moments import Moment
from kvagents.rules.model.current_run import CurrentRun
from kvagents.rules.model.facts import Facts
from kvagents.rules.model.state import State, TracedRun
from kvagents.rules.parsing.every import Every
from kvagents.rules.parsing.rule import Rule, restored_by
from kvagents.rules.parsing.times import FromValue, Once
from kvnode.core.path import Path
from kvnode.model.outcomes import unmarked
from kvnode.model.sources import Quality

REPEATS_AFTER: Final = timedelta(hours=2)
"""If the clock is set back by more than this, the times of ``at`` that come again are run again."""
UNKNOWN_FOR: Final = timedelta(minutes=1)
"""The minimum time for which a rule stays active after its inputs become unknown."""
ON_TIME_S: Final = 5.0
"""A timer that fires within this time is not late."""
UNSURE_FOR: Final = timedelta(minutes=1)
UNKNOWN_AGE: Final = timedelta(days=1)
"""The age assumed for a change whose time is unknown. It is too old to move any door."""


class RuleError(NamedTuple):
    """The error code and message of a rule that does not work."""

    code: str
    message: str


class UrgentError(RuleError):
    """The error of a rule for whose result a person is waiting."""

    __slots__ = ()


class SeenChange(NamedTuple):
    """A change from the value `old`. It was reported at one time, and may have happened as early as another."""

    revision: int
    old: Any
    earliest: datetime
    reported_at: datetime


class LastEvaluation(NamedTuple):
    """The last time at which a condition had a result, with the count of the changes until then."""

    revision: int
    time: datetime
    is_own: bool = True
    """False if an earlier instance has taken it."""


class Trigger(NamedTuple):
    """A change or event at the path of ``when``."""

    value: Any
    old: Any
    age_s: float = 0.0
    is_foreign: bool = False
    """True if a rule of another agent has caused it."""
    written_elsewhere: datetime | None = None
    """The time of a change that comes from another host, by that host's clock."""
    path: Path | None = None
    late_by: timedelta = timedelta()
    """The time since the slot of a week has begun, or for which a takeover may have hidden the change."""
    is_event: bool = False
    change: SeenChange | None = None


class GestureStart(NamedTuple):
    """The time at which a gesture began, and the signs of what others had done by then."""

    time: datetime
    signs: frozenset[tuple[Path, Any]]


class Phase(Enum):
    """Says whether a rule may have missed something since its last evaluation."""

    STARTING = auto()
    """It has not been evaluated yet."""
    CLOCK_SET = auto()
    """The clock has just been set for the first time, which reveals how long the host was off."""
    STEADY = auto()


@dataclass(slots=True)
class Timers:
    """The times at which a rule must be evaluated, even if no input changes."""

    schedule_at: datetime | None = None
    """The next start or end of ``during``, time of ``at``, or end of a pause."""
    delay_ends_at: datetime | None = None
    """The end of ``for`` or ``linger``."""
    clock_at: datetime | None = None
    """The next minute, if an expression uses the clock or the sun."""
    repeat_at: datetime | None = None
    """The next repetition of ``do``."""
    inputs_at: datetime | None = None
    """When time alone next changes an input, such as a week or a mean."""
    edge_at: datetime | None = None
    """The next end of ``for`` of a condition in ``when``."""


@dataclass(slots=True, eq=False)
class Running:
    """A rule in the engine. Only `state` survives a restart."""

    rule: Rule
    state: State
    baseline: LastEvaluation
    is_new: bool = True
    """True if it has started without a stored state."""
    saved: dict[str, Any] | None = None
    """Its state, as it was last written."""
    phase: Phase = Phase.STARTING
    run: CurrentRun = field(default_factory=CurrentRun)

    # The reasons for the next evaluation.
    is_dirty: bool = True
    """True if the rule must be evaluated in the next step."""
    triggers: list[Trigger] = field(default_factory=list)
    timers: Timers = field(default_factory=Timers)

    # The result of the last evaluation.
    cause: str = ""
    """The clause that was evaluated last."""
    reason: str = ""
    """The outcome of that clause, as text."""
    error: RuleError | None = None
    is_in_doubt: bool = False
    """True if a condition had no result."""
    was_paused: bool = False
    computed: dict[Path, Any] = field(default_factory=dict)
    """The results of ``compute``."""
    undecided_results: set[Path] = field(default_factory=set)
    """The computed values that wait for their inputs."""
    last_evaluations: dict[str, LastEvaluation] = field(default_factory=dict)
    """The last result of each condition; see ``gaps``."""

    # Triggered rules.
    times: list[tuple[str, Moment | Every | Once]] = field(default_factory=list)
    """The times of ``at``, with the present ones of those that come from values."""
    done_ahead: datetime | None = None
    """The mark `done` from before the clock went back. It counts again if the clock is stepped past it."""
    skipped: TracedRun | None = None
    """The last time it was triggered and did not run."""
    late_changes: int = 0
    """The number of changes in a row that have arrived too late."""
    edge_error: RuleError | None = None
    """The last error that a condition in ``when`` has caused."""
    gesture_start: GestureStart | None = None

    # The loop guard.
    chain: tuple[str, ...] = ()
    """The chain of rules that triggered this one."""
    foreign_runs: deque[datetime] = field(default_factory=deque)
    """The times of the recent runs that another agent's rules have triggered."""

    # A start from a state that may be outdated; see `distrust`.
    unsure_until: datetime | None = None
    """Until then, a change may be one that a host which is still off has handled long ago."""
    unsure_notes: dict[Path, Any] = field(default_factory=dict)
    """The stored values for ``restore``, which that host may have changed."""

    @property
    def is_in_force(self) -> bool:
        """True if it answers for what it has set: it is active, in the middle of a run, or follows a week."""
        state = self.state
        return bool(state.active or state.lapsed or self.run.steps or self.slot_values())

    def slot_values(self) -> dict[str, Any]:
        """Return the variables of the last run, if that has set the values of a week's slot."""
        rule = self.rule
        state = self.state
        if not rule.weeks or not state.runs or rule.is_sequence:
            return {}
        for name, path in rule.when.items():
            slot = state.last_triggers.get(path)
            if path in rule.weeks and slot is not None and slot.time == state.runs[0].time:
                return {"value": slot.value, "old": slot.value, **rule.naming(name)}
        return {}

    def inherit(self, former: Running) -> None:
        """Take over what the rule knew under its former text, and has not stored."""
        self.run.late_by = former.run.late_by
        self.run.predates_start = former.run.predates_start
        self.run.caused_at = former.run.caused_at
        self.gesture_start = former.gesture_start
        self.unsure_until = former.unsure_until
        self.unsure_notes = former.unsure_notes

    def has_written(self, author: str) -> bool:
        """Return True for the author of one of this rule's writes, also under an earlier name."""
        name = unmarked(author)
        return name == self.rule.author or name in self.state.former_authors

    def note_result(self, condition: Expression, holds: bool) -> None:
        """Record the result of a condition as the `reason`."""
        self.reason = f"{condition.text} is {'true' if holds else 'false'}"

    def mark_dirty(self, chain: tuple[str, ...]) -> None:
        """Note that an input has changed. `chain` names the rules that caused the change."""
        self.is_dirty = True
        self.chain = max(self.chain, chain, key=len)

    def clear_error(self, *codes: str) -> None:
        """End the rule's error, if it has one of these codes."""
        if self.error is not None and self.error.code in codes:
            self.error = None

    def suspended_until(self, now: datetime) -> datetime | None:
        """Return the end of a pause or of a suspension after a loop, if one is in force."""
        if self.rule.paused_until is None and self.state.suspended_until is None:
            return None
        ends = (self.rule.paused_until, self.state.suspended_until)
        return max((time for time in ends if time is not None and time > now), default=None)

    def overrides(self, path: Path) -> bool:
        """Return True if the rule has yet to restore this value."""
        if path not in self.rule.restored_outputs or path not in self.state.restore_values:
            return False
        return path in restored_by((*self.run.steps, *(self.rule.otherwise if self.state.active else ())))

    def keeps_note_of(self, path: Path) -> bool:
        """Return True if the rule knows the value below its own, as a borrower or as a safety rule."""
        if self.rule.is_safety and self.state.active:
            return path in self.state.restore_values
        return self.overrides(path)

    @property
    def last_do(self) -> TracedRun | None:
        """The trace of the last run of ``do``."""
        return next((run for run in self.state.runs if run.did == "do"), None)

    @property
    def held_values(self) -> Mapping[Path, Any]:
        """The values that a safety rule holds, or has held until it ended."""
        run = self.last_do
        return run.wrote if self.rule.is_safety and run is not None else {}

    def precedence(self, path: Path) -> tuple[Any, ...]:
        """Return the sort key among the active rules that set `path`. Among equals, the one that began last wins."""
        began = self.state.since
        if not self.rule.is_state and self.state.runs:
            began = self.state.runs[0].time
        return *self.rule.standing(path), began or datetime.min.replace(tzinfo=UTC), self.rule.path.key

    def due(self, now: datetime) -> datetime | None:
        """Return when the rule must be evaluated next."""
        if self.is_dirty:
            return now
        timers = self.timers
        times = [
            timers.schedule_at,
            None if self.run.awaits_time_server else self.run.step_at,
            timers.clock_at,
            timers.repeat_at,
            timers.inputs_at,
            timers.edge_at,
        ]
        if self.state.delay_began_at is not None or self.state.unknown_since is not None:
            times.append(timers.delay_ends_at)
        return min(filter(None, times), default=None)

    def next_time(self, now: datetime) -> datetime | None:
        """Return the next time of ``at``."""
        return min(filter(None, (moment.next(now, self.rule.place) for _, moment in self.times)), default=None)

    def overdue_since(self, facts: Facts, now: datetime) -> tuple[bool, datetime]:
        """Return the sort key among rules that are evaluated together: the oldest time that is due comes first.

        A time that is too old to be made up for goes before those, so that it outdates the earlier ones.
        """
        state = self.state
        times = [now]
        if self.run.step_at is not None:
            times.append(self.run.step_at)
        for week in self.rule.weeks:
            slot = facts.week(self.rule, week, now)[1]
            if slot is not None and week in state.last_triggers and state.last_triggers[week].time < slot.since:
                times.append(slot.since)
        last = max(filter(None, (moment.last(now, self.rule.place) for _, moment in self.times)), default=None)
        if last is None or state.handled_until is None or last <= state.handled_until:
            return True, min(times)
        return not self.is_too_late(last, facts, now), min(*times, last)

    def is_too_late(self, time: datetime, facts: Facts, now: datetime) -> bool:
        """Return True if a time is past ``late``. The wait for the time server does not count."""
        overdue = now - time - facts.waited_for_clock(time)
        return overdue.total_seconds() > max(self.rule.late_s, ON_TIME_S)

    @property
    def awaits_inputs(self) -> bool:
        """True if a rule with ``when`` or ``at`` has to notice a change of its other inputs."""
        rule = self.rule
        is_under_way = self.run.steps or self.state.repeat or self.is_in_doubt
        has_timed_inputs = rule.time_inputs or rule.weeks or rule.recent
        return bool(is_under_way or has_timed_inputs or rule.takes_first)

    def began_at(self, now: datetime) -> datetime:
        """Return the time from which events count for the ``until`` of a triggered run."""
        started = self.run.caused_at or next((run.time for run in self.state.runs if run.why != "repeat"), None)
        return started or now - timedelta(seconds=self.rule.repeat_s)

    def read_times(self, facts: Facts, now: datetime) -> None:
        """Update `times`. A value that cannot be trusted still gives its last time, so an alarm rings."""
        self.times = []
        for text, time in self.rule.at:
            if not isinstance(time, FromValue):
                self.times.append((text, time))
            elif (resolved := time.resolve(facts[time.path].value, self.rule.place)) is not None:
                self.times.append((f"{text} ({facts[time.path].value})", resolved))
        self.adopt_schedule(now)

    def adopt_schedule(self, now: datetime) -> None:
        """Skip the past of the times that an edit has added to ``at``: they were not missed."""
        state = self.state
        place = self.rule.place
        schedule = {f"{text} {place.zone}": moment for text, moment in self.times}
        added = (moment.last(now, place) for key, moment in schedule.items() if key not in state.schedule)
        self.forget_future(now)
        state.handled_until = max(filter(None, (state.handled_until, *added)), default=None)
        state.schedule = list(schedule)

    def forget_future(self, now: datetime) -> None:
        """Disregard the marks made while the clock was ahead. A run that has just happened is not repeated."""
        state = self.state
        if state.handled_until is not None and state.handled_until > now:
            ran = [run.time for run in state.runs if now < run.time <= now + REPEATS_AFTER]
            self.done_ahead = self.done_ahead or state.handled_until
            state.handled_until = max(ran, default=now)
            self.clear_error("missed")

    @property
    def was_away(self) -> bool:
        """True if time has passed unseen since the last evaluation."""
        return self.phase is not Phase.STEADY

    def distrust(self, now: datetime) -> None:
        """Move no door by the stored state, which may be outdated. Devices get a minute to say how they are."""
        self.unsure_until = now + UNSURE_FOR
        self.run.late_by = UNKNOWN_AGE
        self.unsure_notes = dict(self.state.restore_values)

    def unknown_age(self, time: datetime) -> timedelta:
        """Return the time by which a change may be older than it seems."""
        return UNKNOWN_AGE if self.unsure_until is not None and time < self.unsure_until else timedelta()

    def names(self) -> Sequence[str]:
        """Return the names that the rule's expressions use."""
        return sorted({name for expression in self.rule.expressions for name in expression.used})

    def watch_clock(self, now: datetime) -> None:
        """Schedule an evaluation at the next minute if a condition uses the clock or the sun."""
        if self.rule.clock_conditions:
            self.timers.clock_at = now.replace(second=0, microsecond=0) + timedelta(minutes=1)

    def inputs_lost_at(self, facts: Facts, now: datetime) -> datetime:
        """Return when the condition became unknown: now, or after a restart, when the last of its inputs was lost.

        An agent that is not running counts from now, since it may be starting together with the rules.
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
