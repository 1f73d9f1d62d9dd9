"""Plays to the engine the on/off states that have begun and ended unseen, such as a leak during a restart. Pure.

An agent echoes such a state, with the tick of its write; see :mod:`kvagents.framework.tree.brief_states`. If the engine
has not had that write, it gets the value for one step, and then the present one again. Neither moves a door, since
the echo has the mark ``[again]``.
"""

from __future__ import annotations

from collections import OrderedDict, deque
from dataclasses import replace
from datetime import datetime
from typing import Final, NamedTuple

from kvagents.rules.engine.engine import Engine
from kvagents.rules.model.facts import Fact
from kvnode.client import Change, EventItem
from kvnode.core.path import Path

MOST_WRITES: Final = 2000
"""The number of writes that are remembered, which covers all that a start replays."""


class _Played(NamedTuple):
    path: Path
    missed: Fact
    present: Fact


class MissedStates:
    """The on/off writes that `engine` has had, and the echoes of the others."""

    def __init__(self, engine: Engine) -> None:
        self._engine: Final = engine
        self._seen: Final[OrderedDict[tuple[Path, str, int], None]] = OrderedDict()
        """The path, node and tick of each write."""
        self._echoes: Final[deque[tuple[EventItem, int]]] = deque(maxlen=MOST_WRITES)
        self._played: _Played | None = None

    def on_write(self, change: Change) -> None:
        """Note an on/off value that the engine has got."""
        self._note_seen((change.path, change.node, change.dot.tick))

    def on_echo(self, event: EventItem, tick: int) -> None:
        """Take the echo of a state that has ended."""
        self._echoes.append((event, tick))

    def has_seen(self, path: Path, node: str, tick: int) -> bool:
        """Return True if the engine has had a write, or its echo."""
        return (path, node, tick) in self._seen

    def _note_seen(self, write: tuple[Path, str, int]) -> None:
        self._seen[write] = None
        if len(self._seen) > MOST_WRITES:
            self._seen.popitem(last=False)

    @property
    def has_work(self) -> bool:
        """True if :meth:`advance` has more to do."""
        return self._played is not None or bool(self._echoes)

    def advance(self, now: datetime) -> None:
        """Give the engine the next missed change. Step the engine before the next call."""
        if self._played is not None:
            self._end(self._played, now)
            self._played = None
            return
        while self._echoes and self._played is None:
            event, tick = self._echoes.popleft()
            write = event.path, event.node, tick
            present = self._engine.facts[event.path]
            if write not in self._seen and present.value is (not event.value):
                missed = Fact(event.value, now, event.author)
                self._engine.on_change(event.path, missed, now)
                self._played = _Played(event.path, missed, present)
            self._note_seen(write)

    def _end(self, played: _Played, now: datetime) -> None:
        if self._engine.facts[played.path] is not played.missed:  # a new write has ended it
            return
        self._engine.on_change(played.path, replace(played.missed, value=played.present.value), now)
        self._engine.on_change(played.path, played.present, now)
