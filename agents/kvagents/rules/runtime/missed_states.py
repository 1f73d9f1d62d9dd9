"""Plays to the engine the on/off states that have begun and ended unseen, such as a leak during a restart. Pure.

An agent echoes such a state, with the tick of its write; see :mod:`kvagents.framework.tree.brief_states`. If the engine
has not had that write, it gets the value for one step, and then the present one again. Neither moves a door, since
both have the mark ``[again]``. They also name their ages, which ``hindsight`` needs.
"""

from __future__ import annotations

from collections import OrderedDict, deque
from datetime import datetime
from typing import Final, NamedTuple

from kvagents.rules.engine.engine import Engine
from kvagents.rules.model.fact import Fact
from kvnode.client import Change
from kvnode.core.path import Path
from kvnode.data.lateness import repeated

MOST_WRITES: Final = 2000
"""The number of writes that are remembered, which covers all that a start replays."""


class MissedState(NamedTuple):
    """A state that has ended. `node` and `tick` name the write with which it began."""

    path: Path
    value: bool
    agent: str
    node: str
    tick: int
    began_at: datetime
    ended_at: datetime
    """The earliest time at which it may have ended."""


class _Played(NamedTuple):
    state: MissedState
    missed: Fact
    present: Fact


class MissedStates:
    """The on/off writes that `engine` has had, and the echoes of the others."""

    def __init__(self, engine: Engine) -> None:
        self._engine: Final = engine
        self._seen: Final[OrderedDict[tuple[Path, str, int], None]] = OrderedDict()
        """The path, node and tick of each write."""
        self._waiting: Final[deque[MissedState]] = deque(maxlen=MOST_WRITES)
        self._played: _Played | None = None

    def on_write(self, change: Change) -> None:
        """Note an on/off value that the engine has got."""
        self._note_seen((change.path, change.node, change.dot.tick))

    def add(self, state: MissedState) -> None:
        """Take a state that has ended. It is played unless the engine has had its write."""
        if not self.has_seen(state.path, state.node, state.tick):
            self._waiting.append(state)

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
        return self._played is not None or bool(self._waiting)

    def advance(self, now: datetime) -> None:
        """Give the engine the next missed change. Step the engine before the next call."""
        if self._played is not None:
            self._end(self._played, now)
            self._played = None
            return
        while self._waiting and self._played is None:
            state = self._waiting.popleft()
            write = state.path, state.node, state.tick
            present = self._engine.facts[state.path]
            if write not in self._seen and present.value is (not state.value):
                missed = _late_fact(state.value, state.agent, state.began_at, now)
                self._engine.on_change(state.path, missed, now)
                self._played = _Played(state, missed, present)
            self._note_seen(write)

    def _end(self, played: _Played, now: datetime) -> None:
        state = played.state
        if self._engine.facts[state.path] is not played.missed:  # a new write has ended it
            return
        self._engine.on_change(state.path, _late_fact(not state.value, state.agent, state.ended_at, now), now)
        self._engine.on_change(state.path, played.present, now)


def _late_fact(value: bool, agent: str, happened_at: datetime, now: datetime) -> Fact:
    return Fact(value, now, repeated(agent, (now - happened_at).total_seconds()))
