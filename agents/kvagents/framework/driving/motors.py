"""Follows a device that takes time to reach its value, and comes closer, turns back, or never arrives. Pure."""

from __future__ import annotations

from dataclasses import replace

from kvagents.framework.driving.device_state import DeviceState
from kvagents.framework.driving.parts import PartState, Phase
from kvagents.framework.driving.verdicts import Step, Verdict
from kvagents.framework.errors import shown
from kvagents.framework.planning.profiles import difference
from kvnode.model.outcomes import Outcome, Result


def progressed(device: DeviceState, part: PartState) -> None:
    """Give more time to a value that comes closer. A motor whose arrival was announced early is awaited again."""
    travel = part.reports.travel
    if travel is not None and device.now < travel.until:
        travel.on_progress(part.reports.value, device.now)
    last = part.applied
    is_unfinished = travel is not None and travel.is_announced and part.delivery is None
    if is_unfinished and last is not None and last.target is part.slots.desired():
        device.sender.resume(part, last)
        last.await_report(last.due)
    if part.delivery is not None and part.delivery.phase is Phase.AWAITED:
        part.delivery.await_report(max(part.delivery.due, device.now + part.traits.profile.timeout_s))


def turned_back(device: DeviceState, part: PartState) -> None:
    """Fail the delivery of a door that has turned back."""
    reports = part.reports
    travel = part.reports.travel
    last = part.writing or part.applied
    assert travel is not None
    if last is not None:
        message = f"was set to {shown(last.value)} but turned back at {shown(travel.nearest)}"
        device.sender.go_on(part, last, Verdict(Step.ABORT, Result(Outcome.FAILED, message, reports.value)))
    reports.on_reversal(travel.end, device.now)


def overdue(device: DeviceState, part: PartState) -> None:
    """Fail the command of a door that an earlier run has started, and that has not arrived."""
    command = part.received.newest
    if command is None or part.delivery is not None or part.has(command.value):
        return
    known = part.result(command)
    if known is not None and known.outcome is Outcome.SENT:
        result = replace(difference(command.value, part.reports.value), outcome=Outcome.FAILED)
        part.answer(command, result)
        device.errors.report_stopped_door(part, result)
