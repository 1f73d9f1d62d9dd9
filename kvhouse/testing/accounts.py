"""Judges an output by the house's own account of who decides about it. Pure.

Near a fault, the laws cannot tell whether a person or a rule came last, so they would have to accept both values. But
the house has made up its mind, and shows that. Once nothing hinders it, the device must have the value that follows.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Any, Final

from .causes import is_confirmed
from .demands import Demands, Wired
from .journal import RESTORE, Fault, Look
from .laws import COMMAND_AGE_S, REACTION_S, _is_allowed

STEADY_S: Final = 20.0
"""An account must have stood for this long. After an outage, a wish may wait ten seconds for its rule's sensors."""


def wrong_by_own_account(output: Demands) -> Iterator[str]:
    """Yield the times at which a level is not what a person, a hold or its rules want, although no error is open."""
    channel = output.channel
    if channel.role not in ("relay", "setpoint") or channel is not output.main or output.beside("group"):
        return
    for looks in _windows(output.journal.looks):
        last = looks[-1]
        if not _is_steady(output, looks):
            continue
        values = _accounted_values(output, looks)
        if values and channel.at(last.time) not in values:
            found = f"{channel.path} is {channel.at(last.time)} at {last.time:.1f} s"
            yield f"{found}, not {values[0]}, by the house's own account"


def _windows(looks: Sequence[Look]) -> Iterator[Sequence[Look]]:
    """Yield, for each look, the shortest run of looks up to it that spans :data:`STEADY_S`."""
    for end, last in enumerate(looks):
        starts = [start for start in range(end) if last.time - looks[start].time >= STEADY_S]
        if starts:
            yield looks[starts[-1] : end + 1]


def _is_steady(output: Demands, looks: Sequence[Look]) -> bool:
    """Return True if the output is in view, and no fault, error, person or sensor has come between these looks."""
    path = output.channel.path
    begin = looks[0].time
    end = looks[-1].time
    faults = [*output.route.faults, *(fault for wired in output.rules for fault in wired.route.faults)]
    if any(fault.begin <= end and begin <= fault.end and not _is_covered(output, fault, begin) for fault in faults):
        return False
    if output.may_be_on_trial(0, end):  # what the old controller has left is not a manual change, and stays
        return False
    if any(_may_concern(output, error) for error in looks[-1].errors.values()):
        return False
    if len({look.deciders.get(path) for look in looks}) > 1 or any(path not in look.fresh for look in looks):
        return False
    events = [command.time for command in output.commands]
    events += [move.time for move in output.channel.moves if move.cause != "agent"]
    events += [edge.time for wired in output.rules for edge in wired.edges()]
    return not any(begin < time <= end for time in events) and all(_is_shown(wired, looks) for wired in output.rules)


def _is_covered(output: Demands, fault: Fault, time: float) -> bool:
    """Return True for a dead host whose work its standbys have taken over by this time."""
    is_dead_host = fault.kind in ("off", "asleep") and fault.places <= output.journal.replaceable
    return is_dead_host and fault.begin + REACTION_S < time and fault.end > time + STEADY_S


def _may_concern(output: Demands, error: str) -> bool:
    """Return False for an error about a dead host, or about another point."""
    path = output.channel.path
    others = [other for other in output.journal.channels if not path.startswith(other)]
    return path in error or not (error.startswith("host_down: ") or any(other in error for other in others))


def _is_shown(wired: Wired, looks: Sequence[Look]) -> bool:
    sensor = wired.sensor
    return all(sensor.path in look.fresh and look.values[sensor.path] == sensor.at(look.time) for look in looks)


def _accounted_values(output: Demands, looks: Sequence[Look]) -> list[Any]:
    """Return the values of which the output must have one. The list is empty if it may have any."""
    last = looks[-1]
    decider = last.deciders.get(output.channel.path)
    if _have_leases_ended(output, looks[0].time):
        return [output.channel.attributes["fail_safe"]]
    if decider == "safety":
        return [False]
    if decider == "hold":
        values = [hold.value for hold in output.possible_holds(last.time)]
        return values if all(_is_allowed(output.channel, value) for value in values) else []
    if decider == "person":
        return _manual_values(output, last.time)
    if decider == "rules" and _have_runs_ended(output, looks[0].time):
        return [False]
    has_other_rules = len(output.states) + len(output.locks) < len(output.rules)
    if decider != "rules" or has_other_rules or any(wired.rule.form == "glows" for wired in output.states):
        return []
    active = [wired for wired in output.states if wired.sensor.at(last.time - REACTION_S)]
    if active:
        return [wired.value for wired in active if all(other.strength <= wired.strength for other in active)]
    ended = [wired for wired in output.states if _name(output, wired) in last.ended_rules]
    elses = [wired.otherwise for wired in ended]
    return [] if None in elses or RESTORE in elses else elses


def _have_leases_ended(output: Demands, time: float) -> bool:
    """Return True if only leases have set an output with a fail-safe value, and none can still be running."""
    commands = [command for command in output.commands if command.time <= time]
    is_operated = output.rules or any(move.cause == "hand" for move in output.channel.moves)
    if not commands or is_operated or "fail_safe" not in output.channel.attributes:
        return False
    return all(command.form == "lease" and command.time + command.seconds < time for command in commands)


def _have_runs_ended(output: Demands, time: float) -> bool:
    """Return True if a rule that runs an output for some time has last switched it on, and that time is over."""
    moves = [move for move in output.channel.moves if move.time <= time]
    if [wired.rule.form for wired in output.rules] != ["runs"] or moves[-1].cause != "agent":
        return False
    wired = output.rules[0]
    is_by_person = any(command.value and command.time <= time for command in output.commands)
    has_wrong_clock = any(fault.kind == "clock" for fault in wired.route.between(moves[-1].time, time))
    latest = max([moves[-1].time, *(edge.time + COMMAND_AGE_S for edge in wired.edges(time) if edge.value)])
    return not is_by_person and not has_wrong_clock and latest + wired.rule.seconds < time


def _manual_values(output: Demands, time: float) -> list[Any]:
    """Return the last value that a person has seen confirmed, and all that may have replaced it."""
    commands = [command for command in output.commands if command.time <= time]
    confirmed = [command for command in commands if command.form == "set" and is_confirmed(output, command)]
    if not confirmed or output.journal.cards or "fail_safe" in output.channel.attributes:
        return []
    since = confirmed[-1].time - COMMAND_AGE_S
    values = [command.value for command in commands if command.time >= since]
    values += [move.value for move in output.channel.moves[1:] if move.cause != "agent" and since <= move.time <= time]
    values += [False] if output.may_stay_locked(since, time) else []
    is_exact = output.channel.role == "relay" or all(_is_allowed(output.channel, value or 0) for value in values)
    return values if is_exact and None not in values else []


def _name(output: Demands, wired: Wired) -> str:
    return f"rule{output.journal.rules.index(wired.rule) + 1}"
