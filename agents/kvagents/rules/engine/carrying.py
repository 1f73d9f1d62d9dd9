"""Fits a stored state to the rule that takes the state over: after an edit, a trial or an upgrade. Pure.

This module tells each owner of the state what has happened, in the right order. ``interruptions`` then acts on the
result, whatever the interruption was.
"""

from __future__ import annotations

from contextlib import suppress
from datetime import datetime

from kvagents.rules.arbitration import bids, borrowing, debts
from kvagents.rules.engine import delays, edges, footprints, places
from kvagents.rules.engine.branches import choose_case
from kvagents.rules.engine.repeats import stop_repeating
from kvagents.rules.model import gaps
from kvagents.rules.model.current_run import last_writes
from kvagents.rules.model.fact import Unknown
from kvagents.rules.model.facts import Facts
from kvagents.rules.model.fingerprint import Fingerprint
from kvagents.rules.model.running import Running
from kvagents.rules.model.state import STEP
from kvagents.rules.model.status import MISSED
from kvagents.rules.parsing.rule import Write
from kvnode.core.path import Path


def fit(running: Running, fingerprint: Fingerprint, facts: Facts, now: datetime) -> None:
    """Fit a state to the rule's present text, which has this fingerprint."""
    former = running.state.fingerprint
    running.state.fingerprint = fingerprint
    running.activation.on_start()
    if former is None:
        footprints.derive(running)
    elif former.meaning != fingerprint.meaning:
        _move_run(running, facts, now, has_same_shape=former.shape == fingerprint.shape)
        delays.on_edit(running, edges.rename_marks(running), now)
        _drop_outputs(running, facts)
    running.run.follow_declarations()
    footprints.follow_declarations(running)


def across_trial(running: Running) -> None:
    """Carry a state across a hand-over or a take-back. The deadlines stay, and the last commands do not."""
    running.run.across_trial()
    bids.across_trial(running.rule, running.state)
    debts.cancel_all(running.state)
    footprints.forget_undone(running)
    footprints.take_deferred(running)
    edges.rename_marks(running)
    if not running.rule.is_state:
        stop_repeating(running)


def _move_run(running: Running, facts: Facts, now: datetime, *, has_same_shape: bool) -> None:
    """Move a run to its place in the new text, or cancel the run."""
    rule = running.rule
    state = running.state
    has_ended = not rule.is_state and (state.active or state.lapsed)
    progress = None if has_ended else state.progress
    moved = places.after_edit(running, progress, has_same_shape=has_same_shape)
    running.activation.on_edit(places.after_edit(running, state.interrupted, has_same_shape=has_same_shape))
    running.run.on_edit(moved, state.taken_steps if has_same_shape else _steps_chosen_now(running, facts, now), now)
    if moved is not None and moved.remaining(rule)[0].until is not None:
        gaps.distrust(running, STEP, now)  # the edit may have made it true
    if moved is None and progress is not None and rule.is_sequence:
        running.run.forget_edit()  # the run's last values would pass for the present ones
        running.status.report(MISSED, "the run was cancelled, because an edit has changed its steps")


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


def _drop_outputs(running: Running, facts: Facts) -> None:
    """Give up the outputs that the new text does not set at the run's place."""
    kept = _writes_kept(running)
    footprint = running.state.footprint
    running.run.drop_undo_values({footprint[path].command for path in footprint.keys() - kept.keys()})
    footprints.on_edit(running, kept, facts)
    borrowing.on_edit(running, kept)


def _writes_kept(running: Running) -> dict[Path, Write]:
    """Return the outputs that the rule still answers for."""
    pending = running.state.progress or running.state.interrupted
    if pending is None:
        return running.run.writes_in_force(()) if running.is_in_force else {}
    rest = pending.remaining(running.rule)
    return running.run.writes_in_force(rest) if pending.did == "do" else last_writes(rest)
