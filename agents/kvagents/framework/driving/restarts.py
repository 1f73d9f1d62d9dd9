"""Puts back the value that the fail-safe value of a short stop has replaced. Pure.

Every stop sends the fail-safe value, since an agent that does not return can send nothing later. Its record keeps the
value from before. An agent that is back within a minute sends that again::

    while the agent was away                the output gets
    nothing                                 the value from before the stop
    a command, a wish or a wall switch      that value
    more than a minute has passed           nothing; it keeps its fail-safe value

Wishes, hand holds and outputs with ``restore`` have their own ways back. So has a controller, which renews its lease.
"""

from __future__ import annotations

import math
from typing import Any, Final

from kvagents.framework.driving import request_slot
from kvagents.framework.driving.device_state import DeviceState
from kvagents.framework.driving.parts import PartState
from kvagents.framework.driving.target import Cause, Target
from kvagents.framework.planning.output_rules import NOTHING
from kvnode.model.causes import Reason
from kvnode.model.holds import Decision
from kvnode.model.outcomes import Outcome, unmarked

BACK_WITHIN_S: Final = 60.0
CLOCKS_DIFFER_S: Final = 5.0
"""A standby's clock may be this far behind that of the host which has stopped."""


def on_stop(part: PartState) -> None:
    """Note the value that the fail-safe value is about to replace."""
    has_other_reason = part.slots.fail_safe is not None or part.slots.is_locked
    is_controlled = part.watchdog.is_leased or part.traits.turn is not None
    if has_other_reason or is_controlled or part.traits.rules.fail_safe is NOTHING:
        return
    if part.before_stop is None:  # or else that of an earlier stop has yet to be put back
        part.before_stop = part.reports.value if part.slots.own_value is None else part.slots.own_value


def value_to_record(part: PartState) -> Any:
    """Return what the record says of a stop that has moved the device. The fail-safe value means "nothing is due"."""
    cause = part.causes.current
    fail_safe = part.traits.rules.fail_safe
    if cause is None or cause.reason is not Reason.AGENT_STOPPED or fail_safe is NOTHING:
        return None
    return fail_safe if part.before_stop is None else part.before_stop


def on_start(device: DeviceState, part: PartState, *, is_clock_right: bool) -> None:
    """Decide whether the stop in a new part's record was short. After a boot, the clock may not have run meanwhile."""
    cause = part.causes.current
    if cause is None or cause.reason is not Reason.AGENT_STOPPED:
        return
    if cause.time is None or not is_clock_right:
        return
    left_s = BACK_WITHIN_S - (device.wall - cause.time).total_seconds()
    if 0 <= left_s <= BACK_WITHIN_S + CLOCKS_DIFFER_S:
        part.before_stop = (part.records.at_start.decision or Decision()).before_stop
        part.put_back_by = device.now + left_s + part.traits.rules.command_age_s


def deadline(part: PartState) -> float:
    """Return when to call :func:`put_back`: once the tree and the device have said what has happened meanwhile."""
    is_informed = part.binding.is_up_to_date and part.received.knows_holds and part.presence.reads_until == math.inf
    return -math.inf if part.put_back_by is not None and is_informed else math.inf


def put_back(device: DeviceState, part: PartState) -> None:
    """Send the value from before the stop, unless something else has decided since."""
    value = _value_in_older_record(part) if part.before_stop is None else part.before_stop
    expires = part.put_back_by
    part.before_stop = None
    part.put_back_by = None
    if expires is None or device.now > expires:
        return
    if value is None or not _may_return(device, part, value):
        return
    part.losses.forget_command()
    if (within_s := part.traits.rules.renew_within_s) is not None and part.records.at_start.time is not None:
        age_s = (device.wall - part.records.at_start.time).total_seconds()
        part.watchdog.on_judged(device.now + within_s - age_s, is_admitted=False)  # a restart renews nothing
    if part.slots.is_locked:
        request_slot.replace_own_value(part, value)
    else:
        part.slots.admit(Target(value, Cause.RESTORE, expires=expires))


def _may_return(device: DeviceState, part: PartState, value: Any) -> bool:
    traits = part.traits
    at_start = part.records.at_start
    if traits.rules.fail_safe in (NOTHING, value):
        return False
    if traits.must_not_repeat(value) or traits.is_timed(value) or traits.has_run_out(at_start.time, device.wall):
        return False
    request = part.slots.request
    only_repeats_fail_safe = request is not None and request.command is None and request.value == traits.rules.fail_safe
    if (request is not None and not only_repeats_fail_safe) or part.slots.fail_safe is not None:
        return False
    if device.manual_changes.current.since != (at_start.decision or Decision()).since:
        return False
    if part.main is not None and part.contradicts(value, part.main, _coming_value(part.main)):
        return False
    newest = part.received.newest
    if newest is None or at_start.has_executed(newest) or newest.value == value:
        return True
    result = part.result(newest)
    return result is not None and result.outcome is Outcome.OVERRULED


def _coming_value(part: PartState) -> Any:
    return part.slots.own_value if part.before_stop is None else part.before_stop


def _value_in_older_record(part: PartState) -> Any:
    """Work the value out from a record of 2.0.0, which names only the last command and who has decided last."""
    at_start = part.records.at_start
    decision = at_start.decision or Decision()
    command = part.received.newest
    if command is None or command.lease_s is not None or not at_start.has_executed(command):
        return None
    has_last_word = not decision.is_manual(part.traits.src) or decision.by == unmarked(command.author)
    return command.value if has_last_word and decision.lost is None else None
