"""Works out the purpose and the type of a single group address. Pure.

The role in an ETS function is a fact. Without one, the type decides where it can, and then the words in the name, in
the names of the groups above it, and in the texts of its communication objects.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from kvagents.knx.ets_group import Group
from kvagents.knx.ets_words import (
    STATUS,
    is_effective_setpoint,
    is_sensor,
    is_setting,
    is_special,
    purposes,
    trade,
    words,
)

TYPES: Final = {
    "switch": "1.001",
    "dim": "3.007",
    "brightness": "5.001",
    "colour_temp": "7.600",
    "colour": "232.600",
    "move": "1.008",
    "stop": "1.007",
    "position": "5.001",
    "tilt": "5.001",
    "temperature": "9.001",
    "setpoint": "9.001",
    "mode": "20.102",
    "valve": "5.001",
}
"""The usual type of each purpose."""
STEP_TYPES: Final = ("1", "1.001", "1.007")
"""The types that projects give to a single step of a setpoint."""
_ROLES: Final = {
    "SwitchOnOff": ("switch", False),
    "InfoOnOff": ("switch", True),
    "DimmingControl": ("dim", False),
    "RelativeSetvalueControl": ("dim", False),
    "DimmingValue": ("brightness", False),
    "AbsoluteSetvalueControl": ("brightness", False),
    "InfoDimmingValue": ("brightness", True),
    "ActualDimmingValue": ("brightness", True),
    "MoveUpDown": ("move", False),
    "StopStepUpDown": ("stop", False),
    "DedicatedStop": ("stop", False),
    "AbsolutePositionBlindsPercentage": ("position", False),
    "CurrentAbsolutePositionBlindsPercentage": ("position", True),
    "AbsolutePositionSlatPercentage": ("tilt", False),
    "CurrentAbsolutePositionSlatPercentage": ("tilt", True),
    "TempRoom": ("temperature", False),
    "TempRoomSetpoint": ("setpoint", False),
    "HVACMode": ("mode", False),
    "ValvePosition": ("valve", False),
    "ActualValvePosition": ("valve", True),
}
"""The purpose of each role, and whether it is a status."""
_BY_TYPE: Final = {"1.007": "stop", "3.007": "dim", "7.600": "colour_temp", "232.600": "colour", "20.102": "mode"}
_BY_SIZE: Final = {
    "1 Bit": "1",
    "2 Bit": "2",
    "4 Bit": "3",
    "1 Byte": "5",
    "2 Bytes": "9",
    "3 Bytes": "232",
    "4 Bytes": "14",
    "6 Bytes": "251",
    "8 Bytes": "19",
    "14 Bytes": "16",
}
USUAL_SUBTYPES: Final = {
    "1": "1.001",
    "2": "2.001",
    "3": "3.007",
    "10": "10.001",
    "11": "11.001",
    "16": "16.001",
    "17": "17.001",
    "18": "18.001",
    "19": "19.001",
    "20": "20.102",
    "232": "232.600",
    "251": "251.600",
}
"""For main types that mean little or nothing alone. Plain numbers such as 5 and 9 need no subtype."""
_FUNCTION_TRADES: Final = {
    **dict.fromkeys(("FT-1", "FT-2", "FT-6"), "light"),
    **dict.fromkeys(("FT-3", "FT-7"), "cover"),
    **dict.fromkeys(("FT-4", "FT-5", "FT-8", "FT-9"), "climate"),
}


def trade_of(group: Group) -> str | None:
    """Return the trade of an address. Its own name comes first, because sockets are often filed as lights."""
    by_function = None if group.function is None else _FUNCTION_TRADES.get(group.function.type)
    return trade(group.names[-1:]) or by_function or trade(reversed(group.names))


def main_type(group: Group) -> str | None:
    """Return the number before the dot of the type."""
    return None if group.dpt is None else group.dpt.partition(".")[0]


def with_purpose(group: Group) -> Group:
    """Fill in `part` and `is_status`, and complete the type."""
    if group.unsupported_dpt is not None:
        return group
    role = None if group.function is None else _ROLES.get(group.function.role)
    sizes = {linked.size for linked in group.objects}
    dpt = group.dpt or (_BY_SIZE.get(min(sizes)) if len(sizes) == 1 else None)
    if dpt == "9.002" and _is_setpoint_in_kelvin(group):
        dpt = "9.001"  # both have the same encoding
    if _is_shift(group, dpt):
        return _as_shift(group, dpt)
    if role is not None and dpt == "9.001" and TYPES[role[0]] != dpt:
        role = None  # the heating functions have too few roles, so people use any free one
    part = role[0] if role else _part(group, dpt)
    if part is not None:
        usual = TYPES[part]
        is_trigger = part in ("move", "stop")
        if dpt is None or (("." not in dpt or is_trigger) and usual.partition(".")[0] == dpt.partition(".")[0]):
            dpt = usual
        elif usual.partition(".")[0] != dpt.partition(".")[0]:
            part = None
    dpt = dpt and USUAL_SUBTYPES.get(dpt, dpt)
    is_status = _is_status(group, part)
    guesses = [f"the type is {dpt}"] if dpt != group.dpt and role is None else []
    if role is not None and group.function is not None:
        # The older dimmer function sets its brightness through the role that is the status in the newer one.
        is_old_value = (group.function.type, group.function.role) == ("FT-2", "ActualDimmingValue")
        if not is_old_value and part != "setpoint":  # one role stands for a setpoint and its report
            is_status = role[1] or STATUS in words(group.names[-1])
    found = replace(group, dpt=dpt, part=part, is_status=is_status, guesses=tuple(guesses))
    if role is None and found.is_set and main_type(found) == "1" and part in (None, "switch") and _is_sensor(group):
        return replace(found, part=None, is_sensor=True, guesses=(*guesses, "it is a sensor, and takes no commands"))
    return found


def as_setpoint(group: Group) -> Group:
    """Like :func:`with_purpose`, for an address that is known to carry a setpoint or its report."""
    guesses = () if group.dpt == "9.001" else ("the type is 9.001",)
    is_status = group.listens is False or _is_status(group, "setpoint")
    return replace(group, dpt="9.001", part="setpoint", is_status=is_status, guesses=guesses)


def _is_setpoint_in_kelvin(group: Group) -> bool:
    """Return True for the report of a setpoint to which its maker has given the type of a difference."""
    senders = [linked.text for linked in group.objects if linked.sends and not linked.listens]
    said = purposes(" ".join((*group.names[-2:], *senders)))
    if "setpoint" not in said or "shift" in said:
        return False
    return not said.isdisjoint(("actual", "temperature")) or STATUS in words(group.names[-1])


def _is_setpoint_step(group: Group, dpt: str) -> bool:
    """Return True for a bit that raises or lowers a setpoint, unlike one that resets or locks its shift."""
    receivers = [linked.text for linked in group.objects if linked.listens and not linked.sends]
    if any(map(is_setting, (group.names[-1], *receivers))):
        return False
    if dpt == "1.007":
        said = purposes(" ".join((*group.names[-2:], *receivers)))
        return trade_of(group) not in ("cover", "light") and not said.isdisjoint(("shift", "setpoint"))
    return any("shift" in purposes(text) for text in receivers or group.names[-1:])


def _is_shift(group: Group, dpt: str | None) -> bool:
    """Return True for the shift of a setpoint. A wall switch may have that word in the texts of all its objects."""
    texts = [*group.names[-2:], *(linked.text for linked in group.objects)]
    if dpt in ("6", "6.010", "9.002"):
        return any("shift" in purposes(text) for text in texts)
    if dpt in ("9", "9.001") or (dpt == "5" and group.dpt is None):
        return "shift" in purposes(group.names[-1])
    return dpt is not None and dpt in STEP_TYPES and _is_setpoint_step(group, dpt)


def _as_shift(group: Group, given: str | None) -> Group:
    dpt = "9.002" if given in ("9", "9.001", "9.002") else "6.010"
    if given is not None and given in STEP_TYPES:
        dpt = "1.007" if given == "1" else given
    guesses = () if dpt == group.dpt else (f"the type is {dpt}",)
    return replace(group, dpt=dpt, part="shift", is_status=_is_status(group, "shift"), guesses=guesses)


def _only_reports(group: Group) -> bool:
    """Return True for a setpoint or shift that its controller sends. Displays listen to it, so flags cannot tell."""
    senders = [linked for linked in group.objects if linked.sends and not linked.listens]
    if any("actual" in purposes(linked.text) for linked in senders):
        return True
    middle_group = " ".join(group.names[-2:-1])
    if "actual" in purposes(middle_group) and "ist" not in words(middle_group):  # "Soll/Ist" has both
        return not _has_commands(middle_group)
    return is_effective_setpoint(group.names[-1])


def _is_sensor(group: Group) -> bool:
    """Flags cannot tell, because actuators and displays listen to sensors.

    A detector often switches a light directly. Then the address is the light's, and its name or its actuator says so.
    """
    own = group.names[-1]
    if is_setting(own) or trade([own]) in ("light", "other"):
        return False
    if any(one.listens and not one.sends and "switch" in purposes(one.text) for one in group.objects):
        return is_sensor(own) and "switch" not in purposes(own)
    by_group = any(map(is_sensor, group.names[:-1])) and not any(map(is_setting, group.names[:-1]))
    return is_sensor(own) or by_group or any(one.sends and is_sensor(one.text) for one in group.objects)


def _is_status(group: Group, part: str | None) -> bool:
    own = group.names[-1]
    if STATUS in words(own) or group.dpt == "1.011":
        return True
    if part not in (None, "temperature") and "actual" in purposes(own):
        return True
    if part in ("setpoint", "shift") and _only_reports(group):
        return True
    if any(STATUS in words(name) and not _has_commands(name) for name in group.names[:-1]):
        return True
    # A wall switch has the flags of an actuator in reverse, so flags alone do not show which is which.
    obeying = {linked.channel for linked in group.objects if linked.listens and STATUS not in words(linked.text)}
    return any(
        linked.sends and not linked.listens and STATUS in words(linked.text) and linked.channel not in obeying
        for linked in group.objects
    )


def _has_commands(name: str) -> bool:
    """Return True for a group of both kinds, such as "Switching and status"."""
    return "&" in name or "+" in name or not {"und", "and", "mit", "with"}.isdisjoint(words(name))


def _part(group: Group, dpt: str | None) -> str | None:
    actuators = [linked.text for linked in group.objects if linked.listens != linked.sends]
    if dpt is None:
        return None if any(map(is_special, group.names[-2:])) else _named_part(group)
    is_locked = bool(actuators) and all(map(is_special, actuators))
    if is_locked or (not actuators and any(map(is_special, group.names[-2:]))):
        return None
    if dpt in _BY_TYPE:
        return _BY_TYPE[dpt]
    for text in (group.names[-1], *actuators, *reversed(group.names[:-1])):
        if part := _typed_part(dpt, purposes(text), trade_of(group)):
            return part
    if dpt == "5.001":
        return {"light": "brightness", "cover": "position", "climate": "valve"}.get(trade_of(group) or "")
    return {"1": "switch", "1.001": "switch", "1.011": "switch", "1.008": "move", "9.001": "temperature"}.get(dpt)


def _typed_part(dpt: str, said: set[str], trade: str | None) -> str | None:
    """Choose among the purposes that this type can have."""
    if dpt in ("1", "1.001", "1.008", "1.009", "1.010", "1.017"):
        if ("stop" in said and (trade == "cover" or dpt in ("1", "1.008"))) or "tilt" in said:
            return "stop"
        if "move" in said:
            return "move"
        return "switch" if "switch" in said and dpt in ("1", "1.001") else None
    if dpt in ("5", "5.001"):
        named = next((part for part in ("tilt", "valve", "position", "brightness") if part in said), None)
        is_light = trade == "light" or (trade is None and dpt == "5.001")
        return named or ("brightness" if is_light and said & {"dim", "value"} else None)
    choices = {"9": ("setpoint", "temperature"), "9.001": ("setpoint", "temperature"), "7": ("colour_temp",)}
    choices |= {"3": ("dim",), "20": ("mode",), "232": ("colour",)}
    return next((part for part in choices.get(dpt, ()) if part in said), None)


def _named_part(group: Group) -> str | None:
    """Guess the purpose of an address without any type. Its trade must confirm it."""
    said, trade = purposes(group.names[-1]), trade_of(group)
    if _is_status(group, None):
        said = said or purposes(" ".join(group.names[:-1])) or {"switch"}
    if trade == "light":
        if said & {"brightness", "value"}:
            return "brightness"
        return next((part for part in ("dim", "switch") if part in said), None)
    if trade == "other":
        return "switch" if "switch" in said else None
    if trade == "cover":
        if {"tilt", "position"} <= said:
            return "tilt"
        return next((part for part in ("stop", "position", "move") if part in said and "tilt" not in said), None)
    return None
