"""Decides whether a thermostat of an ETS file is set through the shift of its setpoint. Pure.

Most report their present setpoint, and take only a shift, or a base that the operating mode lowers. Neither is the
temperature that a person asks for, but the shift can be computed from it.
"""

from __future__ import annotations

from dataclasses import replace

from kvagents.knx.datapoints import address_text
from kvagents.knx.ets_group import Group, ShiftAddresses
from kvagents.knx.ets_words import is_base_setpoint, is_preset


def join_shift(thermostat: list[Group], how: str) -> Group | None:
    """Return the setpoint with its shift, given the setpoints and shifts of one thermostat.

    Returns None if they are ambiguous, or if the setpoint can be set directly.
    """
    shifts = [group for group in thermostat if group.part == "shift" and group.is_set]
    statuses = [group for group in thermostat if group.part == "shift" and not group.is_set]
    if len(shifts) != 1 or len(statuses) > 1:
        return None
    shift = shifts[0]
    report = _report([group for group in thermostat if group.part == "setpoint"], shift)
    if report is None:
        return None
    status = statuses[0] if statuses else shift
    assert shift.dpt is not None
    guesses = [*report.guesses, f"it is set through the shift {address_text(shift.address)} ({shift.dpt}), {how}"]
    if "6.010" in (shift.dpt, status.dpt):
        guesses.append("a step of its shift is 0.1 K; if ETS shows another, add it to shift as step")
    return replace(
        report,
        shift=ShiftAddresses(shift.address, shift.dpt, status.address),
        is_status=False,
        objects=shift.objects,
        is_secured=shift.is_secured,
        has_secured_state=report.is_secured or status.is_secured,
        guesses=tuple(guesses),
    )


def _report(setpoints: list[Group], shift: Group) -> Group | None:
    """Return the only setpoint that is not a base, unless its name or its objects show it to be a command."""
    present = [group for group in setpoints if not _is_base(group)]
    if len(present) != 1:
        return None
    setpoint = present[0]
    if not setpoint.is_set:
        return setpoint
    if not setpoint.objects:
        return None if is_preset(setpoint.names[-1]) else setpoint
    controllers = {linked.device for linked in shift.objects if linked.listens}
    is_sent_by_controller = any(linked.sends and linked.device in controllers for linked in setpoint.objects)
    return setpoint if is_sent_by_controller else None


def _is_base(group: Group) -> bool:
    obeying = [linked.text for linked in group.objects if linked.listens and not linked.sends]
    return any(map(is_base_setpoint, (*group.names[-2:], *obeying)))


def with_doubt(group: Group) -> Group:
    """Add a note to a setpoint that remains without a way to set it."""
    if group.part != "setpoint" or group.is_set:
        return group
    note = "it only reports; to be set, the thermostat needs a setpoint (9.001) or a shift (9.002 or 6.010)"
    return replace(group, guesses=(*group.guesses, note))
