"""The node's side of following many patterns in one stream, without I/O.

Entry changes and events are queued in order. The changes of one turn form a group: if it does not fit into one message,
the message is flagged as continued, and the client waits for the rest. An added pattern is scanned in small steps, each
appended to the queue. The client may therefore receive an entry twice, which it ignores, but never an older reading
after a newer one.

When reopened, or when the client was too slow, the stream starts with a pass over everything the patterns cover, as a
watch does (see :mod:`.watch`). The changes that it has held back are sent as one group when it ends.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from typing import Final, NamedTuple

from kvnode.codec.client import cost_of
from kvnode.codec.client_messages import FULL, GAP, MORE, Begin, Elements, EventRow, EventRows, Marker
from kvnode.codec.follow_messages import Room
from kvnode.core.effects import Notify
from kvnode.core.entry import Siblings
from kvnode.core.path import Pattern, path_key
from kvnode.core.pattern_index import PatternIndex
from kvnode.core.replica import Replica
from kvnode.core.ticks import Known

from .cursors import Entry
from .filtered_context import FilteredContext
from .passes import Pass, bytes_of, news_for, send_rows
from .rows import RowEncoder, View
from .snapshots import TOO_SLOW
from .streams import FRAME_BYTES, MAX_QUEUE_BYTES, TURN_KEYS, Emit, Stream
from .sweep import Sweep, shows
from .totals import TotalsTree
from .validation import RequestError
from .watch import MAX_QUEUE, MAX_ROUTES, REFRESH_AFTER

MOST_ADDED: Final = 1_000
"""The maximum number of queued requests to add patterns. Beyond it, the stream starts a full pass instead."""


class Sender(NamedTuple):
    """The client that has sent an event, and the tags of the streams to which it has handed that itself."""

    owner: object
    served: tuple[int, ...] = ()
    is_dated: bool = False
    """True for a report that must not be lost, which names the time of its sending."""

    def has_served(self, stream: FollowStream) -> bool:
        """Return True if a stream must not get the event from the node."""
        return stream.owner is self.owner or stream.tag in self.served


@dataclass(slots=True, eq=False)
class Added:
    """The patterns that one request has added to a stream."""

    stream: FollowStream
    number: int
    patterns: dict[str, Pattern]


class FollowStream(Stream):
    """A client's follow stream. It sends nothing before :meth:`begin`, and omits events sent by `owner`."""

    def __init__(
        self,
        id: int,
        credits: int,
        index: PatternIndex[Added],
        replica: Replica,
        encoder: RowEncoder,
        *,
        latest: bool = False,
        events: bool = True,
        owner: object = None,
        tag: int = 0,
        view: View | None = None,
        filtered: FilteredContext | None = None,
        totals: TotalsTree | None = None,
        max_queue: int = MAX_QUEUE,
        refresh_after: int = REFRESH_AFTER,
    ) -> None:
        super().__init__(id, credits)
        self.events: Final = events
        self.owner: Final = owner
        self.tag: Final = tag or None
        self._view: Final = view
        self._filtered: Final = filtered
        self._totals: Final = totals
        self._index: Final = index
        self._replica: Final = replica
        self._encoder: Final = encoder
        self._latest: Final = latest
        self._max_queue: Final = max_queue
        self._refresh_after: Final = refresh_after
        self._patterns: Final[dict[str, Added]] = {}
        self._room: Final = Room()
        self._number = 0
        self._begin: Begin | None = None
        self._pass: Pass | None = None
        self._pass_number = 0
        self._adding: deque[tuple[Added, Sweep]] = deque()
        self._queue: deque[Entry | EventRow | Marker] = deque()
        self._newest: dict[bytes, Siblings] = {}
        self._put = 0
        """The total number of items queued so far."""
        self._taken = 0
        self._bytes = 0
        """The size of the live changes and events queued since the queue was last empty, less that of all sent."""
        self._ends: deque[int] = deque()
        """The values of `_put` at which a group of changes ends."""
        self._held_back = 0
        """The changes that the last pass has queued. They do not count against the limit until the queue is empty."""
        self._scanned = 0
        """The value of `_put` after the last scan step for added patterns."""
        self._since_marker = 0
        self._sent_context: Known | None = None
        self._lost = 0

    # -- patterns --------------------------------------------------------------------------------------------

    @property
    def patterns(self) -> list[Pattern]:
        """The patterns that are followed."""
        return [added.patterns[text] for text, added in self._patterns.items()]

    def add(self, number: int, patterns: Iterable[Pattern]) -> None:
        """Start following these patterns. Raises RequestError if there are too many."""
        added = Added(self, number, {p.text: p for p in patterns if p.text not in self._patterns})
        try:
            self._room.take(added.patterns)
        except ValueError as err:
            raise RequestError("limit", str(err)) from None
        self._number = number
        for text, pattern in added.patterns.items():
            self._patterns[text] = added
            self._index.add(pattern, added)
        if self.has_begun:
            self._adding.append((added, self._sweep(added.patterns.values())))
            if len(self._adding) > MOST_ADDED:
                self.begin(FULL)

    def remove(self, texts: Iterable[str]) -> None:
        """Stop following these patterns."""
        for text in texts:
            added = self._patterns.pop(text, None)
            if added is not None:
                self._index.remove(added.patterns.pop(text), added)
                self._room.give(text)

    def close(self) -> None:
        """Unsubscribe from all notifications."""
        self.remove(list(self._patterns))
        self._drop_pass()

    def _drop_pass(self) -> None:
        if self._pass is not None:
            self._pass.scan.close()

    def begin(self, kind: int, context: Known | None = None, reason: str = "") -> None:
        """Start a pass over all patterns, regardless of the current state. DELTA requires `context`."""
        self._lost += sum(isinstance(item, EventRow) for item in self._queue)
        self._drop_pass()
        self._index.revision += 1  # the client's rights may have changed
        self._clear()
        self._newest.clear()
        self._adding.clear()
        self._begin = Begin(self.id, kind, reason)
        sweep = self._sweep(self.patterns)
        self._pass, self._pass_number = Pass(kind, sweep, self._replica.known, context), self._number

    def _sweep(self, patterns: Iterable[Pattern]) -> Sweep:
        if self._filtered is None:
            return Sweep(patterns, self._view, self._totals)
        return self._filtered.sweep(patterns, self._view, self._totals)

    # -- input -----------------------------------------------------------------------------------------------

    def notify(self, key: bytes, siblings: Siblings) -> None:
        """Handle a change to a covered entry. A call to :meth:`end_turn` follows."""
        if self.shows(key):
            self.take(key, siblings)

    def shows(self, key: bytes) -> bool:
        """Return whether the client may see this entry. The answer holds until the next :meth:`begin`."""
        return shows(self._view, key, ())

    def take(self, key: bytes, siblings: Siblings) -> None:
        """Like :meth:`notify`, for an entry that the client may see."""
        current_pass = self._pass
        if current_pass is not None:
            current_pass.note(key, siblings)
        elif self._sent_context is None:
            return
        elif self._latest:
            self._newest[key] = siblings
        else:
            self._queue.append((key, siblings))
            self._bytes += bytes_of(siblings)
            self._put += 1

    def end_turn(self) -> None:
        """Mark the end of a group of changes."""
        if self._pass is None and self._sent_context is not None:
            if not self._latest and (not self._ends or self._ends[-1] < self._put):
                self._ends.append(self._put)
            self._check_room()

    def deliver(self, row: EventRow) -> None:
        """Queue an event that matches a pattern."""
        if self._view is not None and not self._view(row.path):
            return
        if self._pass is None and self._sent_context is None:
            return
        self._bytes += len(row.value)
        self._take_newest()
        self._append(row)
        self._check_room()

    def deliver_missed(self, row: EventRow, sender: Sender) -> None:
        """Queue an event that has come while the client was reconnecting, if a pattern matches it."""
        is_covered = any(added.stream is self for added in self._index.of(path_key(row.path)))
        if is_covered and self.events and not sender.has_served(self):
            self.deliver(row)

    def _check_room(self) -> None:
        """Start over if the queue is too long."""
        is_large = self._bytes > MAX_QUEUE_BYTES
        if not is_large and len(self._queue) + len(self._newest) <= self._max_queue + self._held_back + TURN_KEYS:
            return
        if self._pass is not None:  # during a pass, the queue holds only events
            self._lost += len(self._queue)
            self._clear()
        else:
            limit = f"{MAX_QUEUE_BYTES >> 20} MiB" if is_large else f"{self._max_queue} changes"
            self._start_over(f"the reader was too slow: more than {limit} were waiting")

    def _start_over(self, reason: str) -> None:
        if self._latest:
            self.begin(FULL)
        else:
            self.begin(GAP, reason=reason)

    # -- the queue -------------------------------------------------------------------------------------------

    def _append(self, item: EventRow | Marker) -> None:
        self._queue.append(item)
        self._put += 1

    def _extend(self, entries: Iterable[Entry]) -> None:
        """Queue entries as one group."""
        before = len(self._queue)
        self._queue.extend(entries)
        self._put += len(self._queue) - before
        self._ends.append(self._put)

    def _clear(self) -> None:
        self._queue.clear()
        self._ends.clear()
        self._bytes = self._held_back = 0
        self._taken = self._scanned = self._put

    def _take_newest(self) -> None:
        if self._newest:
            newest, self._newest = self._newest, {}
            self._extend(newest.items())
            self._bytes += sum(map(bytes_of, newest.values()))

    # -- output ----------------------------------------------------------------------------------------------

    @property
    def has_begun(self) -> bool:
        """False while the stream waits for the node to catch up."""
        return self._pass is not None or self._sent_context is not None

    @property
    def backlog(self) -> int:
        """The number of items that are waiting to be sent."""
        return len(self._queue) + len(self._newest)

    @property
    def is_scanning(self) -> bool:
        """See :attr:`Stream.is_scanning`."""
        return self._pass is not None or bool(self._adding)

    @property
    def ready(self) -> bool:
        """True if there is something to send."""
        if self._begin is not None:
            return True
        return self.credits > 0 and bool(self._pass or self._queue or self._newest or self._adding or self._lost)

    def produce(self, emit: Emit) -> None:
        """Emit some pending output."""
        if self._pass is not None and self._pass.scan.is_overtaken:
            self._start_over(TOO_SLOW)
        if self._begin is not None:
            emit(self._begin)
            self._begin = None
        if self.credits <= 0:
            return
        if self._pass is not None:
            self._produce_pass(self._pass, emit)
            return
        self._take_newest()
        if self._adding and self._taken >= self._scanned:
            self._scan_added()
        self._produce_queue(emit)

    # -- a pass over everything ------------------------------------------------------------------------------

    def _produce_pass(self, current_pass: Pass, emit: Emit) -> None:
        current_pass.send(self, self._replica, self._encoder, emit)
        if current_pass.scan.done:
            self._end_pass(current_pass, emit)

    def _end_pass(self, current_pass: Pass, emit: Emit) -> None:
        """Finish the pass. The changes since its moment follow immediately as one group, ahead of later ones."""
        self._pass = None
        marker, self._sent_context = current_pass.end(self.id, self._replica, filtered=self._view is not None)
        emit(marker if self._filtered is None else self._marker())
        events = [item for item in self._queue if isinstance(item, EventRow)]
        self._clear()
        if current_pass.behind:
            self._extend(current_pass.behind.items())
            self._held_back = len(current_pass.behind)
        self._append(self._marker(self._pass_number))
        for event in events:
            self._append(event)

    # -- changes, events, and added patterns -----------------------------------------------------------------

    def _scan_added(self) -> None:
        """Continue scanning the added patterns, appending to the queue."""
        added, sweep = self._adding[0]
        rows = [(key, siblings) for key, siblings in sweep.next(self._replica) if self._encoder.reads(siblings)]
        if rows:
            self._extend(rows)
        if sweep.done:
            self._adding.popleft()
            self._append(self._marker(added.number))
        self._scanned = self._put

    def _marker(self, complete: int = 0) -> Marker:
        """Build a marker confirming that all the node knows has been sent. Its context holds only what is new."""
        self._since_marker = 0
        if self._filtered is not None:
            return Marker(self.id, self._filtered.end_pass(self._replica.known), False, None, complete)
        if self._sent_context is None or not self._replica.is_current or self._view is not None:
            return Marker(self.id, {}, False, None, complete)
        told, self._sent_context = self._sent_context, self._replica.known.copy()
        return Marker(self.id, news_for(told, self._sent_context), False, None, complete)

    def _produce_queue(self, emit: Emit) -> None:
        if self._lost:
            lost, self._lost = self._lost, 0
            emit(EventRows(self.id, (), lost))
        if not self._queue:
            return
        first = self._queue[0]
        if isinstance(first, Marker):
            self._taken += 1
            emit(self._queue.popleft())  # type: ignore[arg-type]  # it is the marker checked above
        elif isinstance(first, EventRow):
            self._send_events(emit)
        else:
            send_rows(self, self._changes(), self._encoder, emit, self._flags)
        if self._queue:
            return
        self._bytes = self._held_back = 0
        if self._since_marker >= self._refresh_after and self._replica.is_current:
            emit(self._marker())

    def _send_events(self, emit: Emit) -> None:
        rows: list[EventRow] = []
        size = 0
        queue = self._queue
        while queue and isinstance(row := queue[0], EventRow) and len(rows) < self.credits and size < FRAME_BYTES:
            rows.append(row)
            size += len(row.value)
            queue.popleft()
        self._taken += len(rows)
        self._bytes -= size
        self.credits -= cost_of(len(rows), emit(EventRows(self.id, tuple(rows))))

    def _changes(self) -> Iterator[Entry]:
        while self._queue and isinstance(item := self._queue[0], tuple):
            self._queue.popleft()
            self._bytes -= bytes_of(item[1])
            yield item

    def _flags(self, count: int) -> int:
        """Return the flags for a message with the next `count` changes."""
        self._taken += count
        self._since_marker += count
        return 0 if self._is_whole() else MORE

    def _is_whole(self) -> bool:
        """Return whether the group dequeued last is complete."""
        ends, at = self._ends, 0
        while ends and ends[0] <= self._taken:
            at = ends.popleft()
        return at == self._taken


class Followers:
    """All streams of a node that follow patterns."""

    def __init__(self) -> None:
        self.index: Final[PatternIndex[Added]] = PatternIndex()
        self._routes: Final[dict[bytes, tuple[FollowStream, ...]]] = {}
        """The streams of recently changed keys, as of `_revision` of the index."""
        self._revision = 0

    def __len__(self) -> int:
        """The number of patterns."""
        return len(self.index)

    def notify(self, changes: Iterable[Notify]) -> None:
        """Dispatch the entries that changed in one turn."""
        touched: dict[FollowStream, None] = {}
        routes = self._current_routes()
        for change in changes:
            key, siblings = change.key, change.siblings
            streams = routes.get(key)
            for stream in self._route(key) if streams is None else streams:
                stream.take(key, siblings)
                touched[stream] = None
        for stream in touched:
            stream.end_turn()
            (stream.hold or stream.wake)()

    def deliver(self, row: EventRow, sender: Sender | None = None) -> None:
        """Dispatch an event that `sender` sent to this node."""
        key = path_key(row.path)
        streams = self._current_routes().get(key)
        for stream in self._route(key) if streams is None else streams:
            if stream.events and not (sender is not None and sender.has_served(stream)):
                stream.deliver(row)
                stream.wake()

    def with_own_tags(self, sender: Sender, path: Elements) -> Sender:
        """Count the sender's own streams as served, so that they are recognised on its next connection."""
        streams = {added.stream for added in self.index.of(path_key(path))}
        tags = [stream.tag for stream in streams if stream.owner is sender.owner and stream.tag is not None]
        return sender._replace(served=(*sender.served, *tags))

    def _current_routes(self) -> dict[bytes, tuple[FollowStream, ...]]:
        if self._revision != self.index.revision or len(self._routes) >= MAX_ROUTES:
            self._revision = self.index.revision
            self._routes.clear()
        return self._routes

    def _route(self, key: bytes) -> tuple[FollowStream, ...]:
        """Find and remember the streams that cover an entry and may see it."""
        covering = {added.stream: None for added in self.index.of(key)}
        streams = self._routes[key] = tuple([stream for stream in covering if stream.shows(key)])
        return streams
