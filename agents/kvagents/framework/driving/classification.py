"""Tells where a device's report comes from: our own write, another part, a group, a loss of power, or a person. Pure.

:func:`expect` notes the expected effects of a write, and :func:`classify` compares a report with them. A bus never says
who has caused a change, so a person is the explanation that is left when no other fits.

For example, a blind at 100 is sent to 20. Reports of 80 and 50 come closer, and are progress. If the blind then reports
70, ten seconds after the write, a person has sent the blind up. For a door, the same report would be a reversal.
"""

from __future__ import annotations

from enum import Enum, auto
from typing import Any, Final

from kvagents.framework.driving.part.presence import Reach
from kvagents.framework.driving.part.reports import ExpectedChange
from kvagents.framework.driving.part.travel import MOTOR_START_S, Travel, is_closer, usual_s
from kvagents.framework.driving.parts import PartState, SharedWrite
from kvagents.framework.planning.deadband import is_number
from kvagents.framework.planning.profiles import TIMEOUT_S, TRAVEL_S, Profile
from kvnode.model.causes import Attribution

ECHO_S: Final = 5.0
"""For this long after a write, a report is attributed to that write, and not to a person."""
GROUP_S: Final = 15.0
"""The time in which the members of a group report the group's new value. Members take turns on a slow bus."""
_CLOSED: Final = 0
_OPEN: Final = 100


class Origin(Enum):
    """The explanation of a changed value."""

    ANSWER = auto()
    """The device has answered a write, though not with the value that was asked for."""
    PROGRESS = auto()
    """The device is on its way to that value."""
    REVERSAL = auto()
    """A door has turned back."""
    OTHER_PART = auto()
    GROUP = auto()
    RETURN = auto()
    """The device may have lost its value."""
    LOST_HOST = auto()
    """A host whose records are lost may have switched the device. Any manual change is over, and the rules decide."""
    PERSON = auto()


def classify(part: PartState, before: Any, now: float, *, is_first: bool, is_held: bool) -> Origin:
    """Explain why a part has changed from the value `before` to a value that it was not given."""
    reports = part.reports
    origin = _on_its_travel(part, now) or _after_a_write(part, before, now)
    if origin is not None:
        return origin
    if now < reports.group_effect.until and _fits(part, reports.group_effect, before):
        return Origin.GROUP
    if _follows_another_part(part, now):
        return Origin.OTHER_PART
    if part.presence.reach is not Reach.PRESENT or now < part.presence.blackout_until:
        return Origin.RETURN
    if is_first and part.traits.is_set_at_start:
        return Origin.RETURN
    if is_first and part.is_left_on:  # its agent has died before it could record the write
        return Origin.RETURN
    if is_first and part.presence.may_be_outdated:
        return Origin.RETURN if is_held else Origin.LOST_HOST
    return Origin.PERSON


def _on_its_travel(part: PartState, now: float) -> Origin | None:
    """Explain the position of a motor that the agent has started. A motor may take a moment to turn round."""
    travel = part.reports.travel
    value = part.reports.value
    profile = part.traits.profile
    if travel is None or now >= travel.until or not is_number(value):
        return None
    if _answers_earlier_write(part) and not profile.is_door:  # a gateway announces each target
        return Origin.ANSWER
    if travel.nearest is None:
        return Origin.PROGRESS
    if (value - travel.end) * (travel.nearest - travel.end) < 0:  # it has passed the end
        return None
    is_starting = not travel.has_moved and now < travel.begun + MOTOR_START_S
    is_pausing = travel.has_moved and profile.is_close(travel.nearest, value)
    if is_starting or is_pausing or is_closer(value, travel.nearest, travel.end):
        return Origin.PROGRESS
    has_opened = travel.is_announced and not travel.has_moved and travel.end > travel.nearest
    return Origin.REVERSAL if profile.is_door and not has_opened else None  # a contact says "open" at once


def _after_a_write(part: PartState, before: Any, now: float) -> Origin | None:
    """Explain a report by the last write: any value soon after the write, and a closer number for much longer."""
    reports = part.reports
    profile = part.traits.profile
    elapsed_s = now - reports.expected_since
    if _answers_earlier_write(part):
        return Origin.ANSWER
    if not (is_number(reports.value) and is_number(before) and is_number(reports.expected)):
        return Origin.ANSWER if elapsed_s < max(ECHO_S, profile.timeout_s) else None
    if is_closer(reports.value, before, reports.expected) and elapsed_s < max(TRAVEL_S, profile.asleep_s):
        return Origin.PROGRESS
    return Origin.ANSWER if elapsed_s < ECHO_S or _is_being_searched(part, now) else None


def _answers_earlier_write(part: PartState) -> bool:
    return part.delivery is not None and part.traits.profile.is_close(part.delivery.overtakes, part.reports.value)


def _is_being_searched(part: PartState, now: float) -> bool:
    """Return True while a thermostat may answer the many telegrams of one write, even of a failed write."""
    has_just_failed = part.error == "out_of_range" and now < part.tried_at + TIMEOUT_S["setpoint"]
    return part.traits.profile.is_temperature and (part.writing is not None or has_just_failed)


def _follows_another_part(part: PartState, now: float) -> bool:
    effect = part.reports.part_effect
    if effect.value is None:
        return now < effect.until
    is_awaited = any(other.delivery is not None and other.delivery.attempts for other in part.others)
    return part.reports.value == effect.value and (now < effect.until or is_awaited)


def _fits(part: PartState, effect: ExpectedChange, before: Any) -> bool:
    value = part.reports.value
    profile = part.traits.profile
    if effect.value is None or profile.is_close(effect.value, value):
        return True
    if not (is_number(value) and is_number(before) and is_number(effect.value)):
        return False
    return profile.has_motor or is_closer(value, before, effect.value)


# -- expectations --------------------------------------------------------------------------------------------------


def expect(part: PartState, value: Any, cause: Attribution, now: float) -> None:
    """Note the reports that a write will cause, at its own part and at the others."""
    profile = part.traits.profile
    travel = _travel_to(part, value, now) if profile.has_motor or profile.kind == "move" else None
    part.reports.on_write(value, travel, now)
    for other in part.others:
        implied = profile.power(value) if other is part.main else None
        until = now + profile.duration_s(value) + ECHO_S
        end = _end_of(profile, value) if other is part.main else None
        other.reports.on_part_write(ExpectedChange(until, implied, cause._replace(via=part.traits.src), end))


def _end_of(profile: Profile, value: Any) -> Any:
    """Return the position to which a write sends a blind, or None if it does not say."""
    if profile.kind == "move":
        return _CLOSED if value else _OPEN
    return value if profile.kind == "cover" and is_number(value) else None


def _travel_to(part: PartState, value: Any, now: float) -> Travel | None:
    profile = part.traits.profile
    is_move = part.traits.profile.kind == "move"
    end = _end_of(profile, value) if is_move else value
    if not is_number(end):
        return None
    start = _position_of(part.main if is_move else part, now)
    if start is not None and profile.is_close(end, start):
        return None
    is_followed = profile.timeout_s > 0 and not is_move
    return Travel(start, end, now, now + (profile.timeout_s if is_followed else usual_s(start, end)), nearest=start)


def _position_of(part: PartState | None, now: float) -> Any:
    """Return where a motor is, as far as is known."""
    if part is None:
        return None
    reports = part.reports
    if reports.travel is not None and reports.travel.is_announced and now < reports.travel.until:
        return reports.travel.nearest
    position = reports.value if part.traits.is_read else reports.sent
    return position if is_number(position) else None


def implied_by(write: SharedWrite, part: PartState) -> Any:
    """Return the value that a write to a group gives to a part of a member, or None for an unknown value."""
    profile = write.traits.profile
    value = write.delivery.value
    if profile.name == part.traits.profile.name and not write.traits.rules.is_action:
        known = part.slots.own_value if part.reports.value is None else part.reports.value
        return value if known is None or is_number(known) == is_number(value) else None
    return profile.power(value) if part is part.main and not write.traits.rules.is_action else None


def effect_of(write: SharedWrite, implied: Any, now: float) -> ExpectedChange:
    """Return the effect that a write to a group has on a member's part, or the other way round."""
    duration_s = write.traits.profile.duration_s(write.delivery.value)
    cause = None if write.cause is None else write.cause._replace(via=write.traits.src)
    end = _end_of(write.traits.profile, write.delivery.value)
    return ExpectedChange(now + duration_s + (ECHO_S if implied is None else GROUP_S), implied, cause, end)
