"""Says what becomes of a device when a safety hold ends. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from enum import Enum
from typing import Any, Final

from kvagents.rules.parsing.rule import Earlier, Rule, Step, Write
from kvnode.core.path import Path

ALARMS: Final = ("leak", "flood", "smoke", "problem")
"""The kinds and names of sensors that can fall silent while the danger remains. Gas is a ``problem``."""


class HoldEnd(Enum):
    """The fate of a held device when its hold ends."""

    STAYS = "stays as it is"
    STAYS_UNLESS_WANTED = "stays as it is, unless another rule is active"
    FOLLOWS_ELSE = "follows else, unless it is held by hand or another rule is active"
    RETURNS = "returns to what people or rules last asked for"


def ends_of_holds(rule: Rule) -> Iterator[str]:
    """Yield a sentence for each device that a safety rule holds."""
    for path, end in hold_ends(rule):
        yield f"when the hold ends, {path} {end.value}"


def hold_ends(rule: Rule) -> Iterator[tuple[Path, HoldEnd]]:
    """Yield one held value of each device that a safety rule holds, with its fate."""
    ends = _devices(rule.otherwise)
    for device, held in _held(rule).items():
        end = ends.get(device)
        if stays(rule, held):
            yield held.path, HoldEnd.STAYS if reads_alarm(rule) else HoldEnd.STAYS_UNLESS_WANTED
        elif end is not None and not isinstance(end.value, Earlier):
            yield held.path, HoldEnd.FOLLOWS_ELSE
        elif end is not None or _returns(held):
            yield held.path, HoldEnd.RETURNS
        else:
            yield held.path, HoldEnd.STAYS


def reads_alarm(rule: Rule) -> bool:
    """Return True if a rule is triggered by one of the `ALARMS`."""
    return not rule.sensed.isdisjoint(ALARMS)


def stays(rule: Rule, held: Write) -> bool:
    """Return True if a held value stays after an alarm, or at a shut valve. ``else`` may ask for another."""
    ends = (write for write in rule.else_writes if write.device == held.device)
    if not _returns(held) or any((end.path, end.value) != (held.path, held.value) for end in ends):
        return False
    return reads_alarm(rule) or (held.is_valve and held.switches_off(held.value))


def needs_owner(rule: Rule, held: Write, value: Any) -> bool:
    """Return True if a hold runs a device, such as a heater against frost. Only such a hold ends when its rule goes."""
    is_kept = any(write.path == held.path and write.value == value for write in rule.else_writes)
    return held.switches_on(value) and not is_kept and not reads_alarm(rule)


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
