"""Ends the quick repetition of a step, such as the dimming while a key is held, if the key's release is lost. Pure.

When the gesture begins, :func:`signs_of_others` notes what the remote's other keys, people and other rules have last
done. It is over as soon as any of that has changed, so no clocks of different hosts are compared.
"""

from __future__ import annotations

from datetime import datetime, timedelta
from typing import Any, Final

from kvagents.rules.arbitration.outputs import Outputs
from kvagents.rules.model.facts import Facts
from kvagents.rules.model.running import Running
from kvagents.rules.parsing.gestures import HOLDING
from kvagents.rules.parsing.rule import Gesture
from kvnode.core.path import Path

LONGEST: Final = timedelta(seconds=30)
"""A key is not held for longer than this."""


def signs_of_others(gesture: Gesture, facts: Facts, outputs: Outputs) -> frozenset[tuple[Path, Any]]:
    """Return the last press of each other key, the last manual change for each output, and the lamps that are off."""
    signs = {(key, facts.last_event(key).time) for key in gesture.other_keys}
    signs |= {(step.command, outputs.manual_change_at(step.command)) for step in gesture.steps}
    words = {(key, facts[key].value) for key in gesture.keys if isinstance(facts[key].value, str)}
    dark = {(switch, facts[switch].time) for switch in gesture.switches if facts[switch].value is False}
    return frozenset({*signs, *dark, *((key, word) for key, word in words if word and not HOLDING.search(word))})


def is_over(running: Running, facts: Facts, outputs: Outputs, now: datetime) -> bool:
    """Return True if a rule's gesture must not go on. None outlasts a restart."""
    gesture = running.rule.gesture
    start = running.gesture_start
    if gesture is None:
        return False
    if start is None or (gesture.awaits_release and now - start.time > LONGEST):
        return True
    if signs_of_others(gesture, facts, outputs) - start.signs:
        return True
    paths = {*gesture.switches, *(step.path for step in gesture.steps)}
    rivals = {rival for step in gesture.steps for rival in outputs.writers(step.device)} - {running}
    runs = (run for rival in rivals for run in rival.state.runs if run.why != "repeat")
    return any(run.time > start.time and not paths.isdisjoint(run.wrote) for run in runs)
