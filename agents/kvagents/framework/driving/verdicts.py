"""Judges an attempt by the profile of its device, and names the next step of the delivery. Changes nothing. Pure.

A relay either has the value or is set again. The other devices differ like this:

* A dimmer or a thermostat may round or limit a number, which is then ``adjusted``.
* A door gets one attempt, since a second attempt could move the door unattended. The read-back precedes the movement.
* An action has no state, and is ``sent`` as soon as the bus accepts the write.
"""

from __future__ import annotations

from dataclasses import replace
from enum import Enum, auto
from typing import Any, Final, NamedTuple

from kvagents.framework.driving.parts import Delivery, PartState
from kvagents.framework.driving.target import PROTECTIVE, Cause
from kvagents.framework.errors import Failed
from kvagents.framework.planning.deadband import is_number
from kvagents.framework.planning.output_rules import NOTHING
from kvagents.framework.planning.profiles import TRAVEL_S, difference, is_rounded_or_limited
from kvagents.framework.supervision.retry import OUT_OF_REACH
from kvnode.model.outcomes import Outcome, Result

SAFETY_TIMEOUT_S: Final = 5.0
"""A device that reports its state gets this long to confirm a safety write, unless it is a door."""
DONE: Final = Result(Outcome.DONE)
SENT: Final = Result(Outcome.SENT)
UNANSWERED: Final = Result(Outcome.SENT, "the device has not reported its new state")
BAD_VALUES: Final = frozenset({"bad_value", "conversion", "out_of_range", "value"})
"""Errors for which the command is to blame, so that another attempt would fail in the same way."""
NOT_SENT: Final = frozenset({"offline", "no_node", "unavailable"})
"""Errors after which a write has certainly had no effect."""
_UNREACHED: Final = NOT_SENT | OUT_OF_REACH | {"not_found"}
"""Errors of a device that has not refused the write, and may take the write after returning."""


class Step(Enum):
    """The way in which a delivery goes on after a write has gone out."""

    AWAIT = auto()
    RETRY = auto()
    FINISH = auto()
    ABORT = auto()
    """Finish, and make sure that nothing but a new command leads to another attempt."""
    NONE = auto()
    """The delivery has ended already, and keeps its outcome."""


class Verdict(NamedTuple):
    """The next step, and the result so far."""

    step: Step
    result: Result = SENT


class Refusal(NamedTuple):
    """The meaning of a write that has failed."""

    result: Result
    needs_error: bool
    may_have_acted: bool
    """True if the write may have had an effect that must not be repeated."""
    is_final: bool
    is_unreached: bool
    """True if the device may take the value after returning."""


def of_write(part: PartState, delivery: Delivery, answer: Any, *, is_reached: bool) -> Verdict:
    """Judge a write that has just gone out. `answer` is the read-back, or None."""
    if answer is not None and not is_reached and _was_overruled(part, delivery):
        return Verdict(Step.NONE)  # the read-back is a person's doing
    if part.traits.rules.is_action or (answer is None and not _timeout_s(part, delivery)):
        return Verdict(Step.FINISH, SENT)
    if is_reached and (answer is not None or delivery.has_reported):
        return Verdict(Step.FINISH, DONE)
    if answer is None or part.traits.profile.is_door:
        return Verdict(Step.AWAIT)
    result = difference(delivery.value, answer)
    is_final = result.outcome is Outcome.ADJUSTED or delivery.cause is Cause.COMMAND
    return _of_miss(part, delivery, result, is_final=is_final)


def of_wait(part: PartState, delivery: Delivery, now: float) -> Verdict:
    """Judge a write by the reports since. Many devices report only changes, and some report at any time."""
    profile = part.traits.profile
    reported = part.reports.value
    if part.has(delivery.value) and (delivery.overtakes is NOTHING or delivery.attempts > 1):
        return Verdict(Step.FINISH, UNANSWERED if part.reports.is_silent else DONE)
    if not delivery.has_reported or profile.is_close(delivery.value, reported):
        return _of_miss(part, delivery, UNANSWERED, is_final=False)
    result = difference(delivery.value, reported)
    has_moved = reported not in (delivery.before, delivery.overtakes) and delivery.before != delivery.value
    if result.outcome is not Outcome.ADJUSTED:
        return _of_miss(part, delivery, result, is_final=has_moved and delivery.before is not None)
    # The old number may be a limit, or the write was lost.
    is_awake = now >= delivery.begun + profile.asleep_s
    has_left_value = delivery.before == delivery.value and reported != delivery.overtakes
    is_at_limit = delivery.attempts > 2 and (is_awake or has_left_value)
    return _of_miss(part, delivery, result, is_final=has_moved or is_at_limit)


def of_refusal(part: PartState, delivery: Delivery, error: Failed, now: float) -> Refusal:
    """Judge a write that the bus has refused."""
    profile = part.traits.profile
    is_unsent = profile.is_door and error.code in NOT_SENT
    is_excused = is_unsent and _is_unsent_door_excused(part, delivery, now)
    is_overtaken = delivery.cause is Cause.COMMAND and delivery.before not in (None, part.reports.value)
    return Refusal(
        result=Result(Outcome.FAILED, error.message, is_unsent=is_unsent),
        needs_error=part.presence.away is None and not is_excused,
        may_have_acted=profile.moves_once(delivery.value) and error.code not in NOT_SENT,
        is_final=is_overtaken or error.code in BAD_VALUES or fails_for_good(part, delivery),
        is_unreached=error.code in _UNREACHED,
    )


def _of_miss(part: PartState, delivery: Delivery, result: Result, *, is_final: bool) -> Verdict:
    """Judge a device that does not have the value: accept the difference, or send the value again."""
    profile = part.traits.profile
    if profile.moves_once(delivery.value):
        return _of_door(part, _as_final(part, delivery, result))
    if (is_final or profile.sends_once) and delivery.cause not in PROTECTIVE:
        return Verdict(Step.FINISH, _as_final(part, delivery, result))
    return Verdict(Step.RETRY, result)


def _was_overruled(part: PartState, delivery: Delivery) -> bool:
    known = part.result(delivery.command)
    return part.delivery is None and known is not None and known.outcome is Outcome.OVERRULED


# -- waiting -------------------------------------------------------------------------------------------------------


def wait_s(part: PartState, delivery: Delivery) -> float:
    """Return for how long a report is awaited."""
    return _timeout_s(part, delivery) or TRAVEL_S


def _timeout_s(part: PartState, delivery: Delivery) -> float:
    profile = part.traits.profile
    is_urgent = delivery.cause is Cause.SAFETY and part.reports.value is not None and not profile.is_door
    return SAFETY_TIMEOUT_S if is_urgent else profile.timeout_s


def grace_s(part: PartState, delivery: Delivery) -> float:
    """Return for how long misses are not reported, because the device may be asleep or on its way."""
    if delivery.cause is Cause.SAFETY and is_number(delivery.value):
        return TRAVEL_S
    return part.traits.profile.asleep_s


# -- thermostats and other numbers ---------------------------------------------------------------------------------


def may_yet_change(part: PartState, delivery: Delivery, answer: Any) -> bool:
    """Return True for a thermostat that has not answered. The write may yet change a setpoint that is right now."""
    return answer is None and part.traits.profile.is_temperature and not delivery.has_reported


def _as_final(part: PartState, delivery: Delivery, result: Result) -> Result:
    """Turn ``adjusted`` into ``failed`` unless the number is near the wanted number, or may be a limit."""
    wanted = delivery.value
    reported = result.took
    before = delivery.before
    if result.outcome is not Outcome.ADJUSTED or not (is_number(wanted) and is_number(reported)):
        return result
    if part.traits.profile.has_motor:
        is_adjusted = part.traits.profile.is_near(wanted, reported)
    elif part.traits.profile.is_temperature and is_number(before):
        is_stuck = reported == before and part.error == "read_back"  # so this is not a limit
        start = wanted if is_stuck else before
        is_adjusted = is_rounded_or_limited(before=start, wanted=wanted, reported=reported)
    elif part.watchdog.is_leased or part.traits.turn is not None or not is_number(before):
        is_adjusted = True  # the limits of a charger or an inverter change all the time
    else:
        has_gone_the_wrong_way = (wanted - before) * (reported - before) < 0
        is_adjusted = not has_gone_the_wrong_way
    if part.traits.profile.kind == "setpoint" and not is_rounded_or_limited(
        before=wanted, wanted=wanted, reported=reported
    ):
        result = replace(result, message=f"{result.message}; its mode or its limit may be the reason")
    return result if is_adjusted else replace(result, outcome=Outcome.FAILED)


# -- doors and locks -----------------------------------------------------------------------------------------------


def _of_door(part: PartState, result: Result) -> Verdict:
    """End the delivery to a door or its relay. Silence is a failure, unless the output is known to be silent."""
    if result is UNANSWERED and not part.traits.profile.sends_once:
        result = replace(result, outcome=Outcome.FAILED)
    return Verdict(Step.ABORT if result.outcome is Outcome.FAILED else Step.FINISH, result)


def _is_unsent_door_excused(part: PartState, delivery: Delivery, now: float) -> bool:
    """Return True if a rule reports the door itself, or if a person has only been too early."""
    command = delivery.command
    if command is None:
        return False
    is_too_early = not command.is_automatic and part.is_door_sent_away_from(delivery.value, now)
    return command.is_by_rule or is_too_early


def fails_for_good(part: PartState, delivery: Delivery) -> bool:
    """Return True if a failure is final. A lock or a door must not open later, after the person has left."""
    traits = part.traits
    return delivery.cause is Cause.COMMAND and (traits.profile.kind == "lock" or traits.is_timed(delivery.value))


def would_vanish(part: PartState, delivery: Delivery, known: Result | None) -> bool:
    """Return True for a rule's command to an absent device, of which no error would be left at its return.

    A person has seen the outcome, and the rules report a door themselves.
    """
    is_by_rule = delivery.command is not None and delivery.command.is_by_rule
    is_unsent = known is not None and known.is_retried and part.error is None
    return is_by_rule and is_unsent and not part.traits.profile.is_door
