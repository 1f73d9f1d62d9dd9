"""Finds the place of a run in its rule's text, also after an edit. Pure.

For example, ``[{front: on}, 20 min, {front: off, back: on}, 20 min, {back: off}]`` is in its 25th minute. If an edit
shortens both delays to 10 minutes, the run is still in the second one, which keeps its beginning and ends at minute 30.
If the edit removes the first zone, the footprint shows that the run is in what is now the only delay.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from datetime import datetime, timedelta

from kvagents.rules.model.current_run import last_writes
from kvagents.rules.model.footprint import is_level, source_of
from kvagents.rules.model.running import Running
from kvagents.rules.model.state import PendingSteps
from kvagents.rules.parsing.rule import Send, Step, Write


def after_edit(running: Running, pending: PendingSteps | None, *, has_same_shape: bool) -> PendingSteps | None:
    """Return the steps of the present text that are left of a run, or None if the run has no place there."""
    if pending is None:
        return None
    rule = running.rule
    steps = rule.steps_of(pending.did)
    rest = pending.by_position(steps) if has_same_shape else _by_footprint(running, steps)
    if not rest:
        return None
    due = pending.due
    if rest[0].wait_s != pending.waits[0] and rest[0].length is None:
        due = _beginning(running, pending) + timedelta(seconds=rest[0].wait_s)
    numbers = tuple(step.number for step in rest) if rule.branches else ()
    return replace(pending, waits=tuple(step.wait_s for step in rest), due=due, numbers=numbers)


def _beginning(running: Running, pending: PendingSteps) -> datetime:
    """Return when the present delay began. Of a computed one, only the upper limit is stored."""
    began = pending.due - timedelta(seconds=pending.waits[0])
    runs = [run.time for run in running.state.runs if run.did == pending.did]
    return max([began, *runs[:1]])


def _by_footprint(running: Running, steps: Sequence[Step]) -> Sequence[Step]:
    """Return the steps from the delay at which the text best fits the rule's footprint."""
    places = []
    for step in steps:
        if step.wait_s:
            places.append(step.number)
        if step.cases:
            break
    if not places:
        return ()
    place = min(places, key=lambda place: _differences(running, steps[:place]))
    is_replay = any(_is_replay(running, act) for step in steps[place:] for act in step.acts)
    return () if is_replay else steps[place:]


def _differences(running: Running, taken: Sequence[Step]) -> int:
    actual = {(path, setting.source) for path, setting in running.state.footprint.items()}
    expected = {(path, source_of(running.rule, write)) for path, write in last_writes(taken).items()}
    return len(actual ^ expected)


def _is_replay(running: Running, act: Write | Send) -> bool:
    """Return True for a message, a press or a door's value that the run may have carried out already."""
    state = running.state
    if isinstance(act, Send):
        sent = state.runs[0].sent if state.runs else {}
        is_other_text = isinstance(act.value, str) and sent.get(act.path) != act.value
        return act.path in sent and not is_other_text
    wrote = state.runs[0].wrote if state.runs else {}
    if act.path not in wrote or is_level(running.rule, act):
        return False
    return not act.is_constant or act.value == wrote[act.path]
