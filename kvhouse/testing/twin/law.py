"""Compares what the devices of two houses did. Pure. Each exception is a sentence in docs/explanation/outages.md."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace
from itertools import groupby, pairwise
from typing import Final, NamedTuple

from kvhouse.testing.journal import Journal, Look
from kvhouse.testing.wiring import Channel, Move

RECOVERY_S: Final = 20.0
"""The time that a house gets after its fault has healed."""
SLACK_S: Final = 50.0
"""One house may be ahead of the other by this much, since a fault can keep an input from the rules for a while."""
NOTICE_S: Final = 20.0
"""The time in which an agent notices that a device is gone. A press that is sent meanwhile vanishes."""
EDIT_SLACK_S: Final = 5.0
"""An edit may shift a write by this much, since the two houses poll their devices at different moments."""
_OF_RULES: Final = ("missed: ", "not_moved: ")
_LEVELS: Final = ("relay", "setpoint", "blind", "tilt", "group")
_ONE_WAY: Final = ("action", "door", "pulse")


class Period(NamedTuple):
    """The times at which a fault began and healed, and at which the next one began or the story ended."""

    begin: float
    healed: float
    end: float
    is_blind: bool = False
    """True if a host has run alone on an old copy of the house."""
    lacks_sensors: bool = False
    """True if the rules have lost their inputs, and so may have run their ``else``."""
    lacks_time_server: bool = False
    is_edit: bool = False
    """True if the rules were only edited, which excuses nothing."""
    has_two_leads: bool = False
    """True if the network has split, with a lead on each side."""
    has_new_plugs: bool = False
    """True if outputs have got other devices, which are off at first."""


class Exceptions(NamedTuple):
    """The outputs for which a scenario accepts a difference."""

    may_rest: frozenset[str] = frozenset()
    """These may be off during a fault, since a rule that is stopped undoes what its run has begun."""
    may_close_late: frozenset[str] = frozenset()
    """These doors may be closed when a fault has healed, since their rules have a ``late``."""
    computed: frozenset[str] = frozenset()
    """These get values that depend on when their step runs, and on how often it has. They are not compared."""
    timed: frozenset[str] = frozenset()
    """These get timed values, which are sent again. So an expired command does not excuse them."""
    may_come_twice: frozenset[str] = frozenset()
    """These inboxes may get a message from each of two leads."""


def differences(twin: Journal, faulty: Journal, periods: Sequence[Period], exceptions: Exceptions) -> Iterator[str]:
    """Yield what faults have changed."""
    end = periods[-1].end
    for path, sound in twin.channels.items():
        hurt = faulty.channels[path]
        if all(period.is_edit for period in periods):
            yield from _any_other_write(sound, hurt, end)
        elif sound.role in _ONE_WAY:
            yield from _other_writes(sound, hurt, periods, faulty.looks, exceptions)
        elif sound.role == "inbox":
            yield from _other_messages(sound, hurt, periods, exceptions)
        elif sound.role in _LEVELS and path not in exceptions.computed:
            sound_levels = _targets(sound, end)
            hurt_levels = _targets(hurt, end)
            for period in periods:
                accepted = _accepted(hurt_levels, period, faulty.looks, exceptions)
                yield from _other_levels(sound_levels, hurt_levels, period, accepted)
            judge = _unasked_starts if path in exceptions.may_rest else _detours
            yield from judge(sound_levels, _without_blind_moves(hurt_levels, periods, faulty.looks))


def _any_other_write(sound: Channel, hurt: Channel, end: float) -> Iterator[str]:
    expected = [write for write in sound.writes if write.time < end]
    actual = [write for write in hurt.writes if write.time < end]
    if len(actual) != len(expected) or not all(map(_is_same_write, actual, expected)):
        yield f"{hurt.path} got {_described(actual) or 'nothing'}, and its twin {_described(expected) or 'nothing'}"


def _is_same_write(write: Move, due: Move) -> bool:
    return write.value == due.value and abs(write.time - due.time) <= EDIT_SLACK_S


def _targets(output: Channel, end: float) -> Channel:
    """Return an output with only its changes. A motor counts as being where it was sent."""
    moves = (move for move in output.moves if move.cause != "motor" and move.time < end)
    changes = [next(same) for _, same in groupby(moves, key=lambda move: move.value)]
    return Channel(output.path, output.role, output.device, output.number, output.attributes, changes)


def _accepted(hurt: Channel, period: Period, looks: Sequence[Look], exceptions: Exceptions) -> list[object]:
    """Return the values that an output may have after a fault, beside its twin's."""
    if not _is_reported(hurt, period, looks, by_expiry=hurt.path not in exceptions.timed):
        return []
    values = [hurt.at(period.begin)]
    if hurt.path in exceptions.may_rest:
        values.append(False)
    return values


def _is_reported(output: Channel, period: Period, looks: Sequence[Look], *, by_expiry: bool = True) -> bool:
    """Return True if an error for an output, or for a whole run, is still open when the house has long recovered."""
    later = [look for look in looks if period.healed + RECOVERY_S <= look.time <= period.end]
    for text in later[0].errors.values() if later else ():
        if text.startswith("stale_command: ") and not by_expiry:
            continue
        is_of_run = text.startswith(_OF_RULES) and " was not set" not in text
        if is_of_run or output.path in text:
            return True
    return False


def _other_levels(sound: Channel, hurt: Channel, period: Period, accepted: Collection[object]) -> Iterator[str]:
    start = period.healed + RECOVERY_S
    changes = sorted(move.time for move in (*sound.moves, *hurt.moves) if start < move.time < period.end)
    since = None
    for time, until in pairwise([start, *changes, period.end]):
        if hurt.at(time) == sound.at(time) or hurt.at(time) in accepted:
            since = None
            continue
        since = since or time
        if until - since > SLACK_S:
            yield f"{hurt.path} is {hurt.at(time)} instead of {sound.at(time)} from {since:.0f} s"
            return


def _without_blind_moves(hurt: Channel, periods: Sequence[Period], looks: Sequence[Look]) -> Channel:
    """Leave out what was set on an old copy or without sensors, except for the value that is left at the end.

    The first value of a new plug is left out too.
    """
    moves = hurt.moves
    if any(period.has_new_plugs for period in periods):
        moves = [move for move in moves if move.cause != "power" or _fault_at(move.time, periods) is None]
    for period in periods:
        if period.is_blind or period.lacks_sensors:
            blind = [move for move in moves if period.begin <= move.time <= period.healed + RECOVERY_S]
            blind_until = _lacks_readings_until(period, looks)
            moves = [move for move in moves if move not in blind[:-1] or move.time >= blind_until]
    return _targets(replace(hurt, moves=moves), periods[-1].end)


def _lacks_readings_until(period: Period, looks: Sequence[Look]) -> float:
    """Return the last time at which a reading was seen to be still missing, as its agent waits between attempts."""
    settling = [look for look in looks if period.healed <= look.time < period.healed + RECOVERY_S]
    return max((look.time for look in settling if look.fresh < settling[-1].fresh), default=period.healed)


def _detours(sound: Channel, hurt: Channel) -> Iterator[str]:
    ahead = [move.value for move in sound.moves]
    for move in hurt.moves:
        if move.value not in ahead:
            yield f"{hurt.path} makes a detour: {_described(hurt.moves)}"
            return
        ahead = ahead[ahead.index(move.value) + 1 :]


def _unasked_starts(sound: Channel, hurt: Channel) -> Iterator[str]:
    for move in hurt.moves:
        if move.value is not False and move.value not in sound.between(move.time - SLACK_S, move.time + SLACK_S):
            yield f"{hurt.path} makes a detour: {_described([move])}"


def _fault_at(time: float, periods: Sequence[Period]) -> Period | None:
    return next((period for period in periods if period.begin <= time <= period.healed), None)


def _blind_fault_before(time: float, periods: Sequence[Period]) -> Period | None:
    """Return the fault after which a host cannot yet be sure of what the other has done."""
    return next((period for period in periods if period.is_blind and 0 <= time - period.healed <= RECOVERY_S), None)


def _may_wait(output: Channel, due: Move, fault: Period, exceptions: Exceptions) -> bool:
    """Return True for a press or a closing that may be made when its fault has healed."""
    if output.role == "action":
        return fault.lacks_time_server
    is_closing = output.role == "door" and due.value == 0
    return is_closing and (fault.lacks_time_server or output.path in exceptions.may_close_late)


def _other_writes(
    sound: Channel, hurt: Channel, periods: Sequence[Period], looks: Sequence[Look], exceptions: Exceptions
) -> Iterator[str]:
    """Nothing that cannot be undone is additional or late. What was due during a fault is done, or reported."""

    def stands_for(write: Move, due: Move) -> bool:
        fault = _fault_at(due.time, periods)
        latest = due.time
        if fault is not None and _may_wait(hurt, due, fault, exceptions):
            latest = fault.healed
        return write.value == due.value and due.time - SLACK_S <= write.time <= latest + SLACK_S

    unmatched = sound.writes
    for write in hurt.writes:
        if same := [due for due in unmatched if stands_for(write, due)]:
            unmatched.remove(same[0])
        else:
            yield f"{hurt.path} got {_described([write])}, and its twin did not"
    for due in unmatched:
        fault = _fault_at(due.time, periods) or _blind_fault_before(due.time, periods)
        if fault is None:
            yield f"{hurt.path} did not get {_described([due])}"
            continue
        has_vanished = hurt.role != "door" and due.time < fault.begin + NOTICE_S
        if not has_vanished and not _is_reported(hurt, fault, looks):
            yield f"{hurt.path} did not get {_described([due])}, and no error says so"


def _other_messages(sound: Channel, hurt: Channel, periods: Sequence[Period], exceptions: Exceptions) -> Iterator[str]:
    """No message is additional or missing. Those that were due during a fault may come at its end, each text once.

    An inbox in `may_come_twice` may get a second copy of a message that was due or sent while there were two leads.
    """

    def stands_for(message: Move, due: Move) -> bool:
        fault = _fault_at(due.time, periods)
        latest = due.time if fault is None else fault.healed
        is_in_time = due.time - SLACK_S <= message.time <= latest + SLACK_S
        return is_in_time and str(message.value).startswith(due.value)  # a late one ends with its time

    may_come_twice = hurt.path in exceptions.may_come_twice
    splits = [period for period in periods if period.has_two_leads and may_come_twice]
    unmatched = sound.writes
    repeatable = []
    for message in hurt.writes:
        if same := [due for due in unmatched if stands_for(message, due)]:
            unmatched.remove(same[0])
            if _fault_at(same[0].time, splits) or _fault_at(message.time, splits):
                repeatable.append(same[0])
        elif same := [due for due in repeatable if stands_for(message, due)]:
            repeatable.remove(same[0])
        elif not _is_blind_repeat(message, sound, periods):
            yield f"{hurt.path} got {_described([message])}, and its twin did not"
    for due in unmatched:
        was_due_in_fault = _fault_at(due.time, periods) is not None
        if not (was_due_in_fault and any(stands_for(message, due) for message in hurt.writes)):
            yield f"{hurt.path} did not get {_described([due])}"


def _is_blind_repeat(message: Move, sound: Channel, periods: Sequence[Period]) -> bool:
    """Return True if a host on an old copy cannot know that the message has been sent."""
    fault = _fault_at(message.time, periods)
    if fault is None or not fault.is_blind:
        return False
    return any(fault.begin <= due.time <= message.time and due.value == message.value for due in sound.writes)


def _described(moves: list[Move]) -> str:
    return ", ".join(f"{move.value} at {move.time:.0f} s" for move in moves)
