"""The progress of a rule through the steps of its ``do`` or ``else``. Pure.

::

          start, resume                take_step, of the last step; cancel
    IDLE ---------------> IN PROGRESS -------------------------------------> IDLE

Between two steps, :meth:`CurrentRun.save` copies the remaining steps into the stored state, with the *undo values*.
The undo values set back the outputs if the run is cancelled. ``engine.steps`` has an example.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Container, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from typing import Any, Final

from kvagents.framework.planning.stored_times import ClockStep
from kvagents.framework.toolbox.inbox import Answer
from kvagents.rules.model.fact import Unknown
from kvagents.rules.model.state import MAX_RUNS, PendingSteps, State, TracedRun, answer_input
from kvagents.rules.parsing.rule import ANSWER, ANSWERED, UNANSWERED, Rule, Step, Write, are_levels
from kvnode.core.path import Path
from kvnode.model.literals import Misfit

UNKNOWN_AGE: Final = timedelta(days=1)
"""The age assumed for a change whose time is unknown. Such a change is too old to move any door."""
QUESTION: Final = "question"
"""The key of the open question among the variables of a run, and of the question's ID in a message."""
TWIN: Final = "twin question"
"""The key of another host's copy of the question. An answer to either counts."""


@dataclass(slots=True)
class CurrentRun:
    """The run in progress. If no `steps` are left, the other fields describe the last run."""

    _rule: Rule
    _state: State
    late_by: timedelta = timedelta()
    """The time by which the run began too late, as after an outage."""
    predates_start: bool = False
    """True if an earlier instance of the agent has begun the run."""
    caused_at: datetime | None = None
    """The time of the change that has triggered the run. The device may have reported more before the run began."""
    steps: deque[Step] = field(default_factory=deque)
    """The remaining steps."""
    step_at: datetime | None = None
    """The time of the next step. Invariant: set exactly if steps remain."""
    awaits_clock: bool = False
    """True if `step_at` is from before a boot, and may have passed long ago."""
    given: Mapping[str, Any] = field(default_factory=dict)
    """The run's variables, such as ``value``. Invariant: a question is among the variables only while steps remain."""
    done_elsewhere: frozenset[Path] = frozenset()
    """The actions of this run that the other side of a split has carried out."""
    scheduled_at: datetime | None = None
    """The time of ``at``, or the start of the week's slot, that the run is for."""
    replaced_values: dict[Path, Any] = field(default_factory=dict)
    """The values that the run has replaced; None for an unknown value."""
    is_delayed: bool = False
    """True once the run has waited for a step."""
    clause: str | None = None
    """``do`` or ``else``. None if the run has only some of their actions; such a run is not stored."""

    # -- a run begins and ends -------------------------------------------------------------------------------------

    def on_trigger(self, age_s: float, now: datetime) -> None:
        """Note the age of the trigger that is about to start a run."""
        self.caused_at = now - timedelta(seconds=age_s)

    def start(
        self,
        traced: TracedRun,
        only: Sequence[Step] | None,
        given: Mapping[str, Any],
        *,
        done_elsewhere: frozenset[Path],
        late_by: timedelta,
        scheduled_at: datetime | None,
        replaced_values: dict[Path, Any],
    ) -> None:
        """Start the clause that the trace names, or `only` some steps. A whole run makes up for any edit."""
        state = self._state
        state.runs = [traced, *state.runs][:MAX_RUNS]
        self._begin(self._rule.steps_of(traced.did) if only is None else only, given)
        self.clause = traced.did if only is None else None
        self.done_elsewhere = done_elsewhere
        self.predates_start = False
        self.late_by = late_by
        self.scheduled_at = scheduled_at
        self.replaced_values = replaced_values
        if only is None:
            state.is_edited = False
        if self.clause == "do":
            state.taken_steps = []

    def resume(self, progress: PendingSteps, now: datetime, *, awaits_time_server: bool) -> None:
        """Continue a stored run. A run with undo values does not wait for the clock, or a valve would stay open."""
        undo_values = self._state.undo_values
        self._begin(progress.remaining(self._rule), progress.given)
        self.clause = progress.did
        self.done_elsewhere = frozenset()
        self.step_at = min(progress.due, now + timedelta(seconds=self.steps[0].wait_s))
        self.awaits_clock = awaits_time_server and not undo_values
        self.replaced_values = {
            write.path: undo_values[write.command] for write in self._rule.writes if write.command in undo_values
        }

    def _begin(self, steps: Sequence[Step], given: Mapping[str, Any]) -> None:
        self.steps = deque(steps)
        self.given = given
        self.is_delayed = False
        self.awaits_clock = False

    def continue_as_do(self, due: datetime) -> None:
        """Make the steps that a partial run has left the rest of an ordinary ``do``. The next step is `due` then."""
        self.clause = "do"
        self.step_at = due
        self.late_by = timedelta()

    def take_undo_values(self) -> dict[Path, Any]:
        """Remove and return the undo values."""
        values = self._state.undo_values
        self._state.undo_values = {}
        self.replaced_values = {}
        return values

    def cancel(self) -> None:
        """Drop the remaining steps."""
        self.steps.clear()
        self.step_at = None
        self._state.progress = None

    # -- steps -----------------------------------------------------------------------------------------------------

    def schedule(self, since: datetime, wait_s: float | None = None) -> None:
        """Set the time of the next step, if any. A computed `wait_s` is limited by the step's own."""
        self.step_at = None
        if self.steps:
            longest_s = self.steps[0].wait_s
            self.step_at = since + timedelta(seconds=longest_s if wait_s is None else min(max(wait_s, 0), longest_s))

    def end_wait(self, late_by: timedelta, now: datetime) -> None:
        """Make the next step due, because its ``until`` was reached `late_by` ago."""
        self.step_at = now
        self.awaits_clock = False
        self.late_by = late_by

    def take_step(self) -> Step:
        """Remove and return the next step."""
        step = self.steps.popleft()
        if self._rule.branches and self.clause == "do":
            self._state.taken_steps.append(step.number)
        self.is_delayed |= step.wait_s > 0
        return step

    def choose(self, case: str, steps: Iterable[Step]) -> None:
        """Go on with the steps of one case of a branch."""
        self.steps = deque(steps)
        self._state.runs[0].chose.append(case)

    def on_write(self, path: Path, present_value: Callable[[], Any]) -> None:
        """Note the value that the run's first write to an output replaces, if the run may still be cancelled."""
        if self.steps and path not in self.replaced_values:
            self.replaced_values[path] = present_value()

    def save(self, final_value: Callable[[Write], Any]) -> None:
        """Store the remaining steps and the undo values. `final_value` computes the value of a later action."""
        state = self._state
        state.undo_values = {}
        state.progress = None
        if self.step_at is None:
            return
        if self.clause is not None:
            waits = tuple(step.wait_s for step in self.steps)
            numbers = tuple(step.number for step in self.steps if self._rule.branches)
            state.progress = PendingSteps(self.clause, waits, self.step_at, self.given, numbers)
        for act in (act for step in self.steps for act in step.acts):
            if isinstance(act, Write) and not act.is_action and act.path in self.replaced_values:
                with suppress(Unknown, Misfit):
                    state.undo_values[act.command] = _undo_value(final_value(act), self.replaced_values[act.path])

    def writes_in_force(self, rest: Sequence[Step]) -> dict[Path, Write]:
        """Return the last write to each output that ``do`` has made before its `rest`."""
        steps = self._rule.do
        if any(step.cases for step in steps):
            return last_writes(step for step in steps if step.number in self._state.taken_steps)
        return last_writes(steps[: rest[0].number] if rest else steps)

    # -- questions -------------------------------------------------------------------------------------------------

    def ask(self, question: Path) -> None:
        """Wait for the answer to a question."""
        self.given = {**self.given, **UNANSWERED, QUESTION: question}

    def on_answer(self, question: Path, answer: Answer) -> None:
        """Take an answer. After an answer to the twin, the run's own question stays open until the wait ends."""
        if question == self.given[QUESTION]:
            self.end_question()
        self.given = {**self.given, ANSWER: answer.action, ANSWERED: True}
        self._state.runs[0].inputs[ANSWER] = answer_input(answer.action, answer.by, answer.via, answer.time)

    def end_question(self) -> Path | None:
        """Stop waiting for an answer, and return the question that was still open."""
        question: Path | None = self.given.get(QUESTION)
        if question is not None:
            self.given = {name: value for name, value in self.given.items() if name not in (QUESTION, TWIN)}
        return question

    # -- interruptions ---------------------------------------------------------------------------------------------

    def for_edit(self, rule: Rule, state: State) -> CurrentRun:
        """Return the run of the rule's edited text, with the facts that are not stored."""
        return CurrentRun(
            rule, state, late_by=self.late_by, predates_start=self.predates_start, caused_at=self.caused_at
        )

    def on_first_start(self, *, may_be_outdated: bool) -> None:
        """Note that the stored run is an earlier instance's. A run that may be outdated moves no door."""
        self.predates_start = True
        if may_be_outdated:
            self.late_by = UNKNOWN_AGE

    def on_clock_step(self, step: ClockStep) -> None:
        """Keep the length of the present delay."""
        self.step_at = self.step_at and step.deadline(self.step_at)

    def on_clock_trusted(self) -> None:
        """Let the next step come at its time."""
        self.awaits_clock = False

    def merge(self, other: State, question: Path | None) -> bool:
        """Also accept an answer to the `other` host's `question`. Return True if only that host has run.

        The other host's undo values then count.
        """
        if question is not None and self.given.get(QUESTION) not in (None, question):
            self.given = {**self.given, TWIN: question}
        has_only_other_run = other.runs[:1] != self._state.runs[:1] and not self.steps and not self._rule.is_state
        if has_only_other_run:
            self._state.undo_values = other.undo_values
        return has_only_other_run

    def on_edit(self, moved: PendingSteps | None, taken_steps: list[int], now: datetime) -> None:
        """Move the stored run to its place in an edited text, if any. A delay that the edit has ended moves no door."""
        state = self._state
        if moved is not None and state.progress is not None and moved.due < now < state.progress.due:
            moved = replace(moved, due=now)
            self.late_by = UNKNOWN_AGE
        if moved is not None and moved.did == "do" and moved.numbers:
            taken_steps = [number for number in taken_steps if number < moved.numbers[0]]
        state.is_edited = True
        state.progress = moved
        state.taken_steps = taken_steps

    def forget_edit(self) -> None:
        """Leave the values that an edit has changed unset, because the run has been given up."""
        self._state.is_edited = False

    def follow_slot(self, given: Mapping[str, Any]) -> None:
        """Take the variables of a week's present slot, if the rule follows a week."""
        self.given = given or self.given

    def catch_up(self, *, has_writes: bool) -> None:
        """Prepare to set what an edit has changed. The writes are wishes, since a device may still be reconnecting."""
        self._state.is_edited = False
        self.is_delayed |= has_writes

    def drop_undo_values(self, dropped: Container[Path]) -> None:
        """Forget the undo values for some command paths."""
        state = self._state
        state.undo_values = {command: value for command, value in state.undo_values.items() if command not in dropped}

    def follow_declarations(self) -> None:
        """Use the present command path of each output, which its agent may have declared since the run began."""
        state = self._state
        for write in self._rule.writes:
            setting = state.footprint.get(write.path)
            if setting is not None and setting.command in state.undo_values:
                state.undo_values[write.command] = state.undo_values.pop(setting.command)

    def across_trial(self) -> None:
        """Leave the undoing to the old controller, which finishes its run too. Only levels may be set twice."""
        state = self._state
        state.undo_values = {}
        if state.progress is not None and not self._rule.is_state:
            state.progress = state.progress if are_levels(state.progress.remaining(self._rule)) else None

    def derive_taken_steps(self, wrote: Mapping[Path, Any], rest: Sequence[Step]) -> None:
        """Work out the branches that a state of release 0.7 has taken before the `rest`, from the written values."""
        if self._rule.branches:
            passed = self._rule.do[: rest[0].number] if rest else self._rule.do
            self._state.taken_steps = [step.number for step in passed if _has_written(step, wrote)]


def last_writes(steps: Iterable[Step]) -> dict[Path, Write]:
    """Return the last write to each output."""
    return {act.path: act for step in steps for act in step.acts if isinstance(act, Write)}


def _has_written(step: Step, wrote: Mapping[Path, Any]) -> bool:
    for path, write in last_writes([step]).items():
        if path not in wrote or (write.is_constant and write.value != wrote[path]):
            return False
    return True


def _undo_value(final: Any, replaced: Any) -> Any:
    """Return the value for an output that a run would have left at `final`. An undo value switches nothing on."""
    if not final:
        return final
    if replaced is not None:
        return replaced
    return False if final is True else final
