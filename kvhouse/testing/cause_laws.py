"""Every write has a cause, and every cause has its write. Pure; it shares no code with nodes or agents."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any, Final

from .accounts import wrong_by_own_account
from .causes import ANSWER_S, WANTED, Cause, causes_of, is_confirmed
from .demands import Demands
from .journal import Command, Journal
from .laws import POLL_S, REACTION_S, _channels, _clear_edges, _edges, _is_allowed
from .mechanism_laws import ARRIVED, TRAVEL_S, shut_position
from .wiring import Channel, Move

OUTPUTS: Final = ("relay", "setpoint", "action", "blind", "tilt", "door", "pulse", "group")
BLIND_ANSWER_S: Final = 120.0
"""Some blinds report only when they have arrived, so a command is not repeated before this time."""
LOOK_S: Final = 15.0
"""The longest time between two looks at the errors."""


def writes_have_causes(journal: Journal) -> Iterator[str]:
    """Each write to a device has a cause, and each cause is used once."""
    for channel in _outputs(journal):
        output = Demands(journal, channel)
        unused = sorted(causes_of(output), key=lambda cause: (cause.value is WANTED, cause.until, cause.time))
        ignored = [write for write in channel.ignored if output.moves_door(write.value)]
        for write in sorted([*channel.writes, *ignored], key=lambda write: write.time):
            fitting = [cause for cause in unused if _fits(output, cause, write)]
            may_lag = any(fault.kind in ("radio", "slow") for fault in output.route.between(write.time, write.time))
            since = write.time - (REACTION_S if may_lag else POLL_S)
            prompt = [cause for cause in fitting if cause.value is not WANTED and cause.time >= since]
            is_harmless = _is_harmless(output, write)
            if prompt or (fitting and not is_harmless):
                used = prompt[0] if prompt else _likeliest(output, fitting, write)
                unused.remove(used)
                unused = [cause for cause in unused if not _is_superseded(output, cause, used)]
            elif not is_harmless:
                yield f"{channel.path} was set to {write.value} at {write.time:.1f} s without a cause"


def causes_have_writes(journal: Journal) -> Iterator[str]:
    """A device does what a person or a rule asks, or an error names it. No command stays without an outcome."""
    for channel in _outputs(journal):
        output = Demands(journal, channel)
        if "turn" not in channel.attributes:
            yield from _ignored_requests(output)
            yield from _wrong_states(output)
            yield from wrong_by_own_account(output)
    for path, outcome in journal.outcomes.items():
        if outcome == "pending":
            yield f"the last command for {path} is still pending"


LAWS: Final = (writes_have_causes, causes_have_writes)


def _outputs(journal: Journal) -> list[Channel]:
    return [channel for channel in _channels(journal, *OUTPUTS) if not journal.is_edited(channel.path)]


def _fits(output: Demands, cause: Cause, write: Move) -> bool:
    if not cause.time <= write.time <= cause.until + _wait_s(output.channel, cause):
        return False
    if cause.sensor and output.is_cut_from_rules(cause.time, write.time):
        return False
    if write.value in cause.alternatives:
        return True
    if cause.value is WANTED:
        return not output.moves_door(write.value) and write.value in _wanted_lately(output, write.time)
    return bool(write.value == cause.value)


def _likeliest(output: Demands, fitting: list[Cause], write: Move) -> Cause:
    """Return the cause that expires first. For a door, return the newest: it has replaced those that still waited."""
    if output.moves_door(write.value):
        return max(fitting, key=lambda cause: cause.time)
    return fitting[0]


def _wanted_lately(output: Demands, time: float) -> list[Any]:
    """A write may reach its device a little after it was sent."""
    return [*output.wanted(time), *output.wanted(time - 1)]


def _wait_s(channel: Channel, cause: Cause) -> float:
    """Return the time for which a write may rightly wait: slats wait for their blind, and a silent blind gets time."""
    if channel.role == "blind" and any(cause.time <= write.time <= cause.until for write in channel.ignored):
        return BLIND_ANSWER_S
    return 3 * TRAVEL_S if channel.role == "tilt" else 0.0


def _is_superseded(output: Demands, cause: Cause, used: Cause) -> bool:
    """Return True for a cause that is clearly older than one that was used. Hosts that are apart know no order."""
    if cause.time >= used.time - REACTION_S or cause.why in ("end of a run", "end of a hold"):
        return False
    if cause.sensor and cause.sensor == used.sensor:
        return True
    faults = output.journal.troubles(cause.time, used.time)
    if output.moves_door(cause.value):
        is_read_elsewhere = any(
            wired.route.compares_clocks and wired.sensor.path == cause.sensor for wired in output.rules
        )
        harmless = ("radio", "slow") if is_read_elsewhere else ("radio", "slow", "clock")
        return all(fault.kind in harmless or fault.end + REACTION_S < used.time for fault in faults)
    at_hosts = [fault for fault in faults if fault.places.isdisjoint(output.journal.kinds) and fault.kind != "clock"]
    return not at_hosts and cause.until <= used.until + REACTION_S


def _is_harmless(output: Demands, write: Move) -> bool:
    """Return True for a level that the device has already, or for the switching that goes with a brightness."""
    channel = output.channel
    dimmer = output.journal.channels.get(f"{channel.path}.brightness")
    if dimmer is not None and write.value is True and any(dim.time == write.time for dim in dimmer.writes):
        return True
    if output.moves_door(write.value):
        return False
    if channel.attributes.get("kind") == "brightness" and not output.main.at(write.time - 0.001):
        return False
    earlier = channel.moves[: next(at for at, move in enumerate(channel.moves) if move is write)]
    if channel.role == "blind":
        earlier = [move for move in earlier if move.cause != "motor"]
    return bool(earlier[-1].value == write.value)


# -- missing writes --------------------------------------------------------------------------------------------------


def _ignored_requests(output: Demands) -> Iterator[str]:
    channel = output.channel
    for command in output.commands:
        values = _sensed(output, command.time, command.time + ANSWER_S)
        is_reached = command.value in values or _had_it_until_power_cut(output, command)
        if is_confirmed(output, command) and channel.role != "blind" and not is_reached:
            yield f"{channel.path} was not set to {command.value} at {command.time:.1f} s, although that was done"
    for time, value in _requests(output):
        end = time + REACTION_S
        is_locked = output.may_be_locked(time) or output.may_be_locked(end) or output.may_be_locked(time + 1)
        is_held_back = any(trial.begin <= end and time < trial.end for trial in output.trials)
        if is_locked or is_held_back or not _is_allowed(channel, value):
            continue
        is_written = any(time <= write.time <= end and write.value == value for write in channel.writes)
        has_it = channel.role not in ("action", "pulse") and value in _sensed(output, time, end)
        if (members := output.free_members(time)) is not None:
            has_it = all(value in member.between(time, end) for member in members)
        if not (is_written or has_it or _is_reported(output, end)):
            yield f"{channel.path} was not set to {value} at {time:.1f} s, and no error names it"


def _sensed(output: Demands, begin: float, end: float) -> list[object]:
    """Return the values of an output in a span. A door with one contact counts as open once it has left the floor."""
    values = output.channel.between(begin, end)
    if output.channel.attributes.get("contacts") == 1:
        shut = shut_position(output.channel)
        return [shut if value == shut else 100 - shut for value in values]
    return list(values)


def _had_it_until_power_cut(output: Demands, command: Command) -> bool:
    """Return True if a device has only just lost its power and the value. Its silence looks like agreement."""
    for fault in output.route.faults:
        is_off = fault.kind == "off" and output.channel.device in fault.places and command.time < fault.end
        if is_off and 0 <= command.time - fault.begin <= REACTION_S:
            return bool(output.channel.at(fault.begin - 0.01) == command.value)
    return False


def _would_stop_door(output: Demands, command: Command) -> bool:
    """Return True if a command needs no pulse because the door is still moving.

    If the door is moving the other way, the command must have been reported as failed.
    """
    door = output.channel
    pulses = [write for write in door.writes if command.time - TRAVEL_S < write.time < command.time]
    if "contacts" not in door.attributes or not pulses:
        return False
    return pulses[-1].value == command.value or (command, "failed") in output.journal.answers


def _requests(output: Demands) -> Iterator[tuple[float, Any]]:
    """Yield the commands and edges that nothing was in the way of, each with its value."""
    if output.channel is not output.main:
        return
    for command in output.commands:
        is_clear = output.route_of(command).is_clear(command.time) and not _would_stop_door(output, command)
        if command.form != "release" and is_clear:
            yield command.time, command.value
    for wired in output.rules:
        for trial in output.trials if output.states == [wired] else ():
            end = trial.end + REACTION_S
            is_active = wired.levels(trial.end) | set(wired.sensor.between(trial.end, end)) == {True}
            is_free = not output.possible_holds(trial.end) and output.touched_until(end) <= end
            if is_active and is_free and wired.route.is_clear(trial.end):
                yield trial.end, wired.value
        for edge in _clear_edges(wired.sensor):
            end = edge.time + REACTION_S
            is_free = output.touched_until(end) < edge.time and not output.possible_holds(edge.time)
            if not wired.route.is_clear(edge.time) or not (is_free or output.channel.role == "action"):
                continue
            if wired.rule.form == "copies":
                yield edge.time, edge.value
            elif wired.rule.form in ("fires", "runs") and edge.value:
                yield edge.time, True
            elif output.states == [wired] and wired.rule.form not in ("glows", "sets"):
                value = wired.value if edge.value else wired.otherwise
                if value is not None:
                    yield edge.time, value


def _wrong_states(output: Demands) -> Iterator[str]:
    """Judge a level whenever all its causes have had their time, and at the end. An error does not excuse it."""
    channel = output.channel
    if channel.role in ("action", "door", "pulse"):
        return
    periods = [(cause.time, cause.until + _wait_s(channel, cause)) for cause in causes_of(output)]
    periods += [(move.time, output.deadline(move.time)) for move in _edges(channel) if move.cause == "hand"]
    for time in sorted({output.journal.end, *(until for _, until in periods)}):
        if time > output.journal.end or any(begin <= time < until for begin, until in periods):
            continue
        required = output.required(time) or _after_a_lease(output, time)
        if required and not any(_has(channel, value, time) or _members_got(output, value, time) for value in required):
            yield f"{channel.path} is {channel.at(time)} at {time:.1f} s instead of {required[0]}"


def _members_got(group: Demands, value: Any, time: float) -> bool:
    """Return True if a group's last write went to its free members instead, with this value."""
    if group.channel.role != "group":
        return False
    members = [member.channel for member in group.beside("relay")]
    writes = [
        write for member in members for write in member.writes if member in (group.free_members(write.time) or ())
    ]
    last = max((write for write in (*writes, *group.channel.writes) if write.time <= time), default=None)
    return last is not None and last in writes and last.value == value


def _after_a_lease(output: Demands, time: float) -> list[Any]:
    commands = [command for command in output.commands if command.time <= time]
    if not commands or output.rules or "fail_safe" not in output.channel.attributes:
        return []
    last = commands[-1]
    is_over = last.form == "lease" and last.time + last.seconds < time
    is_over &= not output.may_be_on_trial(last.time, time)
    is_last = all(move.cause != "hand" for move in output.channel.moves) and output.route_of(last).is_clear(last.time)
    return [output.channel.attributes["fail_safe"]] if is_over and is_last else []


def _has(channel: Channel, value: Any, time: float) -> bool:
    """Return True if an output has a value, or is on its way there."""
    if channel.role != "blind":
        return bool(channel.at(time) == value)
    targets = [move.value for move in channel.moves if move.cause != "motor" and move.time <= time]
    return bool(abs(targets[-1] - value) <= ARRIVED)


def _is_reported(output: Demands, time: float) -> bool:
    """Return True if an error that names the output is open at the next look."""
    looks = [look for look in output.journal.looks if time <= look.time <= time + LOOK_S]
    return any(output.channel.path in text for look in looks[:1] for text in look.errors.values())
