"""Fits a stored state to the rule that takes it over: an edited one, one of a trial, or one of a newer release. Pure.

This only changes the state. ``interruptions`` then acts on it, whatever the interruption was.
"""

from __future__ import annotations

from contextlib import suppress
from dataclasses import replace
from datetime import datetime, timedelta

from kvagents.rules.arbitration.debts import MISSED
from kvagents.rules.engine import places
from kvagents.rules.engine.branches import choose_case
from kvagents.rules.model.facts import Facts, Unknown
from kvagents.rules.model.fingerprint import Fingerprint
from kvagents.rules.model.footprint import Setting, Undone, is_level
from kvagents.rules.model.running import UNKNOWN_AGE, RuleError, Running
from kvagents.rules.model.state import CONDITION, STEP, State
from kvagents.rules.parsing.rule import Rule, Step, Write, are_levels
from kvnode.core.path import Path


def fit(running: Running, fingerprint: Fingerprint, facts: Facts, now: datetime) -> None:
    """Make a state that of the rule's present text, which has this fingerprint."""
    former = running.state.fingerprint
    running.state.fingerprint = fingerprint
    if former is None:
        _from_trace(running)
    elif former.meaning != fingerprint.meaning:
        _across_edit(running, facts, now, has_same_shape=former.shape == fingerprint.shape)
    _follow_declarations(running.rule, running.state)


def _follow_declarations(rule: Rule, state: State) -> None:
    """Use the present command path of each output, which its agent may have declared since the run began."""
    for write in rule.writes:
        setting = state.footprint.get(write.path)
        if setting is None:
            continue
        if setting.command in state.undo_values:
            state.undo_values[write.command] = state.undo_values.pop(setting.command)
        setting.command = write.command
        setting.device = write.device


def _across_edit(running: Running, facts: Facts, now: datetime, *, has_same_shape: bool) -> None:
    """Move a run to its place in the new text, and mark the outputs that this text does not set there."""
    rule = running.rule
    state = running.state
    state.is_edited = True
    if not rule.is_state and (state.active or state.lapsed):
        state.active = False
        state.lapsed = False
        state.progress = None
    if not has_same_shape:
        state.taken_steps = _steps_chosen_now(running, facts, now)
    if state.interrupted is not None:
        state.interrupted = places.after_edit(running, state.interrupted, has_same_shape=has_same_shape)
    if state.progress is not None:
        _move_run(running, now, has_same_shape=has_same_shape)
    _move_delays(running, now)
    kept = _writes_kept(running)
    for path, setting in state.footprint.items():
        if path not in kept:
            setting.is_dropped = True
            state.undo_values.pop(setting.command, None)
            if state.has_withheld(path) and facts[path].value != setting.value:
                setting.is_temporary = False  # the door has not moved, so nobody has to move it back
        elif path in rule.restored_outputs and not setting.is_override and setting.end is not None:
            state.restore_values[path] = setting.end


def _move_run(running: Running, now: datetime, *, has_same_shape: bool) -> None:
    state = running.state
    before = state.progress
    assert before is not None
    moved = places.after_edit(running, before, has_same_shape=has_same_shape)
    if moved is None:
        state.progress = None
        if running.rule.is_sequence:
            state.is_edited = False  # its last values would pass for the present ones
            running.error = RuleError(MISSED, "the run was cancelled, because an edit has changed its steps")
        return
    if moved.due < now < before.due:
        moved = replace(moved, due=now)
        running.run.late_by = UNKNOWN_AGE
    if moved.remaining(running.rule)[0].until is not None:
        state.undecided_since[STEP] = now - UNKNOWN_AGE  # the edit may have made it true
    state.progress = moved
    if moved.did == "do" and moved.numbers:
        state.taken_steps = [number for number in state.taken_steps if number < moved.numbers[0]]


def _steps_chosen_now(running: Running, facts: Facts, now: datetime) -> list[int]:
    """Return the steps that ``do`` would take, as far as its branches can be decided."""
    rule = running.rule
    numbers = []
    rest = list(rule.do) if rule.branches else []
    with suppress(Unknown):
        while rest:
            step, *rest = rest
            numbers.append(step.number)
            if step.cases:
                _, rest = choose_case(rule, step, rest, running.slot_values(), facts, now)
    return numbers


def _move_delays(running: Running, now: datetime) -> None:
    """Let ``for`` and ``linger`` keep their beginnings. One that the edit itself has ended moves no door."""
    rule = running.rule
    state = running.state
    ends = {}
    if state.delay_began_at is not None:
        ends[CONDITION] = state.delay_began_at + timedelta(seconds=rule.linger_s if state.active else rule.for_s)
    for key, growth in _rename_marks(rule, state).items():
        mark = state.edges[key]
        if isinstance(mark, datetime):
            state.edges[key] = mark + growth
            ends[key] = mark + growth
    for key, end in ends.items():
        if end <= now:
            state.unseen_s[key] = UNKNOWN_AGE.total_seconds()


def _rename_marks(rule: Rule, state: State) -> dict[str, timedelta]:
    """Give the marks of conditions the keys that name their present ``for``. Return by how much each has grown."""
    growths = {}
    for edge in rule.edges:
        former = [key for key in state.edges if key.rpartition(" ")[0] == edge.condition.text]
        if edge.key not in state.edges and len(former) == 1:
            state.edges[edge.key] = state.edges.pop(former[0])
            growths[edge.key] = timedelta(seconds=edge.for_s - float(former[0].rpartition(" ")[2]))
    return growths


def _writes_kept(running: Running) -> dict[Path, Write]:
    """Return the outputs that the rule still answers for."""
    rule = running.rule
    state = running.state
    pending = state.progress or state.interrupted
    if pending is None and not running.is_in_force:
        return {}
    if pending is None:
        return places.writes_in_force(running, ())
    if pending.did == "do":
        return places.writes_in_force(running, pending.remaining(rule))
    return places.last_writes(pending.remaining(rule))


def across_trial(rule: Rule, state: State) -> None:
    """Carry a state across a hand-over or a take-back. Its deadlines stay, and its last commands do not."""
    state.undo_values = {}
    state.debts = {}
    state.forget_undone()
    _rename_marks(rule, state)
    if rule.is_state and state.active:
        state.wants = {path: replace(want, is_waiting=True) for path, want in state.wants.items()}
        return
    state.wants = {}  # the house may have had other values since
    if not rule.is_state:
        state.repeat = None
        # The old controller finishes its run too. A value may be set twice, but a press or a message must not.
        if state.progress is not None and not are_levels(state.progress.remaining(rule)):
            state.progress = None


def _from_trace(running: Running) -> None:
    """Make up the footprint of a state of release 0.7 or earlier, from its trace."""
    rule = running.rule
    state = running.state
    run = next((run for run in state.runs if run.did == "do" and run.wrote), None)
    pending = state.progress or state.interrupted
    if run is None or not (pending or running.is_in_force):
        return
    rest = pending.remaining(rule) if pending and pending.did == "do" else ()
    if rule.branches:
        passed = rule.do[: rest[0].number] if rest else rule.do
        state.taken_steps = [step.number for step in passed if _has_written(step, run.wrote)]
    for path, write in places.writes_in_force(running, rest).items():
        if path not in run.wrote:
            continue
        setting = Setting.of(rule, write, run.wrote[path], run.time)
        state.footprint[path] = setting
        want = state.wants.get(path)
        was_stopped = rest and not state.undo_values and is_level(rule, write)
        if was_stopped and want is not None and want.value != setting.value:
            setting.undone = Undone(setting.value, want.time)
            setting.value = want.value
    for path in run.wrote.keys() - {write.path for write in rule.writes}:
        if state.active and path in state.wants:  # edited since; its else is unknown, so it can only be reported
            value = state.wants[path].value
            state.footprint[path] = Setting(path, path, value, run.time, "", is_temporary=bool(value), is_dropped=True)


def _has_written(step: Step, wrote: dict[Path, object]) -> bool:
    for path, write in places.last_writes([step]).items():
        if path not in wrote or (write.is_constant and write.value != wrote[path]):
            return False
    return True
