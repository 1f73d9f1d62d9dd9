"""Lists the reasons that the manual gives for a write to one output. Pure."""

from __future__ import annotations

import math
from collections.abc import Iterator
from itertools import permutations
from typing import Any, Final, NamedTuple

from .demands import Demands, Wired
from .journal import Command, Fault
from .laws import COMMAND_AGE_S, POLL_S, REACTION_S, _edges, _sides_at
from .routes import Route
from .wiring import Move

WANTED: Final = object()
"""Stands for any value that a hold or a rule may want at the time of the write. It never moves a door."""
ANSWER_S: Final = 15.0
"""The longest time for which a person waits for an outcome."""
ECHO_S: Final = 5.0
"""For this long after a write, a wall switch need not count."""
SHORT_STOP_S: Final = 60.0 + REACTION_S
"""An agent that is back within this time may put back what its fail-safe value has replaced."""
_JUST_S: Final = 0.001


class Cause(NamedTuple):
    """A reason to write `value` once, between `time` and `until`. It may be used for one of the `alternatives`.

    The causes from one `sensor` arrive in their order.
    """

    why: str
    time: float
    until: float
    value: Any
    alternatives: tuple[Any, ...] = ()
    sensor: str = ""


def causes_of(output: Demands) -> Iterator[Cause]:
    """Yield all causes. If two hosts reach the device but not each other, each may act on the same one."""
    for command in output.commands:
        yield from _of_command(output, command)
    for wired in output.rules:
        for cause in _of_rule(output, wired):
            yield from [cause._replace(sensor=wired.sensor.path)] * _sides_at(
                output.journal, output.channel, cause.time
            )
    for move in _edges(output.main):
        yield from _of_change_at_device(output, move)
    yield from _of_fail_safe(output)
    yield from _of_outdated_hosts(output)
    yield from _of_trials(output)
    if output.channel.role == "relay":
        yield from _of_groups(output)


def _of_groups(member: Demands) -> Iterator[Cause]:
    """While another member is held, the cause of a write to a group is one for each free member instead."""
    for group in member.beside("group"):
        siblings = member.beside("relay")
        holds = [(hold.time, other.hold_is_over_by(hold)) for other in siblings for hold in other.holds]
        for cause in causes_of(group):
            if any(begin <= cause.until and cause.time < end for begin, end in holds):
                yield cause._replace(alternatives=tuple(group.wanted(cause.time)) if cause.value is WANTED else ())


def _expiring(route: Route, time: float, age_s: float) -> float:
    """Return the last moment for something that has an age limit."""
    return min(route.deadline(time), time + age_s + REACTION_S)


def _of_command(output: Demands, command: Command) -> Iterator[Cause]:
    route = output.route_of(command)
    if output.moves_door(command.value):
        route = route.without_retries()
    end = command.time + command.seconds
    if command.form == "release":
        yield Cause("release", command.time, max(route.deadline(command.time), output.deadline(command.time)), WANTED)
        return
    if output.channel is output.main:
        waits = command.form == "hold" and not output.moves_door(command.value)
        age_s = COMMAND_AGE_S + (command.seconds if waits else 0)
        until = _expiring(route, command.time, age_s)
        has_failed = output.moves_door(command.value) and (command, "failed") in output.journal.answers
        if has_failed and not _may_lag(output, command.time, until):
            until = min(until, output.journal.answered_at.get(command.time, math.inf))
        if is_confirmed(output, command) or has_failed:
            until = min(until, command.time + ANSWER_S)
        yield Cause(command.form, command.time, min(until, _overtaken_at(output, command)), command.value)
    if command.form == "hold":
        begin = command.time if route.has_wrong_clock(end) else end - 1
        yield Cause("end of a hold", begin, output.hold_is_over_by(command), WANTED)
    elif command.form == "lease":
        yield Cause("end of a lease", end - 1, route.deadline(end), output.channel.attributes.get("fail_safe"))


def _may_lag(output: Demands, begin: float, end: float) -> bool:
    """Return True if a write can be on its way for long, because the radio is bad or the link is narrow."""
    faults = output.route.between(begin, end)
    return any(fault.kind in ("radio", "slow") and fault.end >= begin for fault in faults)


def _overtaken_at(output: Demands, command: Command) -> float:
    """Return when the agent has seen a wall switch that ends a command's retries."""
    for move in _edges(output.main):
        if move.cause == "hand" and move.time > command.time + REACTION_S:
            faults = output.route_of(command).between(command.time, move.time + POLL_S)
            if all(fault.kind == "refuses" for fault in faults) and not _is_unnoticed(output, move.time):
                return move.time + POLL_S
    return math.inf


def is_confirmed(output: Demands, command: Command) -> bool:
    """Return True if the person has seen the outcome ``done`` for this very output. A new card may not know it yet."""
    journal = output.journal
    is_done = (command, "done") in journal.answers or command in journal.acknowledged_holds
    has_new_card = any(
        host == command.host and time <= command.time <= output.route.deadline(time) for time, host in journal.cards
    )
    is_direct = command.path == output.channel.path and "src" not in output.channel.attributes
    return is_done and is_direct and not has_new_card


def _of_rule(output: Demands, wired: Wired) -> Iterator[Cause]:
    form = wired.rule.form
    route = wired.route
    if form == "unlocks":  # it may wait for a node, and then for its device
        yield Cause(
            "time", wired.rule.seconds, _expiring(route, wired.rule.seconds + REACTION_S, 2 * COMMAND_AGE_S), False
        )
        return
    for edge in wired.edges():
        deadline = route.deadline(edge.time)
        if form == "copies":
            yield Cause("rule", edge.time, deadline, edge.value)
        elif form == "locked":
            yield from _of_safety_rule(output, wired, edge)
        elif form == "fires" and edge.value:
            yield Cause(
                "rule",
                edge.time,
                _expiring(route.without_retries(), edge.time + POLL_S, COMMAND_AGE_S + REACTION_S),
                True,
            )
        elif form == "runs" and edge.value:
            yield Cause("rule", edge.time, deadline, True)
            yield from _of_interrupted_run(output, wired, edge.time, deadline + wired.rule.seconds)
            end = min([edge.time + wired.rule.seconds, *(time for time in output.deaths(route) if time >= edge.time)])
            yield Cause("end of a run", end - 1, route.deadline(deadline + wired.rule.seconds), False)
        elif wired in output.states:
            yield from _of_state_rule(output, wired, edge)


def _of_interrupted_run(output: Demands, wired: Wired, begin: float, end: float) -> Iterator[Cause]:
    """A run sets its output again after a power cut. A wall switch looks like one only during a wider fault."""
    for move in _edges(output.main):
        faults = output.route.between(move.time, wired.route.deadline(move.time))
        is_only_device = all(fault.places == {output.channel.device} for fault in faults)
        is_mistaken = move.cause == "hand" and _is_unnoticed(output, move.time) and not is_only_device
        is_loss = move.cause == "power" or is_mistaken
        if is_loss and begin < move.time < end:
            yield Cause("interrupted run", move.time, wired.route.deadline(end), True)


def _of_state_rule(output: Demands, wired: Wired, edge: Move) -> Iterator[Cause]:
    value = wired.value if edge.value else wired.otherwise
    deadline = wired.route.deadline(edge.time)
    if output.moves_door(value):
        route = wired.route.without_retries()
        until = min(route.deadline(edge.time), _read_by(output, wired, edge) + COMMAND_AGE_S) + POLL_S
        until = min(until, _withdrawn_by(output, wired, edge), _held_from(output, edge.time, until))
        has_turn = any(value in output.wished(time) and not _is_held(output, time) for time in (edge.time, until))
        if has_turn or route.between(edge.time, until):
            yield Cause("rule", edge.time, until, value)
    else:
        yield Cause("rule", edge.time, deadline, WANTED if wired.rule.form == "sets" else value)


def _read_by(output: Demands, wired: Wired, edge: Move) -> float:
    """Return when the house knew of an edge: a person has seen it in the tree, or the sensor could be read again."""
    sensor = wired.sensor
    route = Route.to_device(output.journal, sensor.device).without_retries()
    if route.is_clear(edge.time):
        return edge.time
    deadline = route.deadline(edge.time)
    for look in output.journal.looks:
        is_shown = sensor.path in look.fresh and look.values.get(sensor.path) == edge.value
        if is_shown and edge.time < look.time < deadline:
            return look.time
    return deadline


def _withdrawn_by(output: Demands, wired: Wired, edge: Move) -> float:
    """Return when the house has reacted to the next edge, which ends this one's occasion."""
    for later in wired.edges():
        if later.time > edge.time:
            return _read_by(output, wired, later) + REACTION_S
    return math.inf


def _held_from(output: Demands, begin: float, end: float) -> float:
    """Return when a hold reached the door, if it keeps the rules away until `end` and no host has failed since."""
    commands = [command for command in output.commands if begin < command.time < end]
    if not commands:
        return math.inf
    hold = commands[-1]
    if hold.form != "hold" or hold.time + hold.seconds < end:
        return math.inf
    prompt_writes = [write.value for write in output.channel.writes if 0 <= write.time - hold.time <= POLL_S]
    if hold.value not in prompt_writes and not is_confirmed(output, hold):
        return math.inf
    faults = [fault for fault in output.route.between(hold.time, end) if fault.end > hold.time]
    if any(fault.places != {output.channel.device} for fault in faults):
        return math.inf
    return hold.time + POLL_S


def _is_held(output: Demands, time: float) -> bool:
    """Return True if the last command is a hold that no fault or wall switch can have hindered or ended."""
    commands = [command for command in output.commands if command.time <= time]
    if not commands or commands[-1].form != "hold":
        return False
    hold = commands[-1]
    is_undisturbed = (
        not output.route_of(hold).between(hold.time, time) and output.touched_until(time, but=hold) < hold.time
    )
    return is_undisturbed and hold.time + 1 < time < hold.time + hold.seconds


def _of_safety_rule(output: Demands, lock: Wired, edge: Move) -> Iterator[Cause]:
    deadline = lock.route.deadline(edge.time)
    if edge.value:
        yield Cause("safety rule", edge.time, deadline, False)
        return
    began = edge.time
    for earlier in reversed(lock.edges(edge.time)):
        began = earlier.time
        if earlier.value and lock.levels(began - 0.01) == {False}:
            break
    before = output.channel.between(began - 0.01, lock.route.deadline(began))
    before += [output.channel.at(trial.end - 0.01) for trial in output.trials if began < trial.end <= edge.time]
    yield Cause("end of a safety rule", edge.time, deadline, WANTED, tuple(before))


def _of_change_at_device(output: Demands, move: Move) -> Iterator[Cause]:
    """A power cut is undone. So is a wall switch that a safety rule forbids, or that the agent cannot tell as one."""
    deadline = output.deadline(move.time)
    if move.cause == "power":
        yield Cause("power cut", move.time, deadline, WANTED)
    elif move.cause == "group" and output.possible_holds(move.time):
        yield Cause("held member of a group", move.time, deadline, WANTED)
    elif move.cause == "hand" and output.may_be_locked(move.time):
        yield Cause("wall switch against a safety rule", move.time, deadline, False)
    elif move.cause == "hand" and _is_unnoticed(output, move.time):
        yield Cause("unnoticed wall switch", move.time, deadline, WANTED)


def _is_unnoticed(output: Demands, time: float) -> bool:
    faults = output.route.between(time, time + REACTION_S)
    is_away = any(_hides_wall_switch(output, fault) for fault in faults)
    return is_away or any(0 <= time - write.time <= ECHO_S for write in output.main.writes)


def _hides_wall_switch(output: Demands, fault: Fault) -> bool:
    """Return True if a device seems to be offline, its host seems to have lost its power, or a write is unconfirmed."""
    if fault.kind in ("off", "killed", "radio", "disk") or len(output.hosts) > 1:
        return True
    if fault.kind in ("clock", "refuses"):
        return False
    bus = output.journal.kinds[output.channel.device]
    return bus == "mqtt" or (bus == "modbus" and not fault.program)


def _of_fail_safe(output: Demands) -> Iterator[Cause]:
    """An output falls back when it starts, and when it may have lost its writer. Afterwards it goes on."""
    attributes = output.channel.attributes
    journal = output.journal
    if "fail_safe" not in attributes:
        return
    of_hosts = [
        fault for fault in journal.faults if fault.places.isdisjoint(journal.kinds) and "/" not in fault.program
    ]
    route = Route([*output.route.faults, *(fault for fault in of_hosts if fault not in output.route.faults)])
    for time in (REACTION_S, *(time for fault in route.faults for time in (fault.begin, fault.end))):
        yield Cause("fail-safe", time - REACTION_S, route.deadline(time), attributes["fail_safe"])
        yield Cause("end of the fail-safe", time - REACTION_S, route.deadline(time), WANTED)
    for fault in route.faults:
        if fault.kind == "stopped" and fault.end - fault.begin <= SHORT_STOP_S:
            yield Cause("short stop", fault.end, route.deadline(fault.end), output.channel.at(fault.begin - _JUST_S))


def _of_trials(output: Demands) -> Iterator[Cause]:
    """An output is made safe when a trial takes it, and gets what is wanted at the moment of its hand-over."""
    attributes = output.channel.attributes
    for trial in output.trials:
        if any(wired.rule.form == "runs" for wired in output.rules):
            yield Cause("end of a run", trial.begin, output.deadline(trial.begin), False)
        if "fail_safe" in attributes:
            yield Cause("fail-safe", trial.begin, output.deadline(trial.begin), attributes["fail_safe"])
            yield Cause("fail-safe", trial.end, output.deadline(trial.end), attributes["fail_safe"])
        for wired in (*output.states, *output.locks) if trial.end < math.inf else ():
            if True in wired.levels(trial.end):
                yield Cause("hand-over", trial.end, output.deadline(trial.end), wired.value)


def _of_outdated_hosts(output: Demands) -> Iterator[Cause]:
    """A host that starts while its successor is away goes by what it knew, until that one returns."""
    absences = [
        fault for fault in output.route.faults if fault.kind in ("off", "asleep") and fault.places <= output.hosts
    ]
    for early, late in permutations(absences, 2):
        known = output.channel.at(early.begin)
        if early.begin < late.begin <= early.end < late.recovered and not output.moves_door(known):
            yield Cause("outdated host", early.end - 1, late.recovered, WANTED, (known,))
            newer = output.channel.at(late.begin - 0.001)
            alternatives = () if output.moves_door(newer) else (newer,)
            yield Cause("return of the newer host", late.end - 1, output.deadline(late.end), WANTED, alternatives)
