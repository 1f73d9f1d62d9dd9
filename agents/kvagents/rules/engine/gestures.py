"""Ends the quick repetition of a step, such as the dimming while a key is held, if the key's release is lost. Pure.

When the gesture begins, :func:`signs_of_others` notes what the remote's other keys, people and other rules have last
done. It is over as soon as any of that has changed, so no clocks of different hosts are compared.
"""

from __future__ import annotations

import re
from datetime import datetime, timedelta
from typing import Any, Final

from kvagents.framework.planning.expression import Expression
from kvagents.rules.arbitration.outputs import Outputs
from kvagents.rules.engine.facts import Facts
from kvagents.rules.engine.running import Running
from kvagents.rules.parsing.names import Names
from kvagents.rules.parsing.rule import Gesture, Rule, Write
from kvnode.core.path import Path

SLOWEST_S: Final = 2.0
"""A slower repetition is a ramp, such as that of a wake-up light."""
LONGEST: Final = timedelta(seconds=30)
"""A key is not held for longer than this."""
_HOLDING: Final = re.compile("hold|long|move|repeat")


def read_gesture(rule: Rule, names: Names) -> Gesture | None:
    """Return the gesture of a rule that repeats a step quickly. Its other keys are added to the rule's inputs."""
    if not 0 < rule.repeat_s <= SLOWEST_S:
        return None
    steps = [write for write in rule.writes if _is_step(write, rule)]
    causes = [*rule.when.values(), *_paths_in(rule.condition, rule)]
    keys = [path for path in causes if names.catalogue.point(path).is_event]
    if not steps or not (rule.when or keys):
        return None
    other_keys = [other for key in keys for other in _other_keys(key, names) if other not in causes]
    for path in other_keys:
        names.follow(path)
    ends = _paths_in(rule.until or rule.condition, rule)
    reads_its_cause = rule.until is not None and "value" in rule.until.used
    awaits_release = reads_its_cause or any(path in causes or names.catalogue.point(path).is_event for path in ends)
    return Gesture(tuple(steps), tuple(keys), tuple(other_keys), awaits_release)


def _is_step(write: Write, rule: Rule) -> bool:
    is_relative = isinstance(write.value, Expression) and write.path in _paths_in(write.value, rule)
    return write.dimming is not None or (is_relative and write.domain.type == "number")


def _paths_in(expression: Expression | None, rule: Rule) -> list[Path]:
    if expression is None:
        return []
    inputs = (rule.inputs.get(name) for name in sorted(expression.used))
    return [path for path in inputs if isinstance(path, Path)]


def _other_keys(key: Path, names: Names) -> list[Path]:
    """Return the remote's buttons, except those that may only say that this one is still down."""
    buttons = names.catalogue.buttons_beside(key)
    if _HOLDING.search(str(key[-1])):
        return buttons
    return [button for button in buttons if not _HOLDING.search(str(button[-1]))]


def signs_of_others(gesture: Gesture, facts: Facts, outputs: Outputs) -> frozenset[tuple[Path, Any]]:
    """Return the last press of each other key, the last choice for each output, and the lamps that are off."""
    signs = {(key, facts.last_event(key).time) for key in gesture.other_keys}
    signs |= {(step.command, outputs.chosen_at(step.command)) for step in gesture.steps}
    words = {(key, facts[key].value) for key in gesture.keys if isinstance(facts[key].value, str)}
    dark = {(switch, facts[switch].time) for switch in gesture.switches if facts[switch].value is False}
    return frozenset({*signs, *dark, *((key, word) for key, word in words if word and not _HOLDING.search(word))})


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
