"""Starts, advances and interrupts runs. Pure.

A *run* is one pass through the steps of ``do`` or ``else``. Each step has a delay, and then actions for the
``executor``. After each step, the rule's state records what remains, and how to undo what has begun. For example::

    do: [{valve: true}, 10 min, {valve: false, siren: true}]

During the delay, `progress` has the last step, and `undo_values` has ``valve: false``. If the run is interrupted now,
the valve is closed. The siren stays off, because the run has not touched the siren. ``interruptions`` reads both.
"""

from __future__ import annotations

from collections.abc import Container, Mapping, Sequence
from datetime import datetime, timedelta
from functools import partial
from typing import Any, Final

from kvagents.framework.planning.expression import Expression
from kvagents.rules.arbitration import bids, borrowing
from kvagents.rules.arbitration.outputs import Outputs
from kvagents.rules.engine import asking, footprints
from kvagents.rules.engine.acts import Act, Acts
from kvagents.rules.engine.branches import certain_steps, choose_case
from kvagents.rules.engine.executor import Executor
from kvagents.rules.engine.safety_ends import SafetyEnds
from kvagents.rules.engine.tracing import trace
from kvagents.rules.model.fact import Unknown
from kvagents.rules.model.facts import Facts
from kvagents.rules.model.gaps import Gaps
from kvagents.rules.model.running import Running
from kvagents.rules.model.state import STEP
from kvagents.rules.model.status import NOT_MOVED
from kvagents.rules.parsing.rule import ANSWER, Step, Write
from kvnode.core.path import Path
from kvnode.model.literals import MISFIT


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
        acts = dict(self._acts)
        self._acts.clear()
        for running, act in acts.items():
            rule = act.rule
            is_sole_writer = all(len(self._outputs.writers(device)) == 1 for device in rule.devices)
            are_wishes = rule.author not in act.authors.values()
            is_repeatable = rule.is_idempotent and not rule.moves_doors
            act.may_precede_state = is_repeatable and is_sole_writer and are_wishes
            self._facts.own_writes.share(rule, act.writes, now)
            footprints.add_rest_marks(running, act, self._facts)
        return list(acts.values())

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
        """Start ``do`` or ``else``, or `only` some of the steps."""
        run = running.run
        rule = running.rule
        state = running.state
        certain = certain_steps(rule, rule.steps_of(did) if only is None else only, given, self._facts, now)
        set_again = {act.command for step in certain for act in step.acts if isinstance(act, Write)}
        replaced_values = {
            write.path: run.replaced_values[write.path]
            for write in rule.writes
            if run.steps and write.command in set_again and write.path in run.replaced_values
        }
        last_wants = dict(state.wants)

        running.status.resolve(MISFIT)
        if not rule.undoes_on_restart:
            run.take_undo_values()
        self.interrupt(running, now, except_for=set_again)  # undoing those would make them flicker
        if only is None:
            running.status.resolve(NOT_MOVED)
            footprints.on_start(running, did)
        if did == "do" and only is None:
            bids.on_do(state, last_wants)

        run.start(
            trace(running, did, why, self._facts, now, given),
            only,
            given,
            done_elsewhere=done_elsewhere,
            late_by=late_by,
            scheduled_at=scheduled_at,
            replaced_values=replaced_values,
        )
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
        """Continue a partial run as an ordinary ``do``, whose next step is `due` then."""
        if running.run.steps:
            running.run.continue_as_do(due)
            self.save_progress(running, now)
            self.advance(running, now)

    def _branch(self, running: Running, step: Step, now: datetime) -> None:
        """Go on with one case. A condition without a result cancels the run."""
        try:
            text, steps = choose_case(running.rule, step, list(running.run.steps), running.run.given, self._facts, now)
        except Unknown as error:
            running.status.report(error.code, f"the run is cancelled, because a branch is unknown: {error}")
            self.interrupt(running, now)
        else:
            running.run.choose(text, steps)

    def remember(self, running: Running, now: datetime) -> None:
        """Note the values that ``restore`` puts back."""
        outputs = self._outputs
        borrowing.before_do(running, lambda write: outputs.base_value(running, write, now), outputs.device_agents)

    def advance(self, running: Running, now: datetime) -> None:
        """Take the steps that are due."""
        run = running.run
        self._questions.receive(running)
        while run.steps and run.step_at is not None:
            if run.step_at > now or run.awaits_clock:
                late_by = self._reached_ago(running, run.steps[0], run.step_at, now)
                if late_by is None:
                    return
                run.end_wait(late_by, now)
            since = run.step_at
            step = run.take_step()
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
        run.schedule(since)
        self.save_progress(running, now)
        if step is None or step.length is None:
            return
        try:
            wait_s = self._facts.evaluate(running.rule, step.length, now, run.given)
        except Unknown as error:
            running.status.report(error.code, f"the run is cancelled, because a delay is unknown: {error}")
            self.interrupt(running, now)
        else:
            run.schedule(since, wait_s)
            self.save_progress(running, now)

    def interrupt(self, running: Running, now: datetime, except_for: Container[Path] = ()) -> None:
        """Drop the remaining steps, and undo what the run has begun."""
        self._undo(running, now, except_for)
        self._executor.end_question(running)
        running.run.cancel()

    def _undo(self, running: Running, now: datetime, except_for: Container[Path] = ()) -> None:
        writes = {write.command: write for write in running.rule.writes}
        for command, value in running.run.take_undo_values().items():
            if command not in writes:  # the rule has been edited since
                self._acts.write(running, command, value, running.rule.author)
            elif command not in except_for:
                self._executor.undo_write(running, writes[command], value, now)

    def abandon(self, running: Running, now: datetime) -> None:
        """Undo a run so far, because the rule or the agent stops. Doors do not move."""
        values = running.state.undo_values
        doors = [
            write.command
            for write in running.rule.writes
            if write.command in values and write.profile.needs_cause(values[write.command])
        ]
        self._undo(running, now, except_for=doors)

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
        running.run.save(lambda write: self._executor.value_of(running, write, now))
        self.note_ends(running, now)

    def note_ends(self, running: Running, now: datetime) -> None:
        """Record in the footprint what the rule has yet to do at each output."""
        end_of = partial(self._executor.end_of, running, now=now)
        footprints.note_ends(running, self._facts, self._outputs, end_of, now)
