"""The laws of doors, blinds, groups and pulses, and the rules that they understand. Pure."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import pairwise
from typing import Any, Final

from .journal import Journal
from .laws import REACTION_S, _channels, _clear_edges, _edges, _rules
from .wiring import Channel

TRAVEL_S: Final = 22.0
"""The time in which a motor gets from one end to the other."""
ARRIVED: Final = 2
"""A blind counts as arrived if it is this close to its target, in percent."""
CLOSING_S: Final = 30.0
"""The time from a command until its door can meet the obstacle, even over a slow radio."""


def rule_entry(form: str, output: str) -> dict[str, Any]:
    """Return the entry of a rule that is active while its input is true."""
    steps: dict[str, dict[str, Any]] = {
        "closes": {"do": {output: 0}},
        "lowers": {"do": {output: 20, f"{output}.tilt": 30}, "else": {output: 100, f"{output}.tilt": 100}},
        "pulses": {"do": {output: True}},
        "switches": {"do": {output: True}, "else": {output: False}},
        "glows": {"do": {f"{output}.brightness": 20}, "else": {output: False}, "hands": "1 h"},
    }
    return {"while": "input", "stale": "keep", **steps[form]}


def shut_position(door: Channel) -> int:
    """Return the value that a door has when it is on the floor, also in a reflected record."""
    return 0 if door.mirror is None else 100


def one_judge_of_hands(journal: Journal) -> Iterator[str]:
    """A rule that respects changes by hand keeps away after one, and does not take its own dimming for one."""
    for _, lamp, source in _rules(journal, "glows"):
        touches = [
            later.time for move, later in pairwise(lamp.moves) if later.cause == "hand" and later.value != move.value
        ]
        commands = [command.time for command in journal.commands if command.path == lamp.path]
        for edge in _clear_edges(source):
            end = edge.time + REACTION_S
            if journal.troubles(0, end) or len(set(source.between(edge.time, end))) > 1:
                continue
            if all(time > end for time in (*touches, *commands)) and lamp.at(end) != edge.value:
                yield f"{lamp.path} did not follow its rule at {edge.time:.1f} s, although nobody had touched it"
            was_touched = any(time < edge.time - REACTION_S for time in touches if not _follows_a_write(lamp, time))
            if was_touched and not commands and any(edge.time <= move.time <= end for move in lamp.writes):
                yield f"{lamp.path} was changed by hand, and its rule moved it at {edge.time:.1f} s"


def own_effects_end_no_hold(journal: Journal) -> Iterator[str]:
    """A hold outlasts the travel of its blind. A held member does not follow its group, even for a moment."""
    for hold in journal.commands:
        output = journal.channels.get(hold.path)
        if hold.form != "hold" or output is None or output.role not in ("blind", "relay"):
            continue
        begin = hold.time - REACTION_S
        ends = [command.time for command in journal.commands if command.path == hold.path and command is not hold]
        ends += [move.time for move in output.moves[1:] if move.cause == "hand"]
        ends += [max(fault.begin, begin) for fault in journal.troubles(begin, hold.time + hold.seconds)]
        end = min([hold.time + hold.seconds, *(time for time in ends if time >= begin)]) - REACTION_S
        for move in output.moves:
            if not hold.time + REACTION_S < move.time < end or move.value == hold.value:
                continue
            if move.cause == "agent" and output.role == "blind":
                yield f"{output.path} was held at {hold.time:.1f} s, and sent to {move.value} at {move.time:.1f} s"
            elif move.cause == "group":
                yield f"{output.path} was held at {hold.time:.1f} s, and its group moved it at {move.time:.1f} s"


def stopped_doors_stay(journal: Journal) -> Iterator[str]:
    """A door that has met an obstacle has an error.

    A motor reports that at once. Two contacts show it when the door is back at the top, and one when its time is up.
    """
    for door in _channels(journal, "door"):
        notice_s = {0: REACTION_S, 1: CLOSING_S, 2: TRAVEL_S / 2 + REACTION_S}[door.attributes.get("contacts", 0)]
        for stop in (move for move in door.moves if move.cause == "obstacle"):
            causes = [*_requests(journal, door), *(move.time for move in door.moves if move.cause == "hand")]
            for look in journal.looks:
                is_due = look.time > stop.time + notice_s and _is_only_jammed(journal, look.time)
                is_unattended = sum(stop.time - CLOSING_S <= time <= look.time for time in causes) == 1
                was_sent = [move for move in door.moves if move.cause in ("agent", "hand") and move.time < stop.time]
                is_reported = any(door.path in text for text in look.errors.values())
                if is_due and is_unattended and was_sent[-1].cause == "agent" and not is_reported:
                    yield f"{door.path} turned back at {stop.time:.1f} s, and {look.host} shows no error"


def tilts_wait(journal: Journal) -> Iterator[str]:
    """In a healthy house, a tilt waits for the travel of its blind. One that came just before it is set again."""
    for tilt in _channels(journal, "tilt"):
        blind = journal.channels[tilt.path.rpartition(".")[0]]
        for move in tilt.writes:
            orders = [order for order in blind.moves if order.cause != "motor" and order.time <= move.time]
            is_travelling = orders[-1].cause == "agent" and abs(blind.at(move.time) - orders[-1].value) > ARRIVED
            end = move.time + TRAVEL_S
            later = [write.time for write in (*tilt.writes, *blind.writes) if write.time > move.time + 1]
            is_repeated = move.time < orders[-1].time + 1 and any(time < end for time in later)
            if is_travelling and not is_repeated and not journal.troubles(orders[-1].time - REACTION_S, end):
                yield f"{tilt.path} was set at {move.time:.1f} s, while the blind was on its way to {orders[-1].value}"


LAWS: Final = (one_judge_of_hands, own_effects_end_no_hold, stopped_doors_stay, tilts_wait)


def _follows_a_write(output: Channel, time: float) -> bool:
    return any(0 <= time - move.time <= REACTION_S for move in output.writes)


def _requests(journal: Journal, door: Channel) -> list[float]:
    """Return the times of the commands and edges that ask a door to move."""
    sensors = [sensor for _, target, sensor in _rules(journal, "closes", "sets") if target is door]
    times = [command.time for command in journal.commands if command.path == door.path]
    return times + [edge.time for sensor in sensors for edge in _edges(sensor) if edge.value]


def _is_only_jammed(journal: Journal, until: float) -> bool:
    return [fault.kind for fault in journal.troubles(0, until)] == ["radio"]
