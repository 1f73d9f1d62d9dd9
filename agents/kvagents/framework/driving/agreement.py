"""Accepts what agrees with a safety hold, so that the device stays safe when the hold ends. Pure.

An agreeing request has no delivery of its own, because the hold is sending the same value. The request takes effect
at once, and gets its outcome from the state of the device.

For example, a leak has shut the water main, which is to return to "on". The owner sends "off". "Off" is now her manual
change and the value to go back to, so the main stays shut when the sensor dries.
"""

from __future__ import annotations

from typing import Any

from kvagents.framework.driving import manual, request_slot, write_results
from kvagents.framework.driving.classification import ECHO_S
from kvagents.framework.driving.commands import Command
from kvagents.framework.driving.device_state import DeviceState
from kvagents.framework.driving.parts import Delivery, PartState
from kvagents.framework.driving.target import Cause, Target
from kvagents.framework.driving.verdicts import DONE, SENT
from kvnode.model.outcomes import ON_ITS_WAY, Outcome, Result


def accept(device: DeviceState, part: PartState, request: Target) -> None:
    """Let a request take effect that agrees with the safety hold."""
    request.take()
    write_results.take_effect(device, part, Delivery(request, request.value, request.cause, request.command))
    _follow_move(part)
    if request.command is not None:
        _answer(device, part, request, request.command)


def _answer(device: DeviceState, part: PartState, request: Target, command: Command) -> None:
    """Give an accepted request its outcome. If the device lacks the value, the hold's delivery decides the outcome."""
    hold = part.slots.safety
    if part.presence.away is not None:
        part.answer(command, Result(Outcome.FAILED, part.presence.away, is_retried=True))
    elif part.delivery is None and (part.has(request.value) or not part.traits.is_read):
        part.answer(command, DONE if part.has(request.value) else SENT)
    else:
        part.answer(command, ON_ITS_WAY)
        if part.delivery is not None:
            part.delivery.serve(part.delivery.target, command)
        elif hold is not None and request.cause is not Cause.WISH:  # as for a door that has turned back
            device.sender.begin(part, Delivery(hold, hold.value, Cause.SAFETY, command))


def accept_wall_switch(device: DeviceState, part: PartState, value: Any) -> None:
    """Count a wall switch that asks for the held value as a manual change, unless the report may echo a write."""
    if device.safety.agrees(part, value) and device.now >= part.tried_at + ECHO_S:
        manual.choose_at_device(device, part)
        request_slot.replace_own_value(part, value)
        _follow_move(part)


def _follow_move(part: PartState) -> None:
    """Let a blind's "up" or "down" stand for the held position."""
    position = part.main
    if part.traits.profile.kind == "move" and position is not None and position.slots.safety is not None:
        request_slot.replace_own_value(position, position.slots.safety.value)
