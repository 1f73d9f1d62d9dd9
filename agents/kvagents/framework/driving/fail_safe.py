"""Gives a part its fail-safe value when its writer or the node is gone. Pure.

For example, a rule wishes a heater on, and the agent loses its node. After ``fail_safe_after``, :func:`fall_back` fills
the fail-safe slot, and the heater goes off. The wish stays in the slot below, and applies again once the node is back
and the agent has caught up, and no sooner, because the rule may have changed its wish in the meantime.
"""

from __future__ import annotations

import math

from kvagents.framework.driving.device_state import DeviceState
from kvagents.framework.driving.parts import PartState
from kvagents.framework.driving.safety import restore_after_hold
from kvagents.framework.planning.output_rules import NOTHING
from kvnode.model.causes import Reason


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
    slots = part.slots
    if rules.fail_safe is NOTHING:
        return
    slots.fall_back(rules.fail_safe, reason, restores=rules.restore)
    part.watchdog.abandon()
    if slots.is_locked:
        restore_after_hold(part)
