"""Keeps children from overruling rules, and children and guests from pressing buttons that exceed their rights.

A child's command is signed like a program's, so it never counts as a manual change; see :mod:`.authors`.
That leaves the rule that is active at this moment, which would not act again until it ends.
"""

from __future__ import annotations

from collections.abc import Iterator
from datetime import datetime
from typing import Any, Final, NamedTuple

import msgspec

from kvnode.core.path import Path
from kvnode.core.tree import Tree
from kvnode.model.device_model import Device, Part
from kvnode.model.effects import ANSWER, INBOX, effects_in
from kvnode.security.rights import Rights

from .device_index import DeviceIndex, value_at
from .household import Consequence, refusal_of

_STATES: Final = Path(("@", "rules"))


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


def beyond_role(index: DeviceIndex, rights: Rights, path: Path, value: Any) -> str | None:
    """Say why a child or a guest may not answer a question, or a child not overrule a rule.

    The text completes "you may not". A `value` of None is not known.
    """
    if path[:2] == INBOX:
        consequences = _of_answer(index, path, value)
        if reason := refusal_of(index.household, rights, consequences):
            return reason
    elif path[:1] == ("@",):
        return None
    else:
        consequences = index.household.consequences(path, value)
    return _overruled_rule(index, consequences) if rights.is_child else None


def _of_answer(index: DeviceIndex, entry: Path, written: Any) -> list[Consequence]:
    """Return the consequences of writing the entry of a question, as it is stored now."""
    question = value_at(index.tree, entry)
    own_effects = effects_in(question.get("effects")) if isinstance(question, dict) else []
    answer = written.get(ANSWER) if isinstance(written, dict) else None
    return index.household.consequences(Path((*entry[2:-1], ANSWER)), answer, own_effects)


def _overruled_rule(index: DeviceIndex, consequences: list[Consequence]) -> str | None:
    commands = [(write, device) for write in consequences for device in index.household.commanded_by(write.path)]
    if not commands:
        return None
    started_rules = {write.rule for write in consequences}
    kept_at: dict[str, list[_Kept]] = {}
    for kept in _kept_by_rules(index.tree):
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


def _kept_by_rules(tree: Tree) -> Iterator[_Kept]:
    """Yield the values that the rules with ``while`` or ``during`` have wanted since they became active."""
    for key, _ in tree.scan(_STATES):
        entry = Path.from_key(key)
        try:
            state = msgspec.convert(value_at(tree, entry), _State)
        except msgspec.ValidationError:
            continue
        if not state.active:
            continue
        for path, want in state.wants.items():
            if want.replaced is None and want.time >= (state.since or want.time):
                yield _Kept(Path(entry[len(_STATES) :]), path, want.value)
