"""Tracks the processes of each node name: their durable state, their heartbeats, and clones (R3).

Only one process should run under each name. A clone is *suspected* as soon as an older process is heard from after a
younger one started. It is *proven* when both keep sending heartbeats for longer than a dead process's data could linger
in kernel buffers. Suspicion only costs time: nothing is forgotten or voided while it lasts. Once a clone is proven, it
is reported and the acknowledgements of both processes are ignored.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field
from itertools import combinations
from typing import Final

from . import coverage
from .effects import Now
from .messages import Process
from .peer_state import PeerState
from .state import State
from .ticks import Incarnation, Known, is_volatile


@dataclass(slots=True)
class Held:
    """The durable state and heartbeat times of one process.

    The times are on our clock, corrected for relay delay: the first heartbeat, the last, and the first since the
    youngest process of the same name started.
    """

    session: int
    born: int
    alive: int
    again: int | None = None
    known: Known = field(default_factory=Known)
    marks: frozenset[Incarnation] = frozenset()
    links: tuple[Process, ...] = ()
    beat: int = -1
    links_beat: int = -1
    """The heartbeat with which `links` was reported."""
    partial: bool = False
    """It has greeted us as a partial replica, so its `known` says nothing about what it holds (R8)."""
    is_superseded: bool = False
    """It has ended, and its successor holds all that it held, so peers need no report about it."""


class Processes:
    """All processes recently heard of by a replica that itself started at `now`."""

    def __init__(self, state: State, links: dict[int, PeerState], now: Now) -> None:
        self._state: Final = state
        self._links: Final = links
        self.born: Final = now.mono
        self._of: Final[dict[str, list[Held]]] = {}
        """The processes of each name, ordered by last heartbeat."""
        self.duplicates: Final[set[str]] = set()
        """Names proven to have two running processes."""
        self.suspects: Final[set[str]] = set()
        """Names that may have two running processes, including `duplicates`."""
        self._beside: Final[dict[str, int]] = {}
        """For each suspect, the last time at which two of its processes were known to be running."""

    # -- looking ---------------------------------------------------------------------------------------------

    def of(self, name: str) -> list[Held]:
        """Return the processes of a name, with the current one last."""
        return self._of.get(name, [])

    def current(self, name: str) -> Held | None:
        """Return the process that currently represents a name."""
        held = self._of.get(name)
        return held[-1] if held else None

    def find(self, process: Process) -> Held | None:
        """Look up the state of a process."""
        for held in self._of.get(process[0], ()):
            if held.session == process[1]:
                return held
        return None

    def items(self) -> Iterable[tuple[str, list[Held]]]:
        """Return all names with their processes."""
        return self._of.items()

    def is_contested(self, names: Iterable[str]) -> bool:
        """Return whether one of these names, or our own, may have two running processes."""
        return bool(self.suspects) and not self.suspects.isdisjoint((*names, self._state.name))

    def settled_at(self, name: str) -> int:
        """Return the time by which any live, reachable older process would have been heard alongside the youngest."""
        return self._youngest(name) + self._state.limits.beat_ms + self._state.limits.duplicate_grace_ms

    def _youngest(self, name: str) -> int:
        """Return the start time of the name's youngest process."""
        own = [self.born] if name == self._state.name else []
        return max((*own, *(h.born for h in self.of(name))), default=_LONG_AGO)

    def is_younger(self, other: Held) -> bool:
        """Return whether a process with our own name started long after this one."""
        return other.born > self.born + self._state.limits.duplicate_grace_ms

    # -- signs of life ---------------------------------------------------------------------------------------

    def heard_of(self, process: Process, lived: int, born: int | None = None) -> Held:
        """Find or add a process that was alive at this time. It started then, unless others report an earlier start."""
        name, session = process
        born = lived if born is None else min(born, lived)
        held = self.find(process)
        if held is not None:
            held.born = min(held.born, born)
            return held
        held = Held(session, born, lived)
        self._of.setdefault(name, []).append(held)
        self._sort(name)
        self._bound(name)
        return held

    def _sort(self, name: str) -> None:
        """Sort a name's processes by last heartbeat, and note which were heard since the youngest started."""
        of = self._of[name]
        of.sort(key=lambda h: h.alive)
        del of[: -self._state.limits.sessions_per_name]
        youngest = self._youngest(name)
        for held in of:
            if held.again is not None and held.again < youngest:
                held.again = None
            if held.again is None and (held.alive > youngest or held.born == youngest):
                held.again = held.alive

    def _bound(self, name: str) -> None:
        """Evict a non-member name if there are too many names."""
        if len(self._of) > self._state.limits.names:
            near = {name, *self._state.members, *(link.name for link in self._links.values())}
            idle = next((n for n in self._of if n not in near), None)
            if idle is not None:
                del self._of[idle]

    def lives(self, name: str, held: Held, lived: int, now: Now) -> None:
        """Record a heartbeat. The most recently alive process represents its name."""
        held.alive = max(held.alive, lived)
        held.is_superseded = False
        if len(self._of[name]) == 1 and name != self._state.name:
            return  # a single process cannot be a clone
        self._sort(name)
        self._judge(name, now)

    def greeted(self, link: PeerState, now: Now) -> Held:
        """Handle a hello: discard earlier reports about this process and let it represent its name (R9)."""
        held = self.heard_of((link.name, link.session), now.mono)
        if held.known.map:  # its machine may have been rolled back
            for earlier in self.of(link.name):
                earlier.is_superseded = False
        held.known, held.marks, held.partial = Known(), link.progress.marks, link.partial
        self.lives(link.name, held, now.mono, now)
        return held

    def mark_superseded(self, now: Now) -> None:
        """Find the earlier processes that no longer matter. One that held more reveals a restored store, and stays."""
        since = now.mono - self._state.limits.duplicate_clear_ms
        for name, processes in self._of.items():
            latest = self._state.durable if name == self._state.name else processes[-1].known
            for held in processes:
                has_ended = held.known is not latest and held.alive <= since
                if has_ended and not held.is_superseded:
                    held.is_superseded = all(map(is_volatile, held.known.ahead_of(latest)))

    # -- clones ----------------------------------------------------------------------------------------------

    def _judge(self, name: str, now: Now) -> None:
        """Check for processes alive since the youngest started: two are suspect, and clones if the overlap lasts."""
        since = now.mono - self._state.limits.duplicate_clear_ms
        spans = [(h.again, h.alive) for h in self.of(name) if h.again is not None and h.alive > since]
        if name == self._state.name:
            spans.append((self._youngest(name), now.mono))
        if len(spans) < 2:
            return
        self.suspects.add(name)
        self._beside[name] = max(sorted(alive for _, alive in spans)[-2], self._beside.get(name, _LONG_AGO))
        both = (min(a[1], b[1]) - max(a[0], b[0]) for a, b in combinations(spans, 2))
        if max(both) >= self._state.limits.duplicate_grace_ms and name not in self.duplicates:
            coverage.hit("duplicate-session")
            self.duplicates.add(name)
            text = f"two live processes call themselves {name!r} (a cloned store?): stop one of them; "
            text += "until then nothing is forgotten and neither's acknowledgements count"
            self._state.report("duplicate_session", name, text)
            if name == self._state.name:  # our store only looked outdated because the clone held more
                self._state.report("restored_store", name, "it was another process that held more", resolved=True)

    def clear(self, now: Now) -> bool:
        """Clear the names whose processes have not overlapped for a long time. Return whether there were any.

        The number of processes in that period proves nothing, since a node may restart repeatedly.
        """
        since = now.mono - self._state.limits.duplicate_clear_ms
        gone = [name for name in sorted(self.suspects) if self._beside[name] <= since]
        for name in gone:
            self.suspects.discard(name)
            del self._beside[name]
            if name in self.duplicates:
                self.duplicates.discard(name)
                self._state.report("duplicate_session", name, "only one process uses this name now", resolved=True)
            if name == self._state.name:
                self._state.report("namesake", name, "no other node uses this node's name", resolved=True)
        return bool(gone)


_LONG_AGO: Final = -(1 << 62)
