"""Gives a part its fail-safe value when its writer or the node is gone. Pure.

For example, a rule wishes a heater on, and the agent loses its node. After ``fail_safe_after``, :func:`fall_back` fills
the fail-safe slot, and the heater goes off. The wish stays in the slot below, and applies again once the node is back
and the agent has caught up, and no sooner, because the rule may have changed its wish in the meantime.

An output without a fail-safe value takes the *rest value* that its controller's lease has named. That waits until the
lease has run out, so that a restart of the controller, or a stop of the whole house, switches nothing.
"""

from __future__ import annotations

import math
from typing import Any

from kvagents.framework.driving.device_state import DeviceState
from kvagents.framework.driving.parts import PartState
from kvagents.framework.driving.safety import restore_after_hold
from kvagents.framework.planning.output_rules import NOTHING
from kvnode.model.causes import Reason
from kvnode.model.holds import rest_after


def connect(device: DeviceState, part: PartState, is_up: bool) -> None:
    """Note that a node is reachable, or that none is."""
    part.binding.note_connection(is_up, device.now)


def lag(_: DeviceState, part: PartState, lags: bool) -> None:
    """Note that commands which were missed during an outage may still arrive, or that all have."""
    part.binding.note_lag(lags)


def disconnect_deadline(part: PartState) -> float:
    """Return the time at which the lack of a node leads to the fail-safe value."""
    since = part.binding.disconnected_since
    if since is None or part.slots.fail_safe is not None or part.traits.rules.fail_safe is NOTHING:
        return math.inf
    return since + part.traits.rules.fail_safe_after_s


def is_outage_over(device: DeviceState, part: PartState) -> bool:
    """Return True if a request may replace the fail-safe value. A node reports the end of a lease with a lag."""
    request = part.slots.request
    has_request = request is not None and device.now < request.lease_ends
    return has_request and part.binding.is_up_to_date


def abandon(part: PartState) -> None:
    """Drop the request, because its writer is gone."""
    part.slots.withdraw()
    part.losses.forget_command()
    fall_back(part, Reason.WRITER_LOST)


def note_lost_command(device: DeviceState, part: PartState) -> None:
    """Record that an outage has cost the last command its effect, so that the rule can repeat the command."""
    command = part.watchdog.command
    rules = part.traits.rules
    if command is None or command.value == rules.fail_safe:
        return
    returns_anyway = command.lease_s is not None or rules.restore
    if not returns_anyway and not part.traits.has_run_out(command.written, device.wall):
        part.losses.lose_command(command.dot, is_explained=True)


def fall_back(part: PartState, reason: Reason) -> None:
    """Fill the fail-safe slot, if the output has such a value."""
    rules = part.traits.rules
    if rules.fail_safe is not NOTHING:
        fill(part, rules.fail_safe, reason)
        part.watchdog.abandon()


def fill(part: PartState, value: Any, reason: Reason) -> None:
    """Fill the fail-safe slot. During a safety hold, its value applies afterwards."""
    part.slots.fall_back(value, reason, restores=part.traits.rules.restore)
    if part.slots.is_locked:
        restore_after_hold(part)


def rest_deadline(part: PartState) -> float:
    """Return the time at which the part takes its rest value. While a node is there, it reports a lease's end."""
    watchdog = part.watchdog
    if watchdog.rest is None or not part.binding.is_caught_up:
        return math.inf
    if watchdog.is_leased:
        return math.inf if part.binding.disconnected_since is None else watchdog.rest_due
    is_being_replaced = part.delivery is not None and part.delivery.command is not None
    return math.inf if is_being_replaced else watchdog.rest_due


def rest(part: PartState) -> None:
    """Give a part the rest value of its last lease."""
    part.slots.withdraw()
    part.watchdog.await_rest(part.watchdog.rest)
    fill(part, part.watchdog.rest, Reason.WRITER_LOST)


def parting_value(device: DeviceState, part: PartState) -> Any:
    """Return the final value for a removed device, or NOTHING to leave it unchanged.

    What a person has set stays, unless there is a fail-safe value. So does a safety hold's value, unless that is "on"
    and would not have stayed.
    """
    traits = part.traits
    if part.slots.is_locked:
        hold = None if part.slots.safety is None else part.slots.safety.hold
        if hold is None or hold.stays or traits.profile.has_door:
            return NOTHING
        return False if hold.value is True else NOTHING
    if traits.rules.fail_safe is not NOTHING:
        return traits.rules.fail_safe
    value = part.watchdog.rest
    command = part.received.newest
    if value is None and command is not None and not device.manual_changes.current.is_manual(traits.src):
        value = rest_after(command.author, traits.src, command.value, traits.profile.kind)
        is_on_its_way = part.delivery is not None and part.delivery.command is command
        if value is None and is_on_its_way and command.is_automatic:
            value = command.value  # the rule has been removed with its device, and this is its end
    if value is None or traits.rules.is_action or traits.is_timed(value):
        return NOTHING
    return NOTHING if part.has(value) and part.delivery is None else value
