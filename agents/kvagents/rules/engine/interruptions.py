"""Lets a rule go on after a restart, a takeover, an edit or a lost sensor. Pure.

Whatever the interruption was, the same three things follow. docs/internals/interruptions.md has the table.

1. The run is resumed from its `progress`, unless its next step is too late.
2. The rule is evaluated, and may end. All other rules are evaluated too, since a rival may have a newer value.
3. The rule catches up, by its footprint: the values that the interruption has undone or an edit has changed are set,
   and the dropped outputs are released.

For example, ``do: [{valve: true}, 10 min, {valve: false}]`` is stopped after 2 minutes. The valve is closed, and the
footprint notes ``true`` as undone. After a start in minute 5, the valve opens again, and closes in minute 10.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from datetime import datetime, timedelta
from typing import Any, Final

from kvagents.framework.toolbox.partings import Parting, last_value, without_idle_parts
from kvagents.rules.arbitration import bids, borrowing
from kvagents.rules.arbitration.outputs import Outputs
from kvagents.rules.engine import footprints
from kvagents.rules.engine.endings import parting_of
from kvagents.rules.engine.executor import Executor
from kvagents.rules.engine.meetings import question_of
from kvagents.rules.engine.steps import Steps
from kvagents.rules.model.current_run import UNKNOWN_AGE, last_writes
from kvagents.rules.model.fact import Unknown
from kvagents.rules.model.facts import Facts
from kvagents.rules.model.footprint import Setting, is_level, source_of
from kvagents.rules.model.running import Running
from kvagents.rules.model.state import PendingSteps, Want
from kvagents.rules.model.status import MISSED, NOT_MOVED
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
        """Take up the stored run of a rule. If the run cannot go on, withdraw the run's `question`."""
        footprints.on_resume(running, self._facts, now)
        self.report_lost_time(running, now)
        self._resume(running, now)
        self._steps.note_ends(running, now)
        if question is not None and not running.run.steps:
            self._executor.withdraw_question(running, question)

    def report_lost_time(self, running: Running, now: datetime) -> None:
        """Open an error if a stop has taken more from a run than both ``late`` and ten minutes."""
        progress = running.state.progress
        undone = footprints.undone(running)
        if progress is None or not undone or self._facts.awaits_time_server:
            return
        lost_s = (min(now, progress.end) - min(value.time for value in undone.values())).total_seconds()
        if lost_s > max(running.rule.late_s, DEFAULT_LATE_S):
            outputs = ", ".join(map(str, undone))
            running.status.report(MISSED, f"a stop has cut {lost_s / 60:.0f} minutes from the run of {outputs}")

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
            footprints.forget_undone(running)
            why = "no time server has said how long the power was off"
            running.status.report(MISSED, f"the run of {', '.join(outputs)} was cut short: {why}")

    def _may_be_lost(self, path: Path, setting: Setting) -> bool:
        if not setting.is_temporary:
            return False
        is_away = self._facts[path].problem == Quality.LOST
        return is_away or setting.undone is not None or self._outputs.device_agents.has_lost(setting.command)

    def take_back(self, running: Running, values: Mapping[Path, Any], now: datetime) -> None:
        """Correct the outputs that an outdated run has changed. Doors do not move."""
        for write in {write.path: write for write in running.rule.writes if write.path in values}.values():
            if not write.is_action and not write.profile.needs_cause(values[write.path]):
                self._executor.undo_write(running, write, values[write.path], now)

    def _resume(self, running: Running, now: datetime) -> None:
        rule = running.rule
        state = running.state
        progress = state.progress
        if progress is None and state.runs:  # an earlier version stored the results of steps that had not begun, too
            wrote = state.runs[0].wrote
            running.run.drop_undo_values({write.command for write in rule.writes if write.path not in wrote})
        steps = () if progress is None else progress.remaining(rule)
        can_continue = steps and state.runs and not running.is_suspended(now)
        if progress is not None and can_continue and self._is_in_time(running, progress, now):
            running.run.resume(progress, now, awaits_time_server=self._facts.awaits_time_server)
            self._steps.save_progress(running, now)
            return

        self._steps.abandon(running, now)
        self._steps.interrupt(running, now)
        if progress is not None:
            running.run.forget_edit()
        if progress is None or not can_continue:
            return
        self._switch_off_overdue(running, steps, progress.due, now)
        has_same_effect = all(_is_wanted(act, state.wants.get(act.path)) for step in steps for act in step.acts)
        if not has_same_effect:
            self._report_missed(running, steps, progress.due)

    def _report_missed(self, running: Running, steps: Sequence[Step], due: datetime) -> None:
        """Open an error for the rest of a run. For plain values, the error lasts only while the devices differ."""
        why = "the rest of a run was missed while the agent was down"
        if running.rule.is_state or not are_levels(steps):
            running.status.report(MISSED, why)
            return
        last_acts = {act.path: act for step in steps for act in step.acts}
        undone = tuple(act for act in last_acts.values() if not _is_wanted(act, running.state.wants.get(act.path)))
        self._executor.miss(running, [Step(acts=undone)], due, why)

    def _is_in_time(self, running: Running, progress: PendingSteps, now: datetime) -> bool:
        """Return True if a run's next step is not too late, or if an undone run of levels can skip ahead."""
        can_skip_ahead = footprints.undone(running) and are_levels(progress.remaining(running.rule))
        return bool(can_skip_ahead and now < progress.end) or not running.is_too_late(progress.due, self._facts, now)

    def _switch_off_overdue(self, running: Running, steps: Sequence[Step], due: datetime, now: datetime) -> None:
        """Switch off what the missed `steps` would have left off by now. `due` is the time of the first step."""
        overdue: dict[Path, Write] = {}
        due -= timedelta(seconds=steps[0].wait_s)
        for step in steps:
            due += timedelta(seconds=step.wait_s)
            if due > now or step.cases:
                break
            overdue |= last_writes([step])
        for write in overdue.values():
            is_on = self._facts[write.path].value is True
            switches_off = write.value is False and not write.is_action
            if is_on and switches_off and not write.profile.needs_cause(False):
                self._executor.undo_write(running, write, False, now)

    # -- the outputs -----------------------------------------------------------------------------------------------

    def before_evaluation(self, running: Running, now: datetime) -> Dropped:
        """Return the outputs that a resumed rule has dropped, and note the base values of those it newly borrows."""
        state = running.state
        dropped = footprints.take_dropped(running)
        bids.keep_only(state, state.wants.keys() - dropped.keys())
        if state.is_edited and running.is_in_force:
            borrowing.before_catching_up(running, lambda write: self._outputs.base_value(running, write, now))
        return dropped

    def release(self, running: Running, dropped: Dropped, now: datetime) -> list[Parting]:
        """Give the dropped outputs the ends that start nothing, and return the partings from the others."""
        state = running.state
        describe = self._facts.describe
        unset = dropped.keys() - state.wants.keys()  # a run may have set one just now
        partings = [parting_of(running.rule.path, state, path, dropped[path]) for path in dropped if path in unset]
        staying = []
        for parting in without_idle_parts(partings, describe):
            end = last_value(parting, describe(parting.output))
            self._outputs.release(running, parting.output, replace(dropped[parting.output], end=end), now)
            if end is None:
                staying.append(parting)
        return staying

    def catch_up(self, running: Running, now: datetime) -> None:
        """Set the values that an interruption has undone or an edit has changed, once the rule is known to go on."""
        state = running.state
        if not (state.is_edited or footprints.undone(running)) or self._must_wait(running, now):
            return
        reopened = self._to_set_again(running)
        writes = dict(reopened)
        is_in_do = bool(state.runs) and state.runs[0].did == "do"
        if state.is_edited and is_in_do and running.is_in_force:
            running.run.follow_slot(running.slot_values())
            writes |= self._changed(running, now)
        sources = {path: state.footprint[path].source for path in reopened if writes[path] is reopened[path]}
        running.run.catch_up(has_writes=bool(writes))
        footprints.forget_undone(running)
        if not writes:
            return

        # The unknown age keeps the writes from moving a door, also through a helper and another rule.
        self._executor.execute(running, Step(acts=tuple(writes.values())), now - UNKNOWN_AGE, now)
        footprints.keep_sources(running, sources)
        self._steps.save_progress(running, now)

    def _must_wait(self, running: Running, now: datetime) -> bool:
        if running.paused_until(now) or running.run.awaits_clock:
            return True
        return running.status.is_in_doubt and not (running.state.active and running.rule.keeps_when_stale)

    def _to_set_again(self, running: Running) -> dict[Path, Write]:
        """Return the undone values that a later step will still end, unless something else has set their outputs."""
        later = last_writes(running.run.steps)
        writes = {}
        for path, undone in footprints.undone(running).items():
            setting = running.state.footprint[path]
            if path not in later or self._outputs.is_changed_by_rule(running, path, setting):
                continue
            if not self._outputs.is_changed_by_hand(running, path, setting):
                writes[path] = replace(later[path], value=undone.value, dimming=None)
        return writes

    def _changed(self, running: Running, now: datetime) -> dict[Path, Write]:
        """Return the actions up to the run's place that differ from the executed actions."""
        rule = running.rule
        writes = {}
        for path, write in running.run.writes_in_force(list(running.run.steps)).items():
            setting = running.state.footprint.get(path)
            if setting is not None and setting.source == source_of(rule, write):
                continue
            if is_level(rule, write):
                if rule.is_safety or not self._waits_behind_person(running, write, now):
                    writes[path] = write
            elif write.shows_position and not rule.is_safety:
                writes[path] = write  # it is withheld, with an error for as long as the door differs
            elif write.profile.needs_cause(write.value) and path not in running.state.runs[0].wrote:
                running.status.report(NOT_MOVED, f"{path} was not set, because an edit moves no door")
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
                    bids.Bid(running, write, wish).change_value(self._executor.value_of(running, write, now))
            return True
        return False


def _is_wanted(act: Write | Send, want: Want | None) -> bool:
    """Return True if an action would set what its rule has last set."""
    if isinstance(act.value, Earlier):
        return want is None or want.is_restored
    return isinstance(act, Write) and want is not None and want.value == act.value
