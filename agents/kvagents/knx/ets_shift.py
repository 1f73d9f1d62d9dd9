"""Decides whether a thermostat of an ETS file is set through the shift of its setpoint. Pure.

Most report their present setpoint, and take only a shift, or a base that the operating mode lowers. Neither is the
temperature that a person asks for, but the shift can be computed from it.
"""

from __future__ import annotations

from dataclasses import replace

from kvagents.knx.datapoints import address_text
from kvagents.knx.ets_group import Group, ShiftAddresses
from kvagents.knx.ets_purpose import STEP_TYPES
from kvagents.knx.ets_words import is_base_setpoint, is_preset


def join_shift(thermostat: list[Group], how: str) -> Group | None:
    """Return the setpoint with its shift, given the setpoints and shifts of one thermostat.

    Returns None if they are ambiguous, or if the setpoint can be set directly.
    """
    shifts = [group for group in thermostat if group.part == "shift" and group.is_set]
    statuses = [group for group in thermostat if group.part == "shift" and not group.is_set]
    shifts = [group for group in shifts if group.dpt not in STEP_TYPES] or shifts
    statuses = [group for group in statuses if group.dpt not in STEP_TYPES]
    if len(shifts) != 1 or len(statuses) > 1:
        return None
    shift = shifts[0]
    report = _report([group for group in thermostat if group.part == "setpoint"], shift)
    if report is None:
        return None
    assert shift.dpt is not None
    dpt = "1.007" if shift.dpt in STEP_TYPES else shift.dpt
    status = statuses[0] if statuses and dpt != "1.007" else shift
    guesses = [*report.guesses, f"it is set through the shift {address_text(shift.address)} ({dpt}), {how}"]
    return replace(
        report,
        shift=ShiftAddresses(shift.address, dpt, status.address),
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


def with_doubts(groups: list[Group]) -> list[Group]:
    """Add the reason to each part of a thermostat whose temperature cannot be set, or not be checked."""
    with_setpoint = {group.device for group in groups if group.device and group.part == "setpoint"}
    noted = []
    for group in groups:
        doubt = _doubt(group, has_setpoint=group.device in with_setpoint)
        noted.append(group if doubt is None else replace(group, guesses=(*group.guesses, doubt)))
    return noted


def _doubt(group: Group, *, has_setpoint: bool) -> str | None:
    if group.part == "setpoint" and not group.is_set:
        return "it only reports; to be set, the thermostat needs a setpoint (9.001) or a shift (1.007, 6.010 or 9.002)"
    if not group.is_set:
        return None
    if group.part == "shift":
        return "it stays a plain shift; to set a temperature through it, name it in the entry of the reported setpoint"
    if group.part == "mode" and not has_setpoint:
        return "no setpoint was found for this operating mode; if it has one, list both under climate"
    is_unreported = group.part == "setpoint" and group.state is None and group.shift is None
    if is_unreported and _is_base(group):
        return "it is a base setpoint without a report, so the room may get another temperature"
    return None


def is_room_setpoint(group: Group) -> bool:
    """Return True for a setpoint that the agent has to set by watching its report."""
    if group.shift is not None:
        return True
    return group.part == "setpoint" and group.state is not None and _is_base(group)
