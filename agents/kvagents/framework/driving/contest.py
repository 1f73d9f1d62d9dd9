"""Settles commands that contradict each other at different parts of a device, such as "off" and "dim". Pure."""

from __future__ import annotations

from kvagents.framework.driving.commands import Command
from kvagents.framework.driving.delivery import Sender
from kvagents.framework.driving.parts import PartState
from kvagents.framework.planning.profiles import TILT
from kvnode.model.outcomes import unmarked


def contest(part: PartState, command: Command, sender: Sender) -> bool:
    """Let the newer of two contradicting commands for different parts win. Return False if `command` loses."""
    for other in part.others:
        if other.received.newest is not None and _loses(part, command, other, other.received.newest):
            sender.give_up(part)
            part.overrule(command, _displaced_by(other.received.newest))
            if part.watchdog.is_abandoned:
                part.slots.withdraw()
            return False
    for other in part.others:
        if (
            other.traits.profile.name == TILT
            and other.received.newest
            and other.received.newest.is_in_step_with(command)
        ):
            continue  # it waits for the travel
        if command.is_automatic:  # a wish that a person displaces returns after a release
            _outdate(other, part, command)
        pursued = other.delivery or other.slots.request
        if pursued is not None and part.contradicts(command.value, other, pursued.value):
            sender.give_up(other, _displaced_by(command))
            other.slots.withdraw()
    return True


def _loses(part: PartState, command: Command, other: PartState, rival: Command) -> bool:
    """Return True if a command loses against the one at another part. Within one step, off wins."""
    if rival.dot == other.received.outdated or not part.contradicts(command.value, other, rival.value):
        return False
    if command.is_in_step_with(rival):
        return bool(part.traits.profile.power(command.value))
    is_catching_up = not (part.binding.is_caught_up and other.binding.is_caught_up)
    # Between a wish and a person, the manual change decides.
    is_decided_by_time = rival.is_automatic or not part.received.wish
    return is_catching_up and is_decided_by_time and command.written < rival.written


def _outdate(other: PartState, part: PartState, command: Command) -> None:
    """Outdate the wish at another part if a program's command contradicts the wish.

    After a restart, the wish that a person's command has replaced is unknown, and may have any value.
    """
    if other.received.wish is not None and part.contradicts(command.value, other, other.received.wish.value):
        other.received.outdate(other.received.wish)
        if other.result(other.received.wish) is None:
            other.overrule(other.received.wish, _displaced_by(command))
    elif other.received.wish is None and other.received.newest is not None and not other.received.newest.is_automatic:
        power = part.traits.profile.power(command.value)
        if power is False or (power and other is other.main):
            other.received.outdate(other.received.newest)


def _displaced_by(command: Command) -> str:
    return f"{unmarked(command.author) or 'another command'} has set another part of the device against it"
