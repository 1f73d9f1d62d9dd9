"""Recognises a rule that repeats a step quickly, such as the dimming while a key is held. Pure."""

from __future__ import annotations

import re
from typing import Final

from kvagents.framework.planning.expression import Expression
from kvagents.rules.parsing.names import Names
from kvagents.rules.parsing.rule import Gesture, Rule, Write
from kvnode.core.path import Path

SLOWEST_S: Final = 2.0
"""A slower repetition is a ramp, such as that of a wake-up light."""
HOLDING: Final = re.compile("hold|long|move|repeat")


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
    if HOLDING.search(str(key[-1])):
        return buttons
    return [button for button in buttons if not HOLDING.search(str(button[-1]))]
