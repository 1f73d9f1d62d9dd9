"""Starts, advances and interrupts runs. Pure.

A *run* is one pass through the steps of ``do`` or ``else``. Each step has a delay, and then actions for the
``executor``. After each step, the rule's state records what remains, and how to undo what has begun. For example::

    do: [{valve: true}, 10 min, {valve: false, siren: true}]

During the delay, `progress` has the last step, and `finish` has ``valve: false``. If the run is interrupted now, the
valve is closed. The siren stays off, because the run has not touched it. ``interruptions`` reads both.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Container, Mapping, Sequence
from contextlib import suppress
from datetime import datetime, timedelta
from typing import Any, Final

from kvagents.framework.planning.expression import Expression
from kvagents.rules.arbitration.outputs import Outputs
from kvagents.rules.arbitration.reconciler import NOT_MOVED
from kvagents.rules.engine import asking
from kvagents.rules.engine.acts import Act, Acts
from kvagents.rules.engine.branches import certain_steps, choose_case
from kvagents.rules.engine.executor import Executor
from kvagents.rules.engine.places import last_writes
from kvagents.rules.engine.safety_ends import SafetyEnds
from kvagents.rules.engine.tracing import trace
from kvagents.rules.model.facts import Facts, Unknown
from kvagents.rules.model.footprint import Undone
from kvagents.rules.model.gaps import Gaps
from kvagents.rules.model.running import RuleError, Running
from kvagents.rules.model.state import MAX_RUNS, STEP, PendingSteps
from kvagents.rules.parsing.rule import ANSWER, Earlier, Step, Write, restored_by
from kvnode.core.path import Path
from kvnode.model.literals import MISFIT, Misfit


class Steps:
    """The runs of all rules of one engine."""

    def __init__(
        self, facts: Facts, gaps: Gaps, outputs: Outputs, acts: Acts, executor: Executor, questions: asking.Asking
    ) -> None:
        self._facts: Final = facts
        self._gaps: Final = gaps
        self._outputs: Final = outputs
        self._acts: Final = acts
        self._executor: Final = executor
        self._questions: Final = questions
        self.safety_ends: Final = SafetyEnds(facts, outputs)

    def take(self, now: datetime) -> list[Act]:
        """Return the actions collected since the last call."""
        self._outputs.settle(now)
        acts = list(self._acts.values())
        self._acts.clear()
        for act in acts:
            rule = act.rule
            is_sole_writer = all(len(self._outputs.writers(device)) == 1 for device in rule.devices)
            are_wishes = rule.author not in act.authors.values()
            is_repeatable = rule.is_idempotent and not rule.moves_doors
            act.may_precede_state = is_repeatable and is_sole_writer and are_wishes
            self._facts.own_writes.share(rule, act.writes, now)
        return acts

    def start(
        self,
        running: Running,
        did: str,
        why: str,
        now: datetime,
        given: Mapping[str, Any],
        done_elsewhere: frozenset[Path] = frozenset(),
        *,
        only: Sequence[Step] | None = None,
        late_by: timedelta = timedelta(),
        scheduled_at: datetime | None = None,
    ) -> None:
        """Start ``do`` or ``else``, or `only` these steps, which are a part of them."""
        run = running.run
        rule = running.rule
        state = running.state
        steps: Sequence[Step] = rule.do if did == "do" else rule.otherwise
        if only is not None:
            steps = only
        certain = certain_steps(rule, steps, given, self._facts, now)
        set_again = {act.command for step in certain for act in step.acts if isinstance(act, Write)}
        before = dict(run.before) if run.steps else {}
        old_wants = dict(state.wants)
        running.clear_error(MISFIT)
        if not rule.undoes_on_restart:
            state.undo_values = {}
        self.interrupt(running, now, except_for=set_again)  # undoing those would make them flicker
        if only is None:
            running.clear_error(NOT_MOVED)
            state.is_edited = False
            state.forget_undone()
        if did == "do" and only is None:
            state.footprint = {}
            state.taken_steps = []
            state.former_authors = []
            # The last run's values are dropped, apart from those that have just undone it.
            state.wants = {path: want for path, want in state.wants.items() if want is not old_wants.get(path)}
        state.runs = [trace(running, did, why, self._facts, now, given), *state.runs][:MAX_RUNS]
        run.begin(steps, now, given, done_elsewhere)
        run.predates_start = False
        run.late_by = late_by
        run.scheduled_at = scheduled_at
        run.did = did if only is None else None
        run.before = {
            write.path: before[write.path]
            for write in rule.writes
            if write.command in set_again and write.path in before
        }
        self._schedule(running, now, now)
        self.advance(running, now)
        if did == "else" and rule.is_safety:
            for write, value in self.safety_ends.bridges(running):
                self._executor.undo_write(running, write, value, now)
        self._outputs.settle(now)

    def miss(self, running: Running, due: datetime, why: str) -> None:
        """Give up the values of a ``do`` that was `due` too long ago."""
        self._executor.miss(running, running.rule.do, due, why)

    def reschedule(self, running: Running, due: datetime, now: datetime) -> None:
        """Make the steps that a partial run has left the rest of an ordinary ``do``. The next one is `due` then."""
        run = running.run
        if run.steps:
            run.did = "do"
            run.step_at = due
            run.late_by = timedelta()
            self.save_progress(running, now)
            self.advance(running, now)

    def _branch(self, running: Running, step: Step, now: datetime) -> None:
        """Go on with one case. A condition without a result cancels the run."""
        try:
            text, steps = choose_case(running.rule, step, list(running.run.steps), running.run.given, self._facts, now)
        except Unknown as error:
            running.error = RuleError(error.code, f"the run is cancelled, because a branch is unknown: {error}")
            self.interrupt(running, now)
        else:
            running.run.steps = deque(steps)
            running.state.runs[0].chose.append(text)

    def remember(self, running: Running, now: datetime) -> None:
        """Note the values that ``restore`` puts back. A run in progress has changed them, so its notes stay."""
        rule = running.rule
        unrestored = restored_by(running.run.steps)
        if rule.is_state and rule.moves_doors:  # a lost sensor ends the rule, but restores no door
            unrestored |= {path for path, want in running.state.wants.items() if not want.is_restored}
        earlier = {path: value for path, value in running.state.restore_values.items() if path in unrestored}
        for write in rule.writes:
            is_unenforced = rule.is_safety and write.command not in self._outputs.device_agents
            if (isinstance(write.value, Earlier) or is_unenforced) and write.path not in earlier:
                earlier[write.path] = self._outputs.base_value(running, write, now)
        running.state.restore_values = earlier

    def advance(self, running: Running, now: datetime) -> None:
        """Take the steps that are due."""
        run = running.run
        self._questions.receive(running)
        while run.steps and run.step_at is not None:
            if run.step_at > now or run.awaits_time_server:
                late_by = self._reached_ago(running, run.steps[0], run.step_at, now)
                if late_by is None:
                    return
                run.step_at = now
                run.awaits_time_server = False
                run.late_by = late_by
            step = run.steps.popleft()
            if running.rule.branches and run.did == "do":
                running.state.taken_steps.append(step.number)
            since = run.step_at
            run.is_delayed |= step.wait_s > 0
            if asking.reads_answer(running.rule, step.until) or not run.steps:
                self._executor.end_question(running)
            if step.cases:
                self._branch(running, step, now)
            self._executor.execute(running, step, since - run.late_by, now)
            self._schedule(running, since, now)

    def _schedule(self, running: Running, since: datetime, now: datetime) -> None:
        """Set the time of the next step. A computed delay without a result cancels the run."""
        run = running.run
        step = run.steps[0] if run.steps else None
        run.step_at = None if step is None else since + timedelta(seconds=step.wait_s)
        self.save_progress(running, now)
        if step is None or step.length is None:
            return
        try:
            wait_s = self._facts.evaluate(running.rule, step.length, now, run.given)
        except Unknown as error:
            running.error = RuleError(error.code, f"the run is cancelled, because a delay is unknown: {error}")
            self.interrupt(running, now)
        else:
            run.step_at = since + timedelta(seconds=min(max(wait_s, 0), step.wait_s))
            self.save_progress(running, now)

    def interrupt(self, running: Running, now: datetime, except_for: Container[Path] = ()) -> None:
        """Drop the remaining steps, and undo what the run has begun."""
        self.undo(running, now, except_for)
        self._executor.end_question(running)
        running.run.steps.clear()
        running.run.step_at = None
        running.state.progress = None

    def undo(self, running: Running, now: datetime, except_for: Container[Path] = ()) -> None:
        """Undo what the run has begun."""
        writes = {write.command: write for write in running.rule.writes}
        for command, value in running.state.undo_values.items():
            if command not in writes:  # the rule has been edited since
                self._acts.write(running, command, value, running.rule.author)
            elif command not in except_for:
                self._executor.undo_write(running, writes[command], value, now)
        running.state.undo_values = {}
        running.run.before = {}

    def note_undoing(self, running: Running, now: datetime) -> None:
        """Note the values that an interruption is about to undo, unless a person or a rule has replaced them."""
        state = running.state
        outputs = self._outputs
        for write in running.rule.writes:
            setting = state.footprint.get(write.path)
            if setting is None or state.undo_values.get(write.command, setting.value) == setting.value:
                continue
            if write.needs_cause(setting.value) or outputs.is_changed_by_rule(running, write.path, setting):
                continue
            if not outputs.is_changed_by_hand(running, write.path, setting):
                setting.undone = Undone(setting.value, now)

    def abandon(self, running: Running, now: datetime) -> None:
        """Undo what a run has begun, because its rule or its agent stops. Doors stay as they are."""
        finish = running.state.undo_values
        doors = [
            write.command
            for write in running.rule.writes
            if write.command in finish and write.habits.needs_cause(finish[write.command])
        ]
        self.undo(running, now, except_for=doors)

    def _reached_ago(self, running: Running, step: Step, due: datetime, now: datetime) -> timedelta | None:
        """Return how long ago a step's ``until`` has ended its wait, or None if the wait goes on."""
        if step.until is None:
            return None
        run = running.run
        began = due - timedelta(seconds=step.wait_s)
        since = began if run.is_delayed else running.began_at(now)
        try:
            is_reached = self._facts.is_reached(running.rule, step.until, since, now, run.given)
        except Unknown:
            self._gaps.doubts(running, STEP, now)
            return None
        age = self._age_of_until(running, step.until, since, now) if is_reached else None
        self._gaps.knows(running, STEP, now)
        return run.late_by if is_reached and began == now else age  # only a real wait is a cause of its own

    def _age_of_until(self, running: Running, until: Expression, since: datetime, now: datetime) -> timedelta:
        answer = running.state.runs[0].inputs.get(ANSWER) if running.state.runs else None
        if answer is not None and asking.reads_answer(running.rule, until):
            age: timedelta = now - answer.get("time", now)
        else:
            age = self._gaps.age(running, STEP, [until], now, running.run.given)
        return max(min(age, now - since), timedelta())

    def save_progress(self, running: Running, now: datetime) -> None:
        """Record the remaining steps in the rule's state, with the values that would undo the run."""
        self._save_run(running, now)
        self.note_ends(running, now)

    def note_ends(self, running: Running, now: datetime) -> None:
        """Record in the footprint what the rule has yet to do at each output."""
        rule = running.rule
        state = running.state
        if not running.is_in_force:
            state.footprint = {path: setting for path, setting in state.footprint.items() if setting.is_dropped}
        if not state.footprint:
            return
        later = last_writes(running.run.steps)
        if state.active:
            later = last_writes(certain_steps(rule, rule.otherwise, {}, self._facts, now)) | later
        for path, setting in state.footprint.items():
            if setting.is_dropped:
                continue
            write = later.get(path)
            setting.is_temporary = write is not None
            setting.is_override = write is not None and isinstance(write.value, Earlier)
            setting.end = None if write is None else self._executor.end_of(running, write, now)

    def _save_run(self, running: Running, now: datetime) -> None:
        run = running.run
        state = running.state
        state.undo_values = {}
        state.progress = None
        if run.step_at is None:
            return
        if run.did is not None:
            waits = tuple(step.wait_s for step in run.steps)
            numbers = tuple(step.number for step in run.steps if running.rule.branches)
            state.progress = PendingSteps(run.did, waits, run.step_at, run.given, numbers)
        for act in (act for step in run.steps for act in step.acts):
            if isinstance(act, Write) and not act.is_action and act.path in run.before:
                with suppress(Unknown, Misfit):
                    final = self._executor.value_of(running, act, now)
                    state.undo_values[act.command] = _undo_value(final, run.before[act.path])


def _undo_value(final: Any, before: Any) -> Any:
    """Return the value for an output that a run has set, and would have left at `final`. It switches nothing on."""
    if not final:
        return final
    if before is not None:
        return before
    return False if final is True else final
