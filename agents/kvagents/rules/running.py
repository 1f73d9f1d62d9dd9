"""The persistent and transient state of one running rule. Pure."""

from __future__ import annotations

from collections import deque
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime, timedelta
from typing import Any, Final, NamedTuple

from kvagents.framework.planning.moments import Moment
from kvagents.framework.planning.stored_times import ClockStep, StoredTimes
from kvagents.framework.toolbox.inbox import is_answer
from kvagents.rules.every import Every
from kvagents.rules.facts import Facts, time_values
from kvagents.rules.rule import ANSWER, SUN_NAMES, TIME_NAMES, Rule, Step, restored_by
from kvagents.rules.state import State, TracedRun, answer_input, input_of
from kvagents.rules.times import FromValue, Once
from kvnode.core.path import Path

SUSPENSION: Final = timedelta(minutes=10)
"""How long a rule is suspended after a loop."""
REPEATS_AFTER: Final = timedelta(hours=2)
"""If the clock is set back by more than this, the times of ``at`` that come again are run again."""
UNSURE_FOR: Final = timedelta(minutes=1)
UNKNOWN_AGE: Final = timedelta(days=1)
"""This is too old for any door."""


class Trouble(NamedTuple):
    """The error code and message of a rule that does not work."""

    code: str
    message: str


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
    """The time since the slot of a week has begun."""
    is_event: bool = False


@dataclass(slots=True, eq=False)
class Running:
    """A rule in the engine. Only `state` survives a restart."""

    rule: Rule
    state: State
    is_new: bool = True
    is_dirty: bool = True
    """True if the rule must be evaluated in the next step."""
    is_first_evaluation: bool = True
    has_new_clock: bool = False
    """True if the clock has first been set since the last evaluation."""
    trouble: Trouble | None = None
    saved: dict[str, Any] | None = None
    """Its state, as it was last written."""
    triggers: list[Trigger] = field(default_factory=list)
    schedule_at: datetime | None = None
    """The next edge of ``during``, time of ``at``, or end of a pause."""
    delay_ends_at: datetime | None = None
    """When ``for`` or ``linger`` is over."""
    clock_at: datetime | None = None
    """When to reevaluate an expression that uses the clock or the sun."""
    repeat_at: datetime | None = None
    inputs_at: datetime | None = None
    """When time alone next changes one of its inputs."""
    edge_at: datetime | None = None
    """When the next ``for`` of a condition in ``when`` is over."""
    edge_trouble: Trouble | None = None
    """The last trouble that such a condition has caused."""
    is_in_doubt: bool = False
    """True if a condition had no result in the last evaluation."""
    times: list[tuple[str, Moment | Every | Once]] = field(default_factory=list)
    """The times of ``at``, with the present ones of those that come from values."""
    steps: deque[Step] = field(default_factory=deque)
    step_at: datetime | None = None
    given: Mapping[str, Any] = field(default_factory=dict)
    done_elsewhere: frozenset[Path] = frozenset()
    """The actions of this run that the other side of a split has carried out."""
    late_by: timedelta = timedelta()
    """The time by which the run began too late, as after an outage."""
    unsure_until: datetime | None = None
    """Until then, a change may be one that a host which is still off has handled long ago."""
    unsure_notes: dict[Path, Any] = field(default_factory=dict)
    """The stored values for ``restore``, which that host may have changed."""
    is_paused: bool = False
    before: dict[Path, Any] = field(default_factory=dict)
    """The values that the run in progress has replaced; None where they were unknown."""
    is_delayed: bool = False
    """True once the run has waited for a step."""
    caused_at: datetime | None = None
    """The time of the change that has triggered the run. Its device may have said more before the run began."""
    did: str | None = None
    """``do`` or ``else``, unless the run has only some of their actions."""
    late_changes: int = 0
    computed: dict[Path, Any] = field(default_factory=dict)
    """The last results of ``compute``."""
    recent: deque[datetime] = field(default_factory=deque)
    chain: tuple[str, ...] = ()
    """The chain of rules that triggered this one."""
    cause: str = ""
    """The clause that was evaluated last."""
    reason: str = ""
    """The outcome of that evaluation, as text."""
    skipped: TracedRun | None = None
    """The last time it was triggered and did not run."""
    done_ahead: datetime | None = None
    """The mark `done` from before the clock went back. It counts again if the clock is stepped past it."""

    def mark_dirty(self, chain: tuple[str, ...]) -> None:
        """Note that an input has changed. `chain` names the rules that caused the change."""
        self.is_dirty = True
        self.chain = max(self.chain, chain, key=len)

    def resolve(self, *codes: str) -> None:
        """End the rule's trouble, if it has one of these codes."""
        if self.trouble is not None and self.trouble.code in codes:
            self.trouble = None

    def suspended_until(self, now: datetime) -> datetime | None:
        """Return the end of a pause or of a suspension after a loop, if one is in force."""
        ends = (self.rule.paused_until, self.state.stopped)
        return max((time for time in ends if time is not None and time > now), default=None)

    def borrows(self, path: Path) -> bool:
        """Return True if the rule has yet to restore this value."""
        if path not in self.rule.borrowed or path not in self.state.earlier:
            return False
        return path in restored_by((*self.steps, *(self.rule.otherwise if self.state.active else ())))

    def keeps_note_of(self, path: Path) -> bool:
        """Return True if the rule knows the value below its own, as a borrower or as a safety rule."""
        if self.rule.is_safety and self.state.active:
            return path in self.state.earlier
        return self.borrows(path)

    def standing(self, path: Path) -> tuple[Any, ...]:
        """Orders the active rules that set `path`. Among equals, the one that began last wins."""
        began = self.state.since
        if not self.rule.is_state and self.state.runs:
            began = self.state.runs[0].time
        return *self.rule.standing(path), began or datetime.min.replace(tzinfo=UTC), self.rule.path.key

    def due(self, now: datetime) -> datetime | None:
        """Return when the rule must be evaluated next."""
        if self.is_dirty:
            return now
        times = [self.schedule_at, self.step_at, self.clock_at, self.repeat_at, self.inputs_at, self.edge_at]
        if self.state.waits is not None or self.state.lost is not None:
            times.append(self.delay_ends_at)
        return min((time for time in times if time is not None), default=None)

    def next_time(self, now: datetime) -> datetime | None:
        """Return the next time of ``at``."""
        return min(filter(None, (moment.next(now, self.rule.place) for _, moment in self.times)), default=None)

    @property
    def awaits_inputs(self) -> bool:
        """True if a rule with ``when`` or ``at`` has to notice a change of its other inputs."""
        rule = self.rule
        is_under_way = self.steps or self.state.repeat or self.is_in_doubt
        return bool(is_under_way or rule.time_inputs or rule.takes_first or rule.weeks or rule.recent)

    def began_at(self, now: datetime) -> datetime:
        """Return the time from which events count for the ``until`` of a triggered run."""
        started = self.caused_at or next((run.time for run in self.state.runs if run.why != "repeat"), None)
        return started or now - timedelta(seconds=self.rule.repeat_s)

    def read_times(self, facts: Facts, now: datetime) -> None:
        """Update `times`. A value that cannot be trusted still gives its last time, so an alarm rings."""
        self.times = []
        for text, time in self.rule.at:
            if not isinstance(time, FromValue):
                self.times.append((text, time))
            elif (found := time.resolve(facts[time.path].value, self.rule.place)) is not None:
                self.times.append((f"{text} ({facts[time.path].value})", found))
        self.adopt_schedule(now)

    def adopt_schedule(self, now: datetime) -> None:
        """Skip the past of the times that an edit has added to ``at``: they were not missed."""
        state, place = self.state, self.rule.place
        schedule = {f"{text} {place.zone}": moment for text, moment in self.times}
        added = (moment.last(now, place) for key, moment in schedule.items() if key not in state.schedule)
        self.forget_future(now)
        state.done = max(filter(None, (state.done, *added)), default=None)
        state.schedule = list(schedule)

    def forget_future(self, now: datetime) -> None:
        """Disregard the marks that a clock has made which was ahead. A run that has just happened is not repeated."""
        state = self.state
        if state.done is not None and state.done > now:
            ran = [run.time for run in state.runs if now < run.time <= now + REPEATS_AFTER]
            self.done_ahead = self.done_ahead or state.done
            state.done = max(ran, default=now)
            self.resolve("missed")
        state.waits = state.waits and min(state.waits, now)
        state.lost = state.lost and min(state.lost, now)
        if state.repeat is not None:
            state.repeat = replace(state.repeat, due=min(state.repeat.due, now + timedelta(seconds=self.rule.repeat_s)))

    def recall(self, times: StoredTimes, now: datetime) -> None:
        """Take over the deadlines in a stored state."""
        state, rule = self.state, self.rule

        def ending(due: datetime, longest_s: float) -> datetime:
            return times.recall(due, now + timedelta(seconds=longest_s))

        state.waits = state.waits and ending(state.waits, 0)
        state.lost = state.lost and ending(state.lost, 0)
        state.stopped = state.stopped and ending(state.stopped, SUSPENSION.total_seconds())
        if state.repeat is not None:
            state.repeat = replace(state.repeat, due=ending(state.repeat.due, rule.repeat_s))
        if state.progress is not None and state.progress.waits:
            state.progress = replace(state.progress, due=ending(state.progress.due, state.progress.waits[0]))
        for edge in rule.edges:
            if isinstance(mark := state.edges.get(edge.key), datetime):
                state.edges[edge.key] = ending(mark, edge.for_s)
        for path, want in state.wants.items():
            if want.postponed is not None:
                state.wants[path] = replace(want, postponed=ending(want.postponed, rule.hands_s))

    @property
    def was_away(self) -> bool:
        """True if time has passed unseen since the last evaluation."""
        return self.is_first_evaluation or self.has_new_clock

    def distrust(self, now: datetime) -> None:
        """Move no door by the stored state, which may be outdated. Devices get a minute to say how they are."""
        self.unsure_until = now + UNSURE_FOR
        self.late_by = UNKNOWN_AGE
        self.unsure_notes = dict(self.state.earlier)

    def unknown_age(self, time: datetime) -> timedelta:
        """Return the time by which a change may be older than it seems."""
        return UNKNOWN_AGE if self.unsure_until is not None and time < self.unsure_until else timedelta()

    def shift(self, step: ClockStep) -> None:
        """Move the rule's times by a step of the clock."""
        state, now = self.state, step.now
        self.step_at, state.waits, state.stopped, state.lost = (
            time and step.deadline(time) for time in (self.step_at, state.waits, state.stopped, state.lost)
        )
        self.unsure_until = self.unsure_until and self.unsure_until + step.size
        state.repeat = state.repeat and replace(state.repeat, due=step.deadline(state.repeat.due))
        state.progress = state.progress and replace(state.progress, due=step.deadline(state.progress.due))
        state.wants = {path: want.shifted(step) for path, want in state.wants.items()}
        for key, mark in state.edges.items():
            if isinstance(mark, datetime):
                state.edges[key] = step.deadline(mark)
        self.has_new_clock |= step.is_first_setting
        self.recent.clear()
        if state.done is not None and self.done_ahead is not None and self.done_ahead <= now:
            state.done, self.done_ahead = max(state.done, self.done_ahead), None
        self.forget_future(now)
        self.is_dirty = True

    def names(self) -> Sequence[str]:
        """Return the names that the rule's expressions use."""
        return sorted({name for one in self.rule.expressions for name in one.used})

    def record(self, did: str, why: str, facts: Facts, now: datetime, given: Mapping[str, Any]) -> TracedRun:
        """A line of the trace, with the current inputs."""
        rule = self.rule
        names = self.names()
        inputs = {}
        for name, fact in facts.of_names(rule, names, now).items():
            if (recent := rule.recent.get(name)) is not None:
                inputs[recent.text] = input_of(recent, fact)
            else:
                inputs[name] = input_of(rule.inputs[name], fact)
        if of_the_sun := SUN_NAMES.intersection(names) - rule.inputs.keys():
            for name, degrees in sorted(time_values(rule.place, of_the_sun, now).items()):
                inputs[name] = {
                    "of": "the sun's height" if name == "sun" else "the sun's azimuth",
                    "value": round(degrees, 1),
                }
        if "value" in given:
            inputs["value"] = {"of": str(rule.source(given)), "value": given["value"], "time": now}
            if is_answer(rule.source(given), event := given["value"]):
                inputs[ANSWER] = answer_input(event["action"], event["by"], event["via"], now)
        return TracedRun(now, did, why, inputs)

    def watch_clock(self, now: datetime) -> None:
        """Schedule an evaluation at the next minute if a condition uses the clock or the sun."""
        rule = self.rule
        conditions = rule.expressions if rule.computes else (rule.condition, rule.until, rule.only_if)
        conditions = (*conditions, *(edge.condition for edge in rule.edges))
        used = {name for one in conditions if one is not None for name in one.used}
        if used & TIME_NAMES - self.rule.inputs.keys():
            self.clock_at = now.replace(second=0, microsecond=0) + timedelta(minutes=1)

    def condition_changed_at(self, facts: Facts, now: datetime) -> datetime:
        """Return when the condition changed: now, or after a restart, the time of the newest input."""
        if self.is_new or not self.is_first_evaluation:
            return now
        times = [fact.time for fact in facts.of_names(self.rule, self.names(), now).values() if fact.time is not None]
        return min(max(times, default=now), now)

    def begin(self, steps: Sequence[Step], now: datetime, given: Mapping[str, Any], done: frozenset[Path]) -> None:
        """Start a sequence of steps."""
        self.steps = deque(steps)
        self.given = given
        self.done_elsewhere = done
        self.before = {}
        self.is_delayed = False
        self.step_at = now + timedelta(seconds=steps[0].wait_s) if steps else None
