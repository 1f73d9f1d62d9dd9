"""Keeps children from overruling rules. Pure.

A child's command is signed like a program's, so it never counts as a manual change; see :mod:`.authors`.
That leaves the rule that is active at this moment, which would not act again until it ends.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from datetime import datetime
from typing import Any, Final, NamedTuple

import msgspec

from kvnode.core.path import Path
from kvnode.model.device_model import Device, Part
from kvnode.model.household import Consequence, Household
from kvnode.security.rights import Rights

from .household import refusal

RULE_STATES: Final = Path(("@", "rules"))

RuleStates = Iterable[tuple[Path, Any]]
"""The entries below :data:`RULE_STATES`."""


class _Want(msgspec.Struct):
    value: Any
    time: datetime
    replaced: datetime | None = None


class _State(msgspec.Struct):
    """The part of a rule's stored state that says what it wants."""

    active: bool
    since: datetime | None = None
    wants: dict[str, _Want] = {}


class _Kept(NamedTuple):
    """The `value` that an active `rule` wants at a `path`."""

    rule: Path
    path: str
    value: Any

    @property
    def author(self) -> str:
        return "rules/" + ".".join(map(str, self.rule))


def refusal_of_value(household: Household, rights: Rights, path: Path, value: Any, *, states: RuleStates) -> str | None:
    """Say why a person's role forbids a write outside ``@``. The node and the MQTT broker both decide with this."""
    if reason := refusal(household, rights, path, value):
        return reason
    return overruled_rule(household, states, household.consequences(path, value)) if rights.is_child else None


def overruled_rule(household: Household, states: RuleStates, consequences: list[Consequence]) -> str | None:
    """Say which active rule these writes contradict. The text completes "you may not"."""
    commands = [(write, device) for write in consequences for device in household.commanded_by(write.path)]
    if not commands:
        return None
    started_rules = {write.rule for write in consequences}
    kept_at: dict[str, list[_Kept]] = {}
    for kept in _kept_by_rules(states):
        if kept.author not in started_rules:
            kept_at.setdefault(kept.path, []).append(kept)
    for write, device in commands:
        for part in device.parts:
            for kept in (*kept_at.get(str(part.path), ()), *kept_at.get(str(part.point.command), ())):
                if _contradicts(write, device, part, kept.value):
                    return f"change {device.name} while the rule {kept.rule[-1]} is active; an adult can"
    return None


def _contradicts(write: Consequence, device: Device, part: Part, kept: Any) -> bool:
    """Return True unless a write leaves a part at the value that is `kept`. A lamp that is kept on can be dimmed."""
    if write.value is None:
        return True
    is_for_a_group = all(other.point.command != write.path for other in device.parts)
    if is_for_a_group or write.path == part.point.command:
        return bool(write.value != kept)
    keeps_it_on = kept is True or (device.type.name == "light" and bool(kept))
    return not (keeps_it_on and write.value)


def _kept_by_rules(states: RuleStates) -> Iterator[_Kept]:
    """Yield the values that the rules with ``while`` or ``during`` have wanted since they became active."""
    for entry, stored in states:
        try:
            state = msgspec.convert(stored, _State)
        except msgspec.ValidationError:
            continue
        if not state.active:
            continue
        for path, want in state.wants.items():
            if want.replaced is None and want.time >= (state.since or want.time):
                yield _Kept(Path(entry[len(RULE_STATES) :]), path, want.value)
