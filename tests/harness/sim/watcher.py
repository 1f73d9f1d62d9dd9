"""Simulated clients that watch the whole tree, disconnect, and resume on any node (R10).

They connect the real :class:`~kvnode.node.clients.watch.WatchStream` and :class:`~kvnode.client.resume.WatchState`
through the codec. Each item is checked on arrival: no duplicates, no step back without a reported gap, no omissions
while connected, and at each marker exactly what the node held when the pass began.
At the end, the client must match its node.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from random import Random
from typing import Final

from kvnode.client.items import Change, Gap, Uptodate
from kvnode.client.resume import Item, WatchState
from kvnode.codec.client import cost_of, decode_answer, encode_part, known_of
from kvnode.codec.client_messages import DELTA, FULL, RESET, Begin, Marker, Message, Ranges, Rows
from kvnode.core.effects import Notify
from kvnode.core.entry import Siblings
from kvnode.core.path import Path
from kvnode.core.ticks import Dot, Known
from kvnode.node.clients.rows import RowEncoder, Scope
from kvnode.node.clients.validation import obtainable
from kvnode.node.clients.watch import WatchStream

from .cluster import Cluster
from .host import Process

_WAIT_MS: Final = 4_000
_POLL_MS: Final = 100
_CREDITS: Final = 8
"""The number of rows that may be in flight to a client."""
_EVERYTHING: Final = Scope(Path(()))

Reading = tuple[frozenset[Dot], bool, object]
"""A path's live dots, conflict flag and value."""


class Watcher:
    """A watching client. With `latest`, it asks for the latest values only."""

    def __init__(self, world: Cluster, number: int, *, latest: bool) -> None:
        self._world: Final = world
        self._number: Final = number
        self._latest: Final = latest
        self._rng: Final = Random(f"kvnode watcher {world.plan.seed} {number}")
        self._mirror: Final = WatchState()
        self._process: Process | None = None
        self._stream: WatchStream | None = None
        self._connection = 0
        self._arrives = 0
        self._in_gap = False
        self._live = False
        """True once the node has sent its marker, after which it must send every change."""
        self._owed: dict[bytes, deque[frozenset[Dot]]] = {}
        """Changes that the client has yet to receive."""
        self._moment: dict[bytes, frozenset[Dot]] | None = None
        """The node's state at the first step of the current pass."""
        self._promises: deque[dict[bytes, frozenset[Dot]]] = deque()
        """The same for the passes whose markers are in flight."""
        self._told: dict[bytes, Reading] = {}
        self._past: dict[bytes, set[Dot]] = {}

    # -- the connection --------------------------------------------------------------------------------------

    def connect(self, process: Process) -> None:
        """Start or resume the watch on a node."""
        self.disconnect()
        self._process = process
        context, mirrored = self._mirror.request()
        self._world.log("watch", self._number, process.label, context is not None, mirrored)
        encoder = RowEncoder(process.replica, lambda: process.now().wall)
        queue = self._rng.choice((3, 1_000))
        self._stream = WatchStream(
            1, _CREDITS, _EVERYTHING, process.replica, encoder, latest=self._latest, max_queue=queue, refresh_after=5
        )
        self._begin(self._connection, context, mirrored, self._world.now + _WAIT_MS)

    def _begin(self, connection: int, context: Ranges | None, mirrored: bool, deadline: int) -> None:
        """Start the stream. Like a real session, first wait for the node to catch up with the client's context."""
        process, stream = self._process, self._stream
        if connection != self._connection or process is None or stream is None:
            return
        replica = process.replica
        known = None if context is None else known_of(context)
        ready = replica.is_current and (known is None or obtainable(known, replica) <= replica.known)
        if not ready and self._world.now < deadline:
            self._world.after(_POLL_MS, self._begin, connection, context, mirrored, deadline)
        elif not ready:
            self._to_node(connection, lambda: self._open(stream, RESET, None))
        else:
            self._to_node(connection, lambda: self._open(stream, DELTA if mirrored else FULL, known))

    def _open(self, stream: WatchStream, kind: int, context: Known | None) -> None:
        stream.begin(kind, context, "the node is behind" if kind == RESET else "")

    def _shown(self) -> dict[bytes, frozenset[Dot]]:
        """Return the node's live dots by key."""
        assert self._process is not None
        now = self._process.now().wall
        return {k: frozenset(v.dot for v in s if not v.is_gone(now)) for k, s in self._process.replica.tree.scan()}

    def disconnect(self) -> None:
        """Drop the connection and all messages in flight."""
        self._connection += 1
        if self._stream is not None:
            self._stream.close()
        self._process = self._stream = None
        self._promises.clear()
        self._owed.clear()
        self._live = False

    def lost(self, process: Process) -> None:
        """Disconnect if the process that ended was serving this watch."""
        if process is self._process:
            self.disconnect()

    def come_back(self) -> None:
        """Reconnect to a random full replica, if disconnected."""
        full = [p for p in self._world.processes() if p.host.view is None]
        if self._process is None and full:
            self.connect(self._rng.choice(full))

    def _to_node(self, connection: int, do: Callable[[], None]) -> None:
        """Queue a request for the node. It is dropped if the connection ends first."""
        if self._process is not None:
            self._process.feed(lambda replica, now: do() if connection == self._connection else None)

    # -- the node's side -------------------------------------------------------------------------------------

    def notified(self, process: Process, effect: Notify) -> None:
        """Pass a change to the stream, and note that the client must receive it."""
        if process is self._process and self._stream is not None:
            self._stream.notify(effect.key, effect.siblings)
            if self._live and not self._latest and not _expires(effect.siblings):
                owed = self._owed.setdefault(effect.key, deque())
                reading = frozenset(v.dot for v in effect.siblings if not v.is_tombstone)
                if reading != (owed[-1] if owed else self._dots(effect.key)):
                    owed.append(reading)

    def pump(self, process: Process) -> None:
        """Let the node send what its credits allow."""
        if process is not self._process or self._stream is None:
            return
        while self._stream.ready:
            self._stream.produce(self._emit)
            if self._stream.is_scanning and self._stream.credits > 0:
                self._note_moment()

    def _note_moment(self) -> None:
        if self._moment is None:
            self._moment = self._shown()

    def _emit(self, message: Message) -> int:
        payload = encode_part(message)
        self._arrives = max(self._arrives, self._world.now + self._rng.choice((0, 1, 10, 100)))
        self._world.at(self._arrives, self._receive, self._connection, payload)
        if isinstance(message, Begin):
            self._moment = None
        else:
            self._note_moment()
        if isinstance(message, Marker) and message.whole:
            assert self._moment is not None
            self._promises.append(self._moment)
        if isinstance(message, Begin) or (isinstance(message, Marker) and message.whole):
            self._live = isinstance(message, Marker)
            self._owed.clear()
        return len(payload)

    # -- the client's side -----------------------------------------------------------------------------------

    def _receive(self, connection: int, payload: bytes) -> None:
        if connection != self._connection:
            return
        message = decode_answer(payload)
        items: list[Item] = []
        again = False
        match message:
            case Begin():
                items = self._mirror.begin(message)
            case Rows(_, rows):
                items = self._mirror.rows(rows)
                self._grant(connection, cost_of(len(rows), len(payload)))
            case Marker():
                items, again = self._mirror.marker(message)
        for item in items:
            self._take(item)
        if isinstance(message, Marker) and message.whole:
            moment = self._promises.popleft()
            if again:
                self._to_node(connection, self._resync)
            else:
                self._check_moment(moment)

    def _grant(self, connection: int, credits: int) -> None:
        stream = self._stream
        if stream is not None:
            self._to_node(connection, lambda: stream.grant(credits))

    def _resync(self) -> None:
        if self._stream is not None:
            self._open(self._stream, FULL, None)

    def _take(self, item: Item) -> None:
        """Check an item as the application would receive it."""
        if isinstance(item, Gap):
            self._world.log("gap", self._number, item.reason)
            self._past.clear()
            self._in_gap = True
        if isinstance(item, Uptodate):
            self._in_gap = False
        if not isinstance(item, Change):
            return
        key = item.path.key
        reading: Reading = (item.dots, item.conflict, item.value if item.dots else None)
        self._world.log("told", self._number, str(item.path), *map(str, sorted(item.dots)))
        if self._told.get(key, (frozenset(), False, None)) == reading:
            self._broken(f"received a duplicate at {item.path}: {_text(item.dots)}")
        self._check_direction(key, item)
        self._check_order(key, item)
        self._told[key] = reading

    def _check_direction(self, key: bytes, item: Change) -> None:
        """Check that a reading never returns to a superseded version, except after a gap."""
        ledger = self._world.ledger
        before = self._dots(key)
        past = self._past.setdefault(key, set())
        back = sorted(d for d in (item.dots - before) & past if not self._may_return(d))
        if back:
            self._broken(f"received {back[0]} at {item.path}, which it had seen superseded")
        past |= ledger.past_of(item.dots)
        if not self._in_gap:  # dots missing on a node that is behind will return
            past |= {d for d in before - item.dots if d in ledger.writes}

    def _check_order(self, key: bytes, item: Change) -> None:
        """Tick off the next expected change at this path.

        A mismatch is not an error, since changes from before the marker may still be arriving.
        """
        owed = self._owed.get(key)
        if owed and owed[0] == item.dots:
            owed.popleft()

    def _check_moment(self, moment: dict[bytes, frozenset[Dot]]) -> None:
        """At a marker, check that the client has exactly what the node held at the pass's first step."""
        for key in sorted(moment.keys() | self._told.keys()):
            held = moment.get(key, frozenset())
            if held != self._dots(key):
                text = f"got a snapshot with {_text(self._dots(key))} at {Path.from_key(key)}, which had {_text(held)}"
                self._world.broken("moment", f"watcher {self._number} {text}")

    def _dots(self, key: bytes) -> frozenset[Dot]:
        """Return the dots that the client last received for a path."""
        return self._told[key][0] if key in self._told else frozenset()

    def _may_return(self, dot: Dot) -> bool:
        """Return whether this dot may legitimately reappear.

        That applies to volatile, expiring, destroyed and reused dots. Also, a node that members do not wait for may
        show a superseded version until it has compared (R5).
        """
        write = self._world.ledger.writes.get(dot)
        if write is None or write.volatile or write.expires is not None or write.excused:
            return True
        waited_for = self._process is not None and self._world.sound(self._process, dot)
        return not waited_for or self._world.ledger.is_blurred(dot)

    # -- at the end ------------------------------------------------------------------------------------------

    def check(self) -> None:
        """Check that the client ends up matching its node."""
        process = self._process
        if process is None:
            return
        tree, shown = process.replica.tree, self._shown()
        for key, owed in self._owed.items():
            if owed and not _expires(tree.get(key)):
                self._broken(f"never received {_text(owed[0])} at {Path.from_key(key)}")
        told = {key: dots for key, (dots, _, _) in self._told.items() if not _expires(tree.get(key))}
        shown = {key: dots for key, dots in shown.items() if not _expires(tree.get(key))}
        for key in sorted(shown.keys() | told.keys()):
            if shown.get(key, frozenset()) != told.get(key, frozenset()):
                was, has = _text(told.get(key, frozenset())), _text(shown.get(key, frozenset()))
                self._broken(f"ends with {was} at {Path.from_key(key)}, {process.label} has {has}")

    def _broken(self, text: str) -> None:
        self._world.broken("watcher", f"watcher {self._number} {text}")


def _expires(siblings: Siblings) -> bool:
    return any(v.expiry is not None for v in siblings)


def _text(dots: frozenset[Dot]) -> str:
    return " ".join(map(str, sorted(dots))) or "nothing"
