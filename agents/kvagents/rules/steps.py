"""Carries out the steps of a run, and collects the resulting commands and events. Pure.

A run that is interrupted undoes what it has begun, and starts nothing. If its agent was only restarted, the remaining
steps keep their times. After a crash or a takeover, the run goes on as it was.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Container, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from datetime import datetime, timedelta
from typing import Any, Final

from kvagents.framework import AttributeProblem
from kvagents.framework.planning.expression import Expression
from kvagents.framework.toolbox.inbox import asks
from kvagents.rules import asking
from kvagents.rules.acts import Act, Acts
from kvagents.rules.facts import Facts, Unknown
from kvagents.rules.outputs import Outputs
from kvagents.rules.rule import Earlier, Rule, Send, Step, Write, restored_by
from kvagents.rules.running import Running, Trouble
from kvagents.rules.state import MAX_RUNS, PendingSteps, Want
from kvagents.rules.values import filled
from kvnode.core.path import Path
from kvnode.data.literals import MISFIT, Misfit

_RIVAL_PARTS: Final = ("colour", "colour_temp")
"""Setting one of these parts of a light cancels the other."""


class Steps:
    """The runs of all rules of one engine."""

    def __init__(self, facts: Facts, outputs: Outputs, acts: Acts) -> None:
        self._facts: Final = facts
        self._outputs: Final = outputs
        self._acts: Final = acts
        self.asking: Final = asking.Asking()

    def take(self, now: datetime) -> list[Act]:
        """Return the actions collected since the last call."""
        self._outputs.settle(now)
        acts = list(self._acts.values())
        self._acts.clear()
        for act in acts:
            rule = act.rule
            is_sole_writer = all(len(self._outputs.writers(device)) == 1 for device in rule.devices)
            are_wishes = rule.author not in act.authors.values()
            act.may_lead = rule.is_idempotent and is_sole_writer and are_wishes and not rule.moves_doors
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
        only: Callable[[Write | Send], bool] | None = None,
        late_by: timedelta = timedelta(),
    ) -> None:
        """Start ``do`` or ``else``, or `only` some of their actions."""
        rule, state = running.rule, running.state
        steps = rule.do if did == "do" else rule.otherwise
        if only is not None:
            steps = tuple(replace(step, acts=tuple(filter(only, step.acts))) for step in steps)
        certain = self._certain(rule, steps, given, now)
        own = {act.command for step in certain for act in step.acts if isinstance(act, Write)}
        before = {path: value for path, value in running.before.items() if running.steps}
        undone = dict(state.wants)
        running.resolve(MISFIT)
        if not rule.undoes_on_restart:
            state.finish = {}
        self.interrupt(running, now, except_for=own)
        if did == "do" and only is None:
            state.wants = {path: want for path, want in state.wants.items() if want is not undone.get(path)}
        state.runs = [running.record(did, why, self._facts, now, given), *state.runs][:MAX_RUNS]
        running.begin(steps, now, given, done_elsewhere)
        running.late_by = late_by
        running.did = did if only is None else None
        running.before = {
            write.path: before[write.path] for write in rule.writes if write.command in own and write.path in before
        }
        self._schedule(running, now, now)
        self.advance(running, now)
        self._outputs.settle(now)

    def _certain(self, rule: Rule, steps: Sequence[Step], given: Mapping[str, Any], now: datetime) -> Iterator[Step]:
        """Yield the steps that a new run is sure to take. Only a branch at its very start is decided by now."""
        rest = list(steps)
        with suppress(Unknown):
            while rest and rest[0].cases and not rest[0].wait_s:
                _, rest = self._choose(rule, rest[0], rest[1:], given, now)
            while rest:
                yield rest[0]
                rest = rest[1 + sum(case.size for case in rest[0].cases) :]

    def _choose(
        self, rule: Rule, branch: Step, following: Sequence[Step], given: Mapping[str, Any], now: datetime
    ) -> tuple[str, list[Step]]:
        """Return the first case that holds, and the following steps without those of other cases. Raises Unknown."""
        after = following[sum(case.size for case in branch.cases) :]
        start = 0
        for case in branch.cases:
            if case.condition is None or self._facts.holds(rule, case.condition, now, given):
                text = "else" if case.condition is None else f"if {case.condition.text}"
                return text, [*following[start : start + case.size], *after]
            start += case.size
        return "no case", list(after)

    def _branch(self, running: Running, step: Step, now: datetime) -> None:
        """Go on with one case. A condition without a result cancels the run."""
        try:
            text, steps = self._choose(running.rule, step, list(running.steps), running.given, now)
        except Unknown as error:
            running.trouble = Trouble(error.code, f"the run is cancelled, because a branch is unknown: {error}")
            self.interrupt(running, now)
        else:
            running.steps = deque(steps)
            running.state.runs[0].chose.append(text)

    def remember(self, running: Running, now: datetime) -> None:
        """Note the values that ``restore`` puts back. A run in progress has changed them, so its notes stay."""
        rule = running.rule
        unrestored = restored_by(running.steps)
        if rule.is_state and rule.moves_doors:  # a lost sensor ends the rule, but restores no door
            unrestored |= {path for path, want in running.state.wants.items() if not want.is_restored}
        earlier = {path: value for path, value in running.state.earlier.items() if path in unrestored}
        for write in rule.writes:
            is_unenforced = rule.is_safety and write.command not in self._outputs.listeners
            if (isinstance(write.value, Earlier) or is_unenforced) and write.path not in earlier:
                earlier[write.path] = self._outputs.unborrowed(running, write, now)
        running.state.earlier = earlier

    def advance(self, running: Running, now: datetime) -> None:
        """Take the steps that are due."""
        self.asking.receive(running)
        while running.steps and running.step_at is not None:
            if running.step_at > now:
                if not self._is_over(running, running.steps[0], running.step_at, now):
                    return
                running.step_at = now
                running.late_by = timedelta()  # what it has waited for is a cause of its own
            step, since = running.steps.popleft(), running.step_at
            running.is_delayed |= step.wait_s > 0
            if asking.reads_answer(running.rule, step.until) or not running.steps:
                self._withdraw(running, asking.end(running))
            if step.cases:
                self._branch(running, step, now)
            self._take_step(running, step, since - running.late_by, now)
            self._schedule(running, since, now)

    def _take_step(self, running: Running, step: Step, due: datetime, now: datetime) -> None:
        for act in step.acts:
            try:
                self._carry_out(running, act, due, now)
            except Unknown as error:
                running.trouble = Trouble(error.code, f"{act.path} is not set: {error}")
            except Misfit as error:
                running.trouble = Trouble(MISFIT, f"{act.path} is not set: {error}")
        if step.acts:
            self._outputs.settle(now)
        for act in step.acts:
            if isinstance(act, Write) and (other := self._outputs.held_back_by(running, act, now)):
                running.state.runs[0].held[act.path] = other
        if running.steps and running in self._acts:
            self._facts.own_writes.note(running.rule, self._acts[running].writes, now)

    def _schedule(self, running: Running, since: datetime, now: datetime) -> None:
        """Set the time of the next step. A computed delay without a result cancels the run."""
        step = running.steps[0] if running.steps else None
        running.step_at = None if step is None else since + timedelta(seconds=step.wait_s)
        self._note_progress(running, now)
        if step is None or step.length is None:
            return
        try:
            wait_s = self._facts.evaluate(running.rule, step.length, now, running.given)
        except Unknown as error:
            running.trouble = Trouble(error.code, f"the run is cancelled, because a delay is unknown: {error}")
            self.interrupt(running, now)
        else:
            running.step_at = since + timedelta(seconds=min(max(wait_s, 0), step.wait_s))
            self._note_progress(running, now)

    def interrupt(self, running: Running, now: datetime, except_for: Container[Path] = ()) -> None:
        """Drop the remaining steps, and undo what the run has begun."""
        self.undo(running, now, except_for)
        self._withdraw(running, asking.end(running))
        running.steps.clear()
        running.step_at = running.state.progress = None

    def _withdraw(self, running: Running, question: Path | None) -> None:
        if question is not None:
            self._acts[running].withdrawn.append(question)

    def _ask(self, running: Running, path: Path, message: dict[str, Any], now: datetime) -> dict[str, Any]:
        """Return a message as a question, in the place of the run's last one. One with a mistake has no buttons."""
        self._withdraw(running, asking.end(running))
        try:
            return self.asking.ask(running, path, message, now)
        except AttributeProblem as error:
            if not running.rule.problems:  # or else its plan has reported it
                running.trouble = Trouble(MISFIT, f"the message at {path} has no buttons: {error}")
            return {key: value for key, value in message.items() if key != "actions"}

    def undo(self, running: Running, now: datetime, except_for: Container[Path] = ()) -> None:
        """Undo what the run has begun."""
        writes = {write.command: write for write in running.rule.writes}
        for command, value in running.state.finish.items():
            if command not in writes:  # the rule has been edited since
                self._acts.write(running, command, value, running.rule.author)
            elif command not in except_for:
                self._undo_write(running, writes[command], value, now)
        running.state.finish, running.before = {}, {}

    def _undo_write(self, running: Running, write: Write, value: Any, now: datetime) -> None:
        is_restored = isinstance(write.value, Earlier) and running.state.earlier.get(write.path) is not None
        if is_restored:
            value = running.state.earlier[write.path]  # another rule may have set it meanwhile
        is_hold = running.rule.is_safety and running.state.active
        want = Want(value, now, held=True, is_wish=True, is_hold=is_hold, is_restored=is_restored)
        self._outputs.want(running, write, want)

    def take_back(self, running: Running, values: Mapping[Path, Any], now: datetime) -> None:
        """Set outputs right that an outdated run has changed. Doors stay as they are."""
        for write in {write.path: write for write in running.rule.writes if write.path in values}.values():
            if not write.is_action and not write.habits.needs_cause(values[write.path]):
                self._undo_write(running, write, values[write.path], now)

    def abandon(self, running: Running, now: datetime) -> None:
        """Undo what a run has begun, because its rule or its agent stops. Doors stay as they are."""
        finish = running.state.finish
        doors = [
            write.command
            for write in running.rule.writes
            if write.command in finish and write.habits.needs_cause(finish[write.command])
        ]
        self.undo(running, now, except_for=doors)

    def resume(self, running: Running, now: datetime) -> None:
        """Take up the stored run of a rule, unless its delays have been edited or its next step is too late."""
        progress = running.state.progress
        self._resume(running, now)
        if progress is not None and not running.steps:
            self._withdraw(running, progress.given.get(asking.QUESTION))

    def _resume(self, running: Running, now: datetime) -> None:
        rule, state, progress = running.rule, running.state, running.state.progress
        if progress is None and state.runs:  # an earlier version stored the results of steps that had not begun, too
            waiting = {write.command for write in rule.writes if write.path not in state.runs[0].wrote}
            state.finish = {command: value for command, value in state.finish.items() if command not in waiting}
        steps = () if progress is None else _remaining(rule, progress)
        if progress is None or not steps or not state.runs or running.suspended_until(now):
            self.abandon(running, now)
            self.interrupt(running, now)
            return
        is_late = (now - progress.due).total_seconds() > rule.late_s
        if state.finish and not is_late:
            self._take_up(running, steps, progress, now)
            return
        self.abandon(running, now)
        self.interrupt(running, now)
        if is_late:
            self._switch_off_overdue(running, steps, progress.due, now)
        if all(_is_wanted(act, state.wants.get(act.path)) for step in steps for act in step.acts):
            return  # undoing has had the same effect
        if is_late:
            running.trouble = Trouble("missed", "the rest of a run was missed while the agent was down")
            return
        self._take_up(running, steps, progress, now)

    def _switch_off_overdue(self, running: Running, steps: Sequence[Step], due: datetime, now: datetime) -> None:
        """Switch off what the missed `steps` would have left off by now. The first of them was `due` at that time."""
        last_writes: dict[Path, Write] = {}
        due -= timedelta(seconds=steps[0].wait_s)
        for step in steps:
            due += timedelta(seconds=step.wait_s)
            if due > now or step.cases:
                break
            last_writes |= {act.path: act for act in step.acts if isinstance(act, Write)}
        for write in last_writes.values():
            is_on = self._facts[write.path].value is True
            if is_on and write.value is False and not write.is_action and not write.habits.needs_cause(False):
                self._undo_write(running, write, False, now)

    def end_if_late(self, running: Running, now: datetime) -> None:
        """Give up a run whose next step is too late, now that the time is known."""
        if running.step_at is not None and (now - running.step_at).total_seconds() > running.rule.late_s:
            self.resume(running, now)

    def _take_up(self, running: Running, steps: Sequence[Step], progress: PendingSteps, now: datetime) -> None:
        finish = running.state.finish
        running.begin(steps, now, progress.given, frozenset())
        running.before = {write.path: finish[write.command] for write in running.rule.writes if write.command in finish}
        running.did = progress.did
        running.step_at = min(progress.due, now + timedelta(seconds=steps[0].wait_s))
        self._note_progress(running, now)

    def _is_over(self, running: Running, step: Step, due: datetime, now: datetime) -> bool:
        """Return True if a step's ``until`` ends its wait early."""
        if step.until is None:
            return False
        since = due - timedelta(seconds=step.wait_s) if running.is_delayed else running.began_at(now)
        try:
            return self._facts.is_reached(running.rule, step.until, since, now, running.given)
        except Unknown:
            return False

    def _carry_out(self, running: Running, act: Write | Send, due: datetime, now: datetime) -> None:
        if isinstance(act.value, Earlier) and not self._is_restored(running, act.path, act.value):
            return
        value = self._value(running, act, now)
        run = running.state.runs[0]
        if isinstance(act, Send):
            if asks(act.path, value):
                value = self._ask(running, act.path, value, now)
            run.sent[act.path] = value
            self._acts[running].events.append((act.path, value))
            self._outputs.chains.note(act.path, running.chain, now)
        elif act.path not in running.done_elsewhere or (running.is_delayed and not act.is_action):
            run.wrote[act.path] = value
            if running.steps and act.path not in running.before:
                running.before[act.path] = self._outputs.unborrowed(running, act, now)
            self._want(running, act, value, due, now)

    def _want(self, running: Running, write: Write, value: Any, due: datetime, now: datetime) -> None:
        """Record the value of a step. That for a door keeps the time at which it was `due`, if that is long ago."""
        rule, state = running.rule, running.state
        is_hold = rule.is_safety and state.active
        is_late = write.habits.needs_cause(value) and now - due > self._outputs.listeners.command_age(write.command)
        if is_late and not state.active:
            running.trouble = Trouble("missed", f"{write.path} was not set, because it was too late to move a door")
        follows_week = rule.source(running.given) in rule.weeks
        want = Want(
            value,
            due if is_late and not is_hold else now,
            held=True,
            is_wish=rule.is_state or running.is_delayed or follows_week,
            is_hold=is_hold,
            is_scheduled=follows_week or rule.is_timed(running.given),
            is_restored=isinstance(write.value, Earlier),
        )
        self._outputs.want(running, write, want)

    def _is_restored(self, running: Running, path: Path, part: Earlier) -> bool:
        """Return False for a part that must be left alone, such as the brightness of a lamp that was off."""
        if part.switch is None:
            return True
        earlier = running.state.earlier
        if earlier.get(path) is None or not earlier.get(part.switch):
            return False
        return path[-1] not in _RIVAL_PARTS or earlier[path] != self._facts[path].value

    def _note_progress(self, running: Running, now: datetime) -> None:
        state, did = running.state, running.did
        state.finish, state.progress = {}, None
        if running.step_at is None:
            return
        if did is not None:
            waits = tuple(step.wait_s for step in running.steps)
            numbers = tuple(step.number for step in running.steps if running.rule.branches)
            state.progress = PendingSteps(did, waits, running.step_at, running.given, numbers)
        for act in (act for step in running.steps for act in step.acts):
            if isinstance(act, Write) and not act.is_action and act.path in running.before:
                with suppress(Unknown, Misfit):
                    state.finish[act.command] = _undoing(self._value(running, act, now), running.before[act.path])

    def _value(self, running: Running, act: Write | Send, now: datetime) -> Any:
        """Compute the value of an action. Raises Unknown and Misfit."""

        def evaluate(expression: Expression) -> Any:
            return self._facts.evaluate(running.rule, expression, now, running.given, is_action=True)

        if isinstance(act.value, Earlier):
            if running.state.earlier.get(act.path) is None:
                raise Misfit("it had no value to restore")
            return running.state.earlier[act.path]
        value = filled(act.value, evaluate, Unknown, running.rule.place.local(now))
        return act.domain.fit(value) if isinstance(act, Write) else value


def _is_wanted(act: Write | Send, want: Want | None) -> bool:
    """Return True if an action would set what its rule has last set."""
    if isinstance(act.value, Earlier):
        return want is None or want.is_restored
    return isinstance(act, Write) and want is not None and want.value == act.value


def _remaining(rule: Rule, progress: PendingSteps) -> Sequence[Step]:
    """Return the steps that a stored run has yet to take, or none if their delays have been edited."""
    steps = rule.do if progress.did == "do" else rule.otherwise
    if bool(progress.numbers) != bool(rule.branches):
        return ()
    steps = tuple(step for step in steps if step.number in progress.numbers) or steps[-len(progress.waits) :]
    return steps if tuple(step.wait_s for step in steps) == progress.waits else ()


def _undoing(final: Any, before: Any) -> Any:
    """Return the value for an output that a run has set, and would have left at `final`. It switches nothing on."""
    if not final:
        return final
    if before is not None:
        return before
    return False if final is True else final
