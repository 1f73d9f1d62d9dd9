"""Compares what the devices of two houses did. Pure. Each exception is a sentence in docs/explanation/failover.md."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from itertools import groupby
from typing import Final, NamedTuple

from kvhouse.testing.journal import Journal
from kvhouse.testing.wiring import Channel, Move

SETTLE_S: Final = 20.0
"""The time that a house gets after its fault has healed."""
SLACK_S: Final = 50.0
"""One house may be ahead of the other by this much, since a fault can keep an input from the rules for a while."""
_LEVELS: Final = ("relay", "setpoint", "blind", "tilt", "group")
_ONE_WAY: Final = ("action", "door", "pulse")


class Period(NamedTuple):
    """The times at which a fault began and healed, and at which the story ended."""

    begin: float
    healed: float
    end: float


def differences(twin: Journal, faulty: Journal, period: Period, may_rest: Collection[str] = ()) -> Iterator[str]:
    """Yield what a fault has changed. The outputs in `may_rest` may be off while the twin's are on."""
    for path, sound in twin.channels.items():
        hurt = faulty.channels[path]
        if sound.role in _ONE_WAY:
            yield from _other_writes(sound, hurt, period)
        elif sound.role in _LEVELS:
            yield from _other_levels(_targets(sound, period), _targets(hurt, period), period, path in may_rest)


def _targets(output: Channel, period: Period) -> Channel:
    """Return an output with only its changes. A motor counts as being where it was sent."""
    moves = (move for move in output.moves if move.cause != "motor" and move.time < period.end)
    changes = [next(same) for _, same in groupby(moves, key=lambda move: move.value)]
    return Channel(output.path, output.role, output.device, output.number, output.attributes, changes)


def _other_levels(sound: Channel, hurt: Channel, period: Period, may_rest: bool) -> Iterator[str]:
    start = period.healed + SETTLE_S
    changes = sorted(move.time for move in (*sound.moves, *hurt.moves) if move.time > start)
    since = None
    for time, until in zip([start, *changes], [*changes, period.end], strict=True):
        if hurt.at(time) == sound.at(time) or (may_rest and hurt.at(time) is False):
            since = None
            continue
        since = since or time
        if until - since > SLACK_S:
            yield f"{hurt.path} is {hurt.at(time)} instead of {sound.at(time)} from {since:.0f} s"
            return
    ahead = [move.value for move in sound.moves]
    for move in hurt.moves:
        if move.value not in ahead:
            yield f"{hurt.path} makes a detour: {_described(hurt.moves)}"
            return
        ahead = ahead[ahead.index(move.value) + 1 :]


def _other_writes(sound: Channel, hurt: Channel, period: Period) -> Iterator[str]:
    """Nothing that cannot be undone is additional or late. What was due during the fault may be missing."""
    unmatched = sound.writes
    for write in hurt.writes:
        same = [due for due in unmatched if due.value == write.value and abs(write.time - due.time) <= SLACK_S]
        if same:
            unmatched.remove(same[0])
        else:
            yield f"{hurt.path} got {_described([write])}, and its twin did not"
    for due in unmatched:
        if not period.begin <= due.time <= period.healed:
            yield f"{hurt.path} did not get {_described([due])}"


def _described(moves: list[Move]) -> str:
    return ", ".join(f"{move.value} at {move.time:.0f} s" for move in moves)
