"""Lets a rule go on after a restart, a takeover, an edit or a lost sensor. Pure.

Whatever the interruption was, the same three things follow. docs/internals/interruptions.md has the table.

1. The run is resumed from its `progress`, unless its next step is too late.
2. The rule is evaluated, which may end it. So are all others, since one of them may have a newer value.
3. The rule catches up, by its footprint: it sets what the interruption has undone or an edit has changed, and releases
   the outputs that it has dropped.

For example, ``do: [{valve: true}, 10 min, {valve: false}]`` is stopped after 2 minutes. That closes the valve, and the
footprint notes ``true`` as undone. After a start in minute 5, the valve opens again, and closes in minute 10.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from datetime import datetime, timedelta
from typing import Any, Final

from kvagents.framework import shown
from kvagents.rules.arbitration.debts import MISSED
from kvagents.rules.arbitration.outputs import Outputs
from kvagents.rules.arbitration.reconciler import NOT_MOVED
from kvagents.rules.engine import places
from kvagents.rules.engine.executor import Executor
from kvagents.rules.engine.meetings import question_of
from kvagents.rules.engine.steps import Steps
from kvagents.rules.model.facts import Facts, Unknown
from kvagents.rules.model.footprint import Setting, Undone, is_level, source_of
from kvagents.rules.model.running import UNKNOWN_AGE, RuleError, Running
from kvagents.rules.model.state import PendingSteps, Want
from kvagents.rules.parsing.rule import DEFAULT_LATE_S, Earlier, Send, Step, Write, are_levels
from kvnode.core.path import Path
from kvnode.model.literals import Misfit
from kvnode.model.sources import Quality

Dropped = Mapping[Path, Setting]


class Interruptions:
    """Resumes the rules of one engine."""

    def __init__(self, facts: Facts, outputs: Outputs, steps: Steps, executor: Executor) -> None:
        self._facts: Final = facts
        self._outputs: Final = outputs
        self._steps: Final = steps
        self._executor: Final = executor

    # -- the run ---------------------------------------------------------------------------------------------------

    def resume(self, running: Running, question: Path | None, now: datetime) -> None:
        """Take up the stored run of a rule. If it cannot go on, withdraw the `question` that it has waited for."""
        state = running.state
        if state.lapsed:  # the delayed steps of its else are not stored
            for setting in state.footprint.values():
                setting.is_dropped |= setting.end is not None
        self.report_lost_time(running, now)
        self._resume(running, now)
        self._steps.note_ends(running, now)
        if question is not None and not running.run.steps:
            self._executor.withdraw_question(running, question)

    def report_lost_time(self, running: Running, now: datetime) -> None:
        """Open an error if a stop has taken more from a run than both ``late`` and ten minutes."""
        progress = running.state.progress
        undone = _undone(running)
        if progress is None or not undone or self._facts.awaits_time_server:
            return
        lost_s = (min(now, progress.end) - min(value.time for value in undone.values())).total_seconds()
        if lost_s > max(running.rule.late_s, DEFAULT_LATE_S):
            outputs = ", ".join(map(str, undone))
            running.error = RuleError(MISSED, f"a stop has cut {lost_s / 60:.0f} minutes from the run of {outputs}")

    def end_if_late(self, running: Running, now: datetime) -> None:
        """Give up a run whose next step is too late, now that the time is known."""
        if running.run.step_at is not None and running.is_too_late(running.run.step_at, self._facts, now):
            self.resume(running, question_of(running.state), now)

    def end_after_unmeasured_outage(self, running: Running, now: datetime) -> None:
        """Give up a run that would have to set a device again, although no clock says how long the host was off."""
        state = running.state
        if not running.run.predates_start or not running.run.steps or state.active:
            return
        outputs = [str(path) for path, setting in state.footprint.items() if self._may_be_lost(path, setting)]
        if outputs:
            self._steps.abandon(running, now)
            self._steps.interrupt(running, now)
            state.forget_undone()
            why = "no time server has said how long the power was off"
            running.error = RuleError(MISSED, f"the run of {', '.join(outputs)} was cut short: {why}")

    def _may_be_lost(self, path: Path, setting: Setting) -> bool:
        if not setting.is_temporary:
            return False
        is_away = self._facts[path].problem == Quality.LOST
        return is_away or setting.undone is not None or self._outputs.device_agents.has_lost(setting.command)

    def take_back(self, running: Running, values: Mapping[Path, Any], now: datetime) -> None:
        """Correct the outputs that an outdated run has changed. Doors stay as they are."""
        for write in {write.path: write for write in running.rule.writes if write.path in values}.values():
            if not write.is_action and not write.habits.needs_cause(values[write.path]):
                self._executor.undo_write(running, write, values[write.path], now)

    def _resume(self, running: Running, now: datetime) -> None:
        rule = running.rule
        state = running.state
        progress = running.state.progress
        if progress is None and state.runs:  # an earlier version stored the results of steps that had not begun, too
            waiting = {write.command for write in rule.writes if write.path not in state.runs[0].wrote}
            state.undo_values = {
                command: value for command, value in state.undo_values.items() if command not in waiting
            }
        steps = () if progress is None else progress.remaining(rule)
        can_continue = steps and state.runs and not running.suspended_until(now)
        if progress is None or not can_continue:
            state.is_edited &= progress is None
            self._steps.abandon(running, now)
            self._steps.interrupt(running, now)
            return
        can_skip_ahead = _undone(running) and are_levels(steps) and now < progress.end
        if can_skip_ahead or not running.is_too_late(progress.due, self._facts, now):
            self._continue(running, steps, progress, now)
            return
        self._steps.abandon(running, now)
        self._steps.interrupt(running, now)
        state.is_edited = False
        self._switch_off_overdue(running, steps, progress.due, now)
        has_same_effect = all(_is_wanted(act, state.wants.get(act.path)) for step in steps for act in step.acts)
        if not has_same_effect:
            self._report_missed(running, steps, progress.due)

    def _report_missed(self, running: Running, steps: Sequence[Step], due: datetime) -> None:
        """Open an error for the rest of a run. For plain values, it lasts only while their devices differ."""
        why = "the rest of a run was missed while the agent was down"
        if running.rule.is_state or not are_levels(steps):
            running.error = RuleError(MISSED, why)
            return
        last_acts = {act.path: act for step in steps for act in step.acts}
        undone = tuple(act for act in last_acts.values() if not _is_wanted(act, running.state.wants.get(act.path)))
        self._executor.miss(running, [Step(acts=undone)], due, why)

    def _continue(self, running: Running, steps: Sequence[Step], progress: PendingSteps, now: datetime) -> None:
        finish = running.state.undo_values
        running.run.begin(steps, now, progress.given, frozenset())
        running.run.before = {
            write.path: finish[write.command] for write in running.rule.writes if write.command in finish
        }
        running.run.did = progress.did
        running.run.step_at = min(progress.due, now + timedelta(seconds=steps[0].wait_s))
        # A run that has switched something on must not be late in switching it off.
        running.run.awaits_time_server = self._facts.awaits_time_server and not finish
        self._steps.save_progress(running, now)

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
            switches_off = write.value is False and not write.is_action
            if is_on and switches_off and not write.habits.needs_cause(False):
                self._executor.undo_write(running, write, False, now)

    # -- the outputs -----------------------------------------------------------------------------------------------

    def before_evaluation(self, running: Running, now: datetime) -> Dropped:
        """Return the outputs that a resumed rule has dropped, and note the values of those that it now borrows."""
        rule = running.rule
        state = running.state
        dropped = {path: setting for path, setting in state.footprint.items() if setting.is_dropped}
        for path, setting in dropped.items():
            del state.footprint[path]
            state.wants.pop(path, None)
            if setting.is_override and setting.end is not None:
                setting.end = state.restore_values.get(path, setting.end)
        if state.is_edited and running.is_in_force:
            for write in rule.writes:
                if write.path in rule.restored_outputs and write.path not in state.footprint:
                    state.restore_values[write.path] = self._outputs.base_value(running, write, now)
        return dropped

    def release(self, running: Running, dropped: Dropped, now: datetime) -> None:
        """Give the dropped outputs their ends, and report one that cannot get it."""
        for path, setting in dropped.items():
            if path in running.state.wants:
                continue  # a run has set it just now
            self._outputs.release(running, path, setting, now)
            is_part = any(other.device == setting.device and other.end is not None for other in dropped.values())
            if setting.is_temporary and setting.end is None and not is_part:
                what = f"{path} stays at {shown(setting.value)}"
                running.error = RuleError(NOT_MOVED, f"{what}: an edit has taken it from the rule, so set it yourself")

    def catch_up(self, running: Running, now: datetime) -> None:
        """Set what an interruption has undone or an edit has changed, once the rule knows that it goes on."""
        state = running.state
        run = running.run
        if not (state.is_edited or _undone(running)) or self._must_wait(running, now):
            return
        reopened = self._to_set_again(running)
        writes = dict(reopened)
        is_in_do = bool(state.runs) and state.runs[0].did == "do"
        if state.is_edited and is_in_do and running.is_in_force:
            run.given = running.slot_values() or run.given
            writes |= self._changed(running, now)
        sources = {path: state.footprint[path].source for path in reopened if writes[path] is reopened[path]}
        state.is_edited = False
        state.forget_undone()
        if not writes:
            return
        run.is_delayed = True  # this makes them wishes, since a device may still be reconnecting
        # The unknown age keeps them from moving a door, also through a helper and another rule.
        self._executor.execute(running, Step(acts=tuple(writes.values())), now - UNKNOWN_AGE, now)
        for path, source in sources.items():
            state.footprint[path].source = source
        self._steps.save_progress(running, now)

    def _must_wait(self, running: Running, now: datetime) -> bool:
        if running.suspended_until(now) or running.run.awaits_time_server:
            return True
        return running.is_in_doubt and not (running.state.active and running.rule.keeps_when_stale)

    def _to_set_again(self, running: Running) -> dict[Path, Write]:
        """Return the undone values that a later step will still end, unless something else has set their outputs."""
        later = places.last_writes(running.run.steps)
        writes = {}
        for path, undone in _undone(running).items():
            setting = running.state.footprint[path]
            if path not in later or self._outputs.is_changed_by_rule(running, path, setting):
                continue
            if not self._outputs.is_changed_by_hand(running, path, setting):
                writes[path] = replace(later[path], value=undone.value, dimming=None)
        return writes

    def _changed(self, running: Running, now: datetime) -> dict[Path, Write]:
        """Return the actions up to the run's place that differ from those which were carried out."""
        rule = running.rule
        writes = {}
        for path, write in places.writes_in_force(running, list(running.run.steps)).items():
            setting = running.state.footprint.get(path)
            if setting is not None and setting.source == source_of(rule, write):
                continue
            if is_level(rule, write):
                if rule.is_safety or not self._waits_behind_person(running, write, now):
                    writes[path] = write
            elif write.shows_position and not rule.is_safety:
                writes[path] = write  # it is withheld, with an error for as long as the door differs
            elif write.habits.needs_cause(write.value) and path not in running.state.runs[0].wrote:
                running.error = RuleError(NOT_MOVED, f"{path} was not set, because an edit moves no door")
        return writes

    def _waits_behind_person(self, running: Running, write: Write, now: datetime) -> bool:
        """Return True if a person has changed the device. The new value then replaces the overruled wish."""
        state = running.state
        for path, setting in state.footprint.items():
            if setting.device != write.device or not self._outputs.is_changed_by_hand(running, path, setting):
                continue
            wish = state.wants.get(path)
            with suppress(Unknown, Misfit):
                if wish is not None and wish.is_wish and setting.undone is None:
                    state.wants[write.path] = replace(wish, value=self._executor.value_of(running, write, now))
            return True
        return False


def _undone(running: Running) -> dict[Path, Undone]:
    return {path: setting.undone for path, setting in running.state.footprint.items() if setting.undone is not None}


def _is_wanted(act: Write | Send, want: Want | None) -> bool:
    """Return True if an action would set what its rule has last set."""
    if isinstance(act.value, Earlier):
        return want is None or want.is_restored
    return isinstance(act, Write) and want is not None and want.value == act.value
