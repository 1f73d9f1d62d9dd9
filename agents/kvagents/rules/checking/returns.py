"""Says what becomes of a device when a safety hold ends, and warns where that may undo the protection. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Final

from kvagents.framework import Problem
from kvagents.rules.parsing.rule import Earlier, Rule, Step, Write
from kvnode.core.path import Path
from kvnode.model.literals import literal_text

ALARMS: Final = ("leak", "smoke", "problem")
"""The kinds of sensors that can fall silent while the danger remains. Gas and carbon monoxide are a ``problem``."""


def ends_of_holds(rule: Rule) -> Iterator[str]:
    """Yield a sentence for each device that a safety rule holds."""
    ends = _devices(rule.otherwise)
    for device, held in _held(rule).items():
        end = ends.get(device)
        if end is not None and not isinstance(end.value, Earlier):
            yield f"when the hold ends, {held.path} follows else, unless it is held by hand or another rule is active"
        elif end is not None or _returns(held):
            yield f"when the hold ends, {held.path} returns to what people or rules last asked for"
        else:
            yield f"when the hold ends, {held.path} stays as it is"


def returning_after_alarm(rule: Rule) -> list[Write]:
    """Return the holds of an alarm's rule whose devices return at its end, because ``else`` says nothing about them."""
    kinds = (rule.domains[source].kind for source in rule.triggers if source in rule.domains)
    if not any(kind is not None and kind.name in ALARMS for kind in kinds):
        return []
    ends = _devices(rule.otherwise)
    return [write for device, write in _held(rule).items() if device not in ends and _returns(write)]


def unmeant_returns(rule: Rule) -> Iterator[Problem]:
    """Warn of the devices that return as soon as an alarm is over."""
    returning = returning_after_alarm(rule)
    if not returning:
        return
    first = returning[0]
    names = ", ".join(str(write.path) for write in returning)
    value = literal_text(first.value) if first.is_constant else "VALUE"
    fault = f"when the alarm ends, {names} will return to the earlier value, although the danger may remain"
    remedy = f"add else: {{{first.path}: {value}}} to prevent that, or else: {{restore: {first.path}}} to allow it"
    yield Problem(rule.path, f"{fault}; {remedy}", is_warning=True)


def _held(rule: Rule) -> dict[Path, Write]:
    return _devices(rule.do) if rule.is_safety else {}


def _devices(steps: Iterable[Step]) -> dict[Path, Write]:
    """Return the first write to each device that can be held."""
    devices: dict[Path, Write] = {}
    for step in steps:
        for act in step.acts:
            if isinstance(act, Write) and not act.is_action:
                devices.setdefault(act.device, act)
    return devices


def _returns(held: Write) -> bool:
    """Return False for a value without a device, and where the way back would move a door or unlock one."""
    if held.command == held.path or held.profile.is_door:
        return False
    return not (isinstance(held.value, bool) and held.profile.needs_cause(not held.value))
