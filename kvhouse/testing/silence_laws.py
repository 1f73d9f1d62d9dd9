"""The laws that a house is never wrong in silence, and raises no false alarm. Pure."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from .journal import Fault, Journal, Look
from .laws import REACTION_S, _channels, _clear_edges, _is_allowed, _is_locked, _is_touched, _rules
from .wiring import Channel

WRONG_S: Final = 60.0
"""Whatever is wrong for this long must be reported."""
_CUTS: Final = ("unplugged", "cut", "loud cut")


def wrong_is_reported(journal: Journal) -> Iterator[str]:
    """If for a minute a device is not as it is shown or wanted, an error names the cause, and ``kv doctor`` fails.

    A host that is cut off cannot tell who is at fault, so there only the doctor has to fail.
    """
    for look in journal.looks:
        since = look.time - WRONG_S - REACTION_S
        troubles = journal.troubles(since, look.time)
        if any(one.end >= since and _is_excused(one, look) for one in troubles):
            continue
        causes = {place for fault in troubles for place in fault.places}
        is_cut_off = any(one.kind in _CUTS and look.host in one.places for one in troubles)
        is_cut_off |= _is_left_alone(journal, look, troubles)
        for path, what in _wrong_since(journal, look, since):
            names = {path, journal.channels[path].device, *causes}
            is_named = any(name in f"{where} {text}" for where, text in look.errors.items() for name in names)
            if not is_named and not is_cut_off:
                yield f"{what} at {look.time:.1f} s, and no error on {look.host} names the cause"
            elif not look.findings:
                yield f"{what} at {look.time:.1f} s, and kv doctor finds no problem on {look.host}"


def sound_is_quiet(journal: Journal) -> Iterator[str]:
    """Until the first fault, invalid request or held-back door, no error opens, and ``kv doctor`` finds no problem."""
    mistakes = [fault.begin for fault in journal.faults]
    for command in journal.commands:
        output = journal.channels.get(command.path)
        if output is not None and command.value is not None and not _is_allowed(output, command.value):
            mistakes.append(command.time)
    for _, door, sensor in _rules(journal, "closes", "pulses", "sets"):
        if door.role in ("door", "pulse"):
            mistakes += _held_back_at(journal, door, sensor)
    for _, output, source in _rules(journal, "copies"):
        mistakes += [move.time for move in source.moves[1:] if not _is_allowed(output, move.value)]
    for look in journal.looks:
        if look.time < min(mistakes, default=journal.end):
            for text in (*look.errors.values(), *look.findings):
                if not journal.names_edited_door(text):
                    yield f"{look.host} reports a problem in a sound house at {look.time:.1f} s: {text}"


LAWS: Final = (wrong_is_reported, sound_is_quiet)


def _held_back_at(journal: Journal, door: Channel, sensor: Channel) -> list[float]:
    """Return the times at which a hold, a release or a rival has met a door's active rule. An error may follow."""
    commands = [command for command in journal.commands if command.path == door.path and command.form != "set"]
    spans = [(command.time, command.time + command.seconds) for command in commands]
    for _, target, rival in _rules(journal, "closes", "sets"):
        if target is door and rival is not sensor:
            spans += [(move.time, move.time) for move in rival.moves[1:]]
    return [begin for begin, end in spans if any(sensor.between(begin, end))]


def _awaits_first_run(output: Channel, source: Channel, time: float) -> bool:
    """Return True for an output that began with its rule's active value, while that rule has yet to run and end."""
    has_run = any(edge.time <= time for edge in _clear_edges(source))
    return all(output.between(0, time)) and not has_run


def _is_excused(fault: Fault, look: Look) -> bool:
    """A host that was off has not had its minute. ``kv up`` restarts and reports programs, and these hosts lack it."""
    return fault.kind in ("stopped", "killed") or (fault.kind in ("off", "asleep") and look.host in fault.places)


def _is_left_alone(journal: Journal, look: Look, troubles: list[Fault]) -> bool:
    """Return True for a host without agents, if all hosts with agents are down. To it, that is a cut."""
    busy = {*journal.rule_hosts, *(host for hosts in journal.hosts_of.values() for host in hosts)}
    down = {place for fault in troubles if fault.kind in ("off", "asleep") for place in fault.places}
    return look.host not in busy and busy <= down


def _wrong_since(journal: Journal, look: Look, since: float) -> Iterator[tuple[str, str]]:
    """Yield each point that has been wrong all the time, with a description."""
    troubles = journal.troubles(look.time, look.time)
    for channel in _channels(journal, "relay", "contact", "sensor"):
        shown = look.values.get(channel.path)
        is_known = shown is not None and channel.moves[0].time < since
        is_garbled = any(one.kind == "garbles" and channel.device in one.places for one in troubles)
        is_marked = is_garbled and channel.path not in look.fresh  # "not available" is a quality, and not an error
        if is_known and not is_marked and shown not in channel.between(since, look.time):
            yield channel.path, f"{channel.path} has not been the {shown} that is shown for a minute"
    for _, output, source in _rules(journal, "follows"):
        wanted, real = set(source.between(since, look.time)), set(output.between(since, look.time))
        is_overruled = _is_touched(journal, output, 0) or _is_locked(journal, output, since, look.time)
        has_dropped = any(move.cause == "power" for move in output.moves[1:])  # that can look like a wall switch
        is_wrong = len(wanted) == 1 and wanted.isdisjoint(real)
        is_known = output.path in look.values  # a new card may not have got the house yet
        is_excused = is_overruled or has_dropped or _awaits_first_run(output, source, look.time)
        if is_wrong and is_known and not is_excused:
            yield output.path, f"{output.path} has not followed its rule for a minute"
