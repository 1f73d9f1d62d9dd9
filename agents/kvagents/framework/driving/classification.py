"""Tells where a device's report comes from: our own write, another part, a group, a loss of power, or a person. Pure.

:func:`expect` notes what a write should cause, and :func:`classify` compares a report with that. A bus does not say
who has caused a change, so a person is the explanation that is left when no other fits.

For example, a blind at 100 is sent to 20. Its reports of 80 and 50 come closer, and are progress. If it then reports
70, ten seconds after the write, a person has sent it up. For a door, the same report would be a reversal.
"""

from __future__ import annotations

import math
from enum import Enum, auto
from typing import Any, Final

from kvagents.framework.driving.part.reports import ExpectedChange, Travel
from kvagents.framework.driving.parts import SETTLE_S, PartState, SharedWrite
from kvagents.framework.planning.deadband import is_number
from kvagents.framework.planning.habits import PATIENCE_S, TRAVEL_S, USUAL_TRAVEL_S
from kvnode.model.causes import Attribution

GROUP_S: Final = 15.0
"""The time in which the members of a group report a value that the group was given. They take turns on a slow bus."""
_CLOSED: Final = 0
_OPEN: Final = 100


class Origin(Enum):
    """The explanation of a changed value."""

    ANSWER = auto()
    """The device has answered a write, though not with the value that was asked for."""
    PROGRESS = auto()
    """It is on its way to that value."""
    REVERSAL = auto()
    """A door has turned back."""
    OTHER_PART = auto()
    GROUP = auto()
    RETURN = auto()
    """The device may have lost its value."""
    LOST_HOST = auto()
    """A host whose records are lost may have switched it. The choice before that is over, and the rules decide."""
    PERSON = auto()


def classify(part: PartState, before: Any, now: float, *, is_first: bool, is_held: bool) -> Origin:
    """Explain why a part, which had the value `before`, now reports one that it was not given."""
    reports = part.reports
    origin = _on_its_travel(part, now) or _after_a_write(part, before, now)
    if origin is not None:
        return origin
    if now < reports.group_effect.until and _fits(part, reports.group_effect, before):
        return Origin.GROUP
    if _follows_another_part(part, now):
        return Origin.OTHER_PART
    if reports.away is not None or reports.returns_until < math.inf:
        return Origin.RETURN
    if now < reports.blackout_until or (is_first and part.traits.is_set_at_start):
        return Origin.RETURN
    if is_first and part.is_left_on:  # its agent has died before it could record the write
        return Origin.RETURN
    if is_first and reports.may_be_outdated:
        return Origin.RETURN if is_held else Origin.LOST_HOST
    return Origin.PERSON


def _on_its_travel(part: PartState, now: float) -> Origin | None:
    """Explain the position of a motor that we have started. It may take a moment to turn round."""
    travel = part.reports.travel
    value = part.reports.value
    habits = part.traits.habits
    if travel is None or now >= travel.until or not is_number(value):
        return None
    if travel.nearest is None:
        return Origin.PROGRESS
    if (value - travel.end) * (travel.nearest - travel.end) < 0:  # it has passed the end
        return None
    is_starting = not travel.has_moved and now < travel.begun + SETTLE_S
    is_pausing = travel.has_moved and habits.is_close(travel.nearest, value)
    if is_starting or is_pausing or _is_closer(value, travel.nearest, travel.end):
        return Origin.PROGRESS
    has_opened = travel.is_announced and not travel.has_moved and travel.end > travel.nearest
    return Origin.REVERSAL if habits.is_door and not has_opened else None  # a contact says "open" at once


def _after_a_write(part: PartState, before: Any, now: float) -> Origin | None:
    """Explain a report by the last write. Anything may come soon after it, and a closer number for much longer."""
    reports = part.reports
    habits = part.traits.habits
    elapsed_s = now - reports.expected_since
    if part.delivery is not None and habits.is_close(part.delivery.overtakes, reports.value):
        return Origin.ANSWER
    if not (is_number(reports.value) and is_number(before) and is_number(reports.expected)):
        return Origin.ANSWER if elapsed_s < max(SETTLE_S, habits.patience_s) else None
    if _is_closer(reports.value, before, reports.expected) and elapsed_s < max(TRAVEL_S, habits.asleep_s):
        return Origin.PROGRESS
    return Origin.ANSWER if elapsed_s < SETTLE_S or _is_being_searched(part, now) else None


def _is_being_searched(part: PartState, now: float) -> bool:
    """Return True while a thermostat may answer the many telegrams of one write, also of one that has failed."""
    has_just_failed = part.error == "out_of_range" and now < part.tried_at + PATIENCE_S["setpoint"]
    return part.traits.habits.is_temperature and (part.writing is not None or has_just_failed)


def _follows_another_part(part: PartState, now: float) -> bool:
    effect = part.reports.part_effect
    if effect.value is None:
        return now < effect.until
    is_awaited = any(other.delivery is not None and other.delivery.attempts for other in part.others)
    return part.reports.value == effect.value and (now < effect.until or is_awaited)


def _fits(part: PartState, effect: ExpectedChange, before: Any) -> bool:
    value = part.reports.value
    habits = part.traits.habits
    if effect.value is None or habits.is_close(effect.value, value):
        return True
    if not (is_number(value) and is_number(before) and is_number(effect.value)):
        return False
    return habits.has_motor or _is_closer(value, before, effect.value)


def _is_closer(value: float, before: float, end: float) -> bool:
    return abs(value - end) < abs(before - end)


# -- expectations --------------------------------------------------------------------------------------------------


def expect(part: PartState, value: Any, cause: Attribution, now: float) -> None:
    """Note the reports that a write will cause, at its own part and at the others."""
    reports = part.reports
    habits = part.traits.habits
    if habits.has_motor or habits.kind == "move":
        reports.begin_travel(_travel_to(part, value, now))
    reports.expect(value, now)
    for other in part.others:
        implied = habits.power(value) if other is part.main else None
        until = now + habits.duration_s(value) + SETTLE_S
        other.reports.expect_from_part(ExpectedChange(until, implied, cause._replace(via=part.traits.src)))
        other.reports.end_travel()  # a motor does one thing at a time


def _travel_to(part: PartState, value: Any, now: float) -> Travel | None:
    habits = part.traits.habits
    is_move = part.traits.habits.kind == "move"
    end = (_CLOSED if value else _OPEN) if is_move else value
    if not is_number(end):
        return None
    start = _position_of(part.main if is_move else part, now)
    if start is not None and habits.is_close(end, start):
        return None
    is_followed = habits.patience_s > 0 and not is_move
    return Travel(start, end, now, now + (habits.patience_s if is_followed else _usual_s(start, end)), nearest=start)


def _position_of(part: PartState | None, now: float) -> Any:
    """Return where a motor is, as far as is known."""
    if part is None:
        return None
    reports = part.reports
    if reports.travel is not None and reports.travel.is_announced and now < reports.travel.until:
        return reports.travel.nearest
    position = reports.value if part.traits.is_read else reports.sent
    return position if is_number(position) else None


def _usual_s(start: Any, end: float) -> float:
    share = 1.0 if start is None else min(abs(end - start) / _OPEN, 1.0)
    return max(SETTLE_S, USUAL_TRAVEL_S * share)


def note_arrival(part: PartState, now: float) -> None:
    """Note that a part reports the value that it was given. Zigbee2MQTT does so before a motor has even started."""
    reports = part.reports
    travel = part.reports.travel
    reports.note_arrival()
    if travel is None:
        return
    if _may_have_arrived(part, travel) or now >= travel.begun + SETTLE_S:
        reports.end_travel()
    else:
        travel.is_announced = True
        travel.until = travel.begun + min(_usual_s(travel.start, travel.end), part.traits.habits.patience_s or math.inf)


def _may_have_arrived(part: PartState, travel: Travel) -> bool:
    """Return False for a blind that has hardly left its start. That move may still belong to its last command."""
    if not travel.has_moved or travel.start is None or part.traits.habits.is_door:
        return travel.has_moved
    return _is_closer(travel.end, travel.start, travel.nearest)


def note_progress(part: PartState, now: float) -> None:
    """Note a position that a motor reports on its way."""
    travel = part.reports.travel
    value = part.reports.value
    if travel is None or now >= travel.until:
        return
    if travel.nearest is not None and _is_closer(value, travel.nearest, travel.end):
        travel.has_moved = True
        travel.nearest = value
    elif not travel.has_moved:
        travel.nearest = value
    travel.until = now + TRAVEL_S


def note_position(part: PartState) -> None:
    """End the travel that an up or down button has started, once the main part reports its end."""
    for other in part.others:
        travel = other.reports.travel
        if travel is not None and other.traits.habits.kind == "move" and part.has(travel.end):
            other.reports.end_travel()


def note_group_effect(part: PartState) -> None:
    """Stop expecting the effect of a group once it has come. The next change has another cause."""
    reports = part.reports
    habits = part.traits.habits
    if not habits.has_motor and habits.is_close(reports.group_effect.value, reports.value):
        reports.end_group_effect()


def implied_by(write: SharedWrite, part: PartState) -> Any:
    """Return the value that a write to a group gives to a part of a member, or None if that is unknown."""
    habits = write.traits.habits
    value = write.delivery.value
    if habits.name == part.traits.habits.name and not write.traits.rules.is_action:
        known = part.slots.own_value if part.reports.value is None else part.reports.value
        return value if known is None or is_number(known) == is_number(value) else None
    return habits.power(value) if part is part.main and not write.traits.rules.is_action else None


def effect_of(write: SharedWrite, implied: Any, now: float) -> ExpectedChange:
    """Return the effect that a write to a group has on a member's part, or the other way round."""
    duration_s = write.traits.habits.duration_s(write.delivery.value)
    cause = None if write.cause is None else write.cause._replace(via=write.traits.src)
    return ExpectedChange(now + duration_s + (SETTLE_S if implied is None else GROUP_S), implied, cause)
