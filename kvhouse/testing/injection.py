"""Tests the laws: puts one wrong thing at a time into the record of a house, and counts how often they notice. Pure."""

from __future__ import annotations

import random
from collections import Counter
from collections.abc import Iterable, Iterator
from dataclasses import replace
from itertools import pairwise
from typing import Any, Final, NamedTuple

from .demands import Demands
from .explanation_laws import judged
from .journal import Journal
from .laws import COMMAND_AGE_S, POLL_S, REACTION_S, _channels, broken_laws
from .scenario import MORE_LAWS
from .wiring import Channel, Move

TRIES: Final = 6
"""The number of random times that are tried for each output."""
FLIP_S: Final = 20.0
FLIP: Final = "a relay flips unasked for 20 s"
UNDONE: Final = "a wall switch is undone after 10 s"
OPENED: Final = "a door is sent open unasked"
REPEATED: Final = "a door's or gate's command is repeated"
TWICE: Final = "an action runs twice"
MISSING: Final = "a write is missing"
LASTING: Final = "a missing write leaves a device wrong for over a minute"
NEAR_FAULT: Final = "the same, near a fault"
LASTING_S: Final = 60.0
SILENT: Final = "no error ever opens"
_CAUSES: Final = ("person", "rule", "hold", "end of a hold", "safety rule", "restore", "fail-safe at a stop", "device")


class Share(NamedTuple):
    """The number of wrong records of one kind that broke a law, and the number of all."""

    caught: int
    tried: int

    def __str__(self) -> str:
        return f"{self.caught} of {self.tried} ({self.caught / self.tried:.0%})"


def shares(journals: Iterable[Journal], rng: random.Random) -> dict[str, Share]:
    """Return the share that is caught for each kind of wrong thing. The `journals` must keep all laws."""
    tried = Counter[str]()
    caught = Counter[str]()
    for journal in journals:
        for kind, wrong in wrong_records(journal, rng):
            tried[kind] += 1
            caught[kind] += bool(broken_laws(wrong, MORE_LAWS))
    return {kind: Share(caught[kind], count) for kind, count in sorted(tried.items())}


def wrong_records(journal: Journal, rng: random.Random) -> Iterator[tuple[str, Journal]]:
    """Yield wrong versions of a journal, each with its kind."""
    for relay in _channels(journal, "relay"):
        yield from _wrong_switchings(journal, relay, rng)
    for door in _channels(journal, "door"):
        for time in _times(journal, rng):
            if not _is_asked_for(journal, door, time, 100):
                yield OPENED, _with_writes(journal, door, (time, 100))
    for output in _channels(journal, "door", "pulse", "action"):
        for write in output.writes:
            if write.value is not False and not _is_asked_for(journal, output, write.time + 4, write.value):
                kind = TWICE if output.role == "action" else REPEATED
                yield kind, _with_writes(journal, output, (write.time + 4, write.value))
    for output in _channels(journal, "relay", "setpoint", "action"):
        for before, write in pairwise(output.moves):
            if write.cause == "agent" and (write.value != before.value or output.role == "action"):
                yield MISSING, _without(journal, output, write)
    for output in _channels(journal, "relay", "setpoint", "door"):
        for write in _lasting_writes(journal, output):
            wrong = _without(journal, output, write)
            yield LASTING, wrong
            if journal.troubles(write.time - REACTION_S, write.time):
                yield NEAR_FAULT, wrong
    if any(look.errors for look in journal.looks):
        yield SILENT, replace(journal, looks=[look._replace(errors={}) for look in journal.looks])


def _wrong_switchings(journal: Journal, relay: Channel, rng: random.Random) -> Iterator[tuple[str, Journal]]:
    for time in _times(journal, rng):
        if not any(time <= move.time <= time + FLIP_S for move in relay.moves):
            value = relay.at(time)
            yield FLIP, _with_writes(journal, relay, (time, not value), (time + FLIP_S, value))
    for before, move in pairwise(relay.moves):
        if move.cause == "hand" and before.value not in relay.between(move.time, move.time + 10):
            yield UNDONE, _with_writes(journal, relay, (move.time + 10, before.value))


def _lasting_writes(journal: Journal, output: Channel) -> Iterator[Move]:
    """Yield the writes without which a device would differ for over a minute."""
    for before, write in pairwise(output.moves):
        end = write.time + LASTING_S
        if write.cause != "agent" or write.value == before.value or end > journal.end:
            continue
        wrong = _without(journal, output, write).channels[output.path]
        times = [move.time for move in output.moves if write.time + POLL_S < move.time < end]
        if all(wrong.at(time) != output.at(time) for time in (*times, end)):
            yield write


def _is_asked_for(journal: Journal, door: Channel, time: float, value: Any) -> bool:
    """Return True if a request of the last minute has yet to reach a door. A write would then not be wrong."""
    writes = [write.time for write in (*door.writes, *door.ignored) if write.value == value]
    for asked_at in _requests(journal, door, time, value):
        has_arrived = any(0 <= written_at - asked_at <= REACTION_S for written_at in writes)
        if 0 <= time - asked_at <= COMMAND_AGE_S and not has_arrived:
            return True
    return False


def _requests(journal: Journal, door: Channel, time: float, value: Any) -> Iterator[float]:
    """Yield when a person asked for a value, or when a rule that still wants it became active during a fault."""
    for command in journal.commands:
        if (command.path, command.value) == (door.path, value) and (command, "failed") not in journal.answers:
            yield command.time
    for wired in Demands(journal, door).states:
        edges = wired.edges(time)
        is_active = bool(edges) and edges[-1].value
        if wired.value == value and is_active and not wired.route.is_clear(edges[-1].time):
            yield edges[-1].time


def _times(journal: Journal, rng: random.Random) -> list[float]:
    return [rng.uniform(FLIP_S, journal.end - 50) for _ in range(TRIES)]


def _with_writes(journal: Journal, channel: Channel, *writes: tuple[float, Any]) -> Journal:
    moves = [*channel.moves, *(Move(time, value, "agent") for time, value in writes)]
    return _with_moves(journal, channel, sorted(moves, key=lambda move: move.time))


def _without(journal: Journal, channel: Channel, write: Move) -> Journal:
    """Leave out a write, and the repetitions of a level that would make up for it."""
    start = channel.moves.index(write)
    rest = channel.moves[start + 1 :]
    while rest and channel.role != "action" and _follows_from(rest[0], write):
        del rest[0]
    return _with_moves(journal, channel, [*channel.moves[:start], *rest])


def _follows_from(move: Move, write: Move) -> bool:
    return move.cause in ("motor", "obstacle") or (move.value, move.cause) == (write.value, "agent")


def _with_moves(journal: Journal, channel: Channel, moves: list[Move]) -> Journal:
    """People see what the device then does. Otherwise the law on readings would catch everything."""
    changed = replace(channel, moves=moves)
    path = channel.path
    looks = [
        look._replace(values=look.values | {path: changed.at(look.time)}) if path in look.values else look
        for look in journal.looks
    ]
    return replace(journal, channels=journal.channels | {path: changed}, looks=looks)


def false_explanations(journals: Iterable[Journal]) -> Share:
    """Give each explanation each other cause in turn, and return the share of those that the law rejects."""
    tried = 0
    caught = 0
    for journal in journals:
        for told, true in judged(journal):
            lies = set() if told.cause == "choice" else set(_CAUSES) - {told.cause}
            tried += len(lies)
            caught += len(lies - true)
    return Share(caught, tried)
