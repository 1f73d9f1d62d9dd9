"""Decides what a write to a group means for a member, and the other way round. Pure."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from typing import Any

from kvagents.framework.driving import classification
from kvagents.framework.driving.delivery import Sender
from kvagents.framework.driving.part.losses import Loss
from kvagents.framework.driving.parts import PartState, SharedWrite
from kvagents.framework.driving.target import PROTECTIVE, Cause
from kvagents.framework.driving.verdicts import UNANSWERED
from kvagents.framework.planning.profiles import MAIN, STOP


def is_against(write: SharedWrite, part: PartState) -> bool:
    """Return True if a write to a group, or to one of its members, undoes the value that a part is to have."""
    target = part.slots.desired()
    profile = part.traits.profile
    if target is None or part.traits.rules.is_action:
        return False
    if write.traits.rules.is_action:
        return part is part.main
    implied = classification.implied_by(write, part)
    if implied is None:
        return {write.traits.profile.power(write.delivery.value), profile.power(target.value)} == {True, False}
    return not profile.is_close(implied, part.reports.value if target.value is None else target.value)


def overrides_holds(write: SharedWrite) -> bool:
    """Return True for a write to a group that outranks the hand holds of the members, or that only stops motors."""
    return write.delivery.cause is Cause.SAFETY or write.traits.profile.name == STOP


def for_member(writes: Iterable[SharedWrite], parts: Collection[PartState]) -> dict[PartState, Any] | None:
    """Translate the writes of one message to a group into values for the `parts` of one member.

    Return None if only the group's own address can have the effect, as for a scene.
    """
    by_name = {part.traits.profile.name: part for part in parts}
    values = {}
    for write in writes:
        profile = write.traits.profile
        value = write.delivery.value
        part = by_name.get(profile.name)
        if profile.name == MAIN and (part is None or _is_scene(write, part)):
            return None
        if part is not None:
            values[part] = value
        elif profile.surely_switches and MAIN in by_name:
            values[by_name[MAIN]] = profile.power(value)
        elif profile.kind == "move":
            return None
    return values


def _is_scene(write: SharedWrite, main: PartState) -> bool:
    """Return True if the value of a group means something else to a member, or nothing."""
    if isinstance(write.delivery.value, bool):
        return write.traits.rules.is_action or classification.implied_by(write, main) is None
    return write.traits.rules.is_action or write.traits.profile.kind != main.traits.profile.kind


def give_way(part: PartState, sender: Sender, *, is_manual_change: bool = False) -> None:
    """Stop pursuing a value that a write to a group or a member has undone, unless the value has yet to go out.

    A wish ends for good, unless the write `is_manual_change` of a person: then the wish returns after a release.
    """
    delivery = part.delivery
    if delivery is not None and (not delivery.attempts or delivery.cause in PROTECTIVE):
        return
    if delivery is not None:
        sender.finish(part, delivery, UNANSWERED)
    request = part.slots.request
    if request is None:
        return
    if request.cause is Cause.WISH and request.command is not None and not is_manual_change:
        part.received.outdate(request.command)
    if request.cause is not Cause.HAND_HOLD and not part.watchdog.is_leased:
        part.slots.withdraw()


def put_back(part: PartState) -> None:
    """Send a held member its value again."""
    if part.slots.safety is not None:
        part.slots.safety.make_due()
    elif not part.slots.is_locked:
        part.losses.lose_value(Loss.GROUP)
