"""Opens one client's streams and drives them as fast as the connection allows."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from contextlib import suppress
from functools import partial
from typing import Any, Final

import anyio
from anyio.abc import TaskGroup
from msgspec.structs import replace

from kvnode.codec import client_messages as p
from kvnode.codec.follow_messages import Changes, Follow
from kvnode.core.path import Pattern
from kvnode.core.ticks import Known
from kvnode.core.view import holds_only
from kvnode.data.counters import run_name
from kvnode.security.rights import Rights
from kvnode.transport.callbacks import callback
from kvnode.transport.connection import Connection, ConnectionClosed

from .changes import ChangesStream
from .counter_rights import may_sum
from .cursors import ConflictCursor, Cursor
from .filtered_context import FilteredContext
from .follow import FollowStream
from .gate import Gate, denied
from .listings import DumpStream, PageStream, TreeStream
from .outline import OutlineStream
from .resuming import Resumption, has_peers
from .rows import RowEncoder, Scope
from .shared import Shared
from .sight import patterns_of, sees_any
from .snapshots import Snapshot
from .streams import BackupStream, Emit, EventStream, Stream
from .validation import (
    RequestError,
    behind,
    checked_known,
    checked_path,
    checked_patterns,
    checked_scope,
    failure,
    is_lost,
    obtainable,
)
from .watch import WatchStream

MAX_BATCH_MS: Final = 60_000
"""The longest time for which a stream's changes are held back."""
BATCH_ROWS: Final = 1_000
"""A batch is sent early once it has this many changes."""
RECHECK_S: Final = 0.25
"""How often a node that is behind a reader checks whether it still is. A check in every turn would slow its writes."""
BEHIND: Final = "the node lacks changes that this watch has already seen: only new writes follow until it has caught up"
LOST: Final = "no member has all the changes that this watch has already seen: values may have reverted"


class OpenStreams:
    """One client's open streams.

    `handlers` maps request types to handlers, which raise RequestError to refuse a request. `owner` identifies the
    client as the sender of events.
    """

    def __init__(
        self,
        shared: Shared,
        connection: Connection,
        tasks: TaskGroup,
        gate: Gate,
        send: Emit,
        owner: object,
        *,
        wants_totals: bool,
    ) -> None:
        self._totals: Final = shared.totals if wants_totals else None
        self._watches: Final = shared.watches if wants_totals else shared.share_watches
        self._followers: Final = shared.followers if wants_totals else shared.share_followers
        self._shared: Final = shared
        self._driver: Final = shared.driver
        self._limits: Final = shared.limits
        self._connection: Final = connection
        self._tasks: Final = tasks
        self._gate: Final = gate
        self._send: Final = send
        self._owner: Final = owner
        self._streams: Final[dict[int, Stream]] = {}
        self._dirty: dict[Stream, None] = {}
        self._held: Final[set[Stream]] = set()
        """The streams whose batch is waiting for its time."""
        self._standings: Final[dict[Stream, p.Standing]] = {}
        """The standing that each guarded stream's client knows."""
        self._pump: Final = callback(self._produce)
        self._output_full = anyio.Event()
        self.handlers: Final[Mapping[type[p.Message], Callable[[Any], None]]] = {
            p.Tree: self._tree,
            p.Watch: self._watch,
            Follow: self._follow,
            Changes: self._changes,
            p.Events: self._events,
            p.Dump: self._dump,
            p.Backup: self._backup,
            p.Grant: self._grant,
            p.Resync: self._resync,
        }

    def __len__(self) -> int:
        return len(self._streams)

    def __contains__(self, id: int) -> bool:
        return id in self._streams

    def start(self) -> None:
        """Start driving the streams."""
        self._tasks.start_soon(self._pump.run)
        self._tasks.start_soon(self._resume_when_drained)

    def change_rights(self, rights: Rights) -> None:
        """Apply the user's new rights. End the streams of which nothing is left to read, and restart the others."""
        tree = self._driver.replica.tree
        followed = {stream.id: _followed_by(stream) for stream in self._streams.values()}
        readable = {id: patterns for id, patterns in followed.items() if sees_any(self._gate, patterns, tree)}
        self._gate.rights = rights
        for id, patterns in readable.items():
            if patterns and not sees_any(self._gate, patterns, tree):
                self.end(id)
                self._send(failure(id, _no_longer_readable(patterns)))
        self.begin_anew()

    def _check_still_readable(self, patterns: list[Pattern]) -> None:
        """Raise RequestError for a stream that has lost its last right while its client was away.

        The system tree is left out. Most rights there follow from others, and show only in the entries that exist.
        """
        if not patterns or any(pattern.prefix[:1] == ("@",) for pattern in patterns):
            return
        if not sees_any(self._gate, patterns, self._driver.replica.tree):
            raise _no_longer_readable(patterns)

    def begin_anew(self) -> None:
        """Restart watch and follow streams, because what the client may see has changed."""
        self._watches.routes.clear()
        for stream in self._streams.values():
            if isinstance(stream, (WatchStream, FollowStream)) and stream.has_begun:
                stream.begin(p.FULL)
                self._touch(stream)

    def peers_changed(self) -> None:
        """Notify the guarded streams that the node has got its first fellow member, or lost its last."""
        for stream, standing in list(self._standings.items()):
            self._send_standing(stream, standing.lag)

    def close(self) -> None:
        """Unsubscribe all streams from notifications."""
        for stream in self._streams.values():
            self._forget(stream)

    # -- producing -------------------------------------------------------------------------------------------

    def _produce(self) -> None:
        """Poll the streams in turn while the connection has room."""
        limits, connection = self._limits, self._connection
        connection.cork()
        for stream in list(self._dirty):
            if connection.queued_bytes > limits.output_bytes:
                self._output_full.set()
                connection.push()
                return
            if stream.ready:
                if not stream.is_scanning:
                    stream.produce(self._send)
                elif not self._shared.scans.produce(stream, self._send):
                    del self._dirty[stream]
            if stream.ended:
                self.end(stream.id)
            elif not stream.ready:
                self._dirty.pop(stream, None)
        connection.push()
        if self._dirty:
            self._pump.ask()

    async def _resume_when_drained(self) -> None:
        """Resume the streams when the connection has room again."""
        with suppress(ConnectionClosed):
            while True:
                await self._output_full.wait()
                self._output_full = anyio.Event()
                await self._connection.drained(self._limits.drained_bytes)
                self._pump.ask()

    # -- individual streams ----------------------------------------------------------------------------------

    def _open(self, stream: Stream) -> None:
        if stream.id in self._streams or stream.id <= 0:
            raise RequestError("bad_request", f"the id {stream.id} is in use or not positive")
        if len(self._streams) >= self._limits.streams:
            raise RequestError("limit", f"a connection can have at most {self._limits.streams} streams")
        self._streams[stream.id] = stream
        stream.wake = partial(self._touch, stream)
        stream.wake()

    def _touch(self, stream: Stream) -> None:
        # A stream that is cancelled while it prepares its data still wakes up afterwards.
        if stream not in self._dirty and self._streams.get(stream.id) is stream:
            self._dirty[stream] = None
            self._driver.after_turn(self._pump)

    def _hold(self, stream: WatchStream | FollowStream, seconds: float) -> None:
        """Send a stream's changes after a delay, or now if there are many."""
        if stream.backlog >= BATCH_ROWS:
            self._touch(stream)
        elif stream not in self._held:
            self._held.add(stream)
            self._tasks.start_soon(self._release, stream, seconds)

    async def _release(self, stream: Stream, seconds: float) -> None:
        await anyio.sleep(seconds)
        self._held.discard(stream)
        self._touch(stream)

    def end(self, id: int) -> None:
        """Remove a finished or cancelled stream."""
        stream = self._streams.pop(id, None)
        if stream is not None:
            self._dirty.pop(stream, None)
            self._standings.pop(stream, None)
            self._forget(stream)

    def _forget(self, stream: Stream) -> None:
        """Unsubscribe a stream from notifications."""
        if isinstance(stream, WatchStream):
            self._watches.remove(stream)
        elif isinstance(stream, EventStream):
            self._shared.events.pop(stream, None)
        stream.close()

    def _encoder_for(self, request: p.Tree | p.Watch | Follow) -> RowEncoder:
        return self._shared.key_encoder if request.keys else self._shared.encoder_for(self._gate)

    def _tree(self, request: p.Tree) -> None:
        replica = self._driver.replica
        encoder = self._encoder_for(request)
        scope = self._scope_of(request)
        if request.shares:
            self._check_sum(request.path)
            scope.totals = None
        if request.conflicts:
            scope.totals = None
            cursor: Cursor = ConflictCursor(scope, request.after)
        elif request.branches and request.depth is not None:
            below = self._scope_of(replace(request, depth=None))
            self._open(OutlineStream(request, Cursor(below, request.after), replica, encoder))
            return
        else:
            cursor = Cursor(scope, request.after)
            if request.snapshot is not None:
                now_ms = self._driver.now().mono
                cursor.snapshot = self._shared.snapshots.find(request.snapshot, scope, cursor.at, now_ms)
            if request.limit is not None:
                self._open(PageStream(request, cursor, replica, encoder, self._keep))
                return
        self._open(TreeStream(request.id, request.credits, cursor, replica, encoder, conflicts=request.conflicts))

    def _keep(self, snapshot: Snapshot) -> str:
        return self._shared.snapshots.keep(snapshot, self._driver.now().mono)

    def _check_sum(self, counter: p.Elements) -> None:
        """Raise RequestError if the client would get only a part of a counter."""
        replica = self._driver.replica
        own_share = checked_path((*counter, run_name(replica.name, replica.session)))
        if not may_sum(self._shared.totals, self._gate.rights, own_share):
            raise denied(f"read the counter {own_share.parent}")
        if replica.state.view is not None and not replica.state.in_view(own_share):
            needed = Pattern.below(own_share.parent).text
            raise RequestError("reserved", f"a counter needs {needed}, but {holds_only(replica.state.view)}")

    def _scope_of(self, request: p.Tree | p.Watch) -> Scope:
        scope = checked_scope(request, self._gate.view)
        scope.sees_all = partial(self._gate.sees_all_below, request.path)
        scope.totals = self._totals
        return scope

    def _dump(self, request: p.Dump) -> None:
        cursor = Cursor(Scope(checked_path(request.path)), request.after)
        self._open(DumpStream(request.id, request.credits, cursor, self._driver.replica, self._shared.encoder))

    def _backup(self, request: p.Backup) -> None:
        stream = BackupStream(request.id, request.credits, self._driver.backup)
        self._open(stream)
        self._tasks.start_soon(stream.begin)

    def _changes(self, request: Changes) -> None:
        patterns = checked_patterns(request.patterns)
        stream = ChangesStream(
            request,
            patterns,
            self._driver,
            most_bytes=self._limits.changes_bytes,
            view=self._gate.view_of_the_past,
            totals=self._totals,
        )
        self._open(stream)
        self._tasks.start_soon(stream.begin)

    def _events(self, request: p.Events) -> None:
        stream = EventStream(request.id, request.credits, checked_scope(request, self._gate.view))
        if request.has_read:
            self._check_still_readable(patterns_of(stream.scope))
        now = self._driver.now().mono
        if request.back_ms > 0:
            for event, row in self._shared.recent.within(request.back_ms, now):
                stream.deliver(event, row)
        elif request.away_ms is not None:
            for event, row, _ in self._shared.kept.since(now - request.away_ms, now):
                stream.deliver(event, row)
        self._open(stream)
        self._shared.events[stream] = None

    def _watch(self, request: p.Watch) -> None:
        context = _context_of(request)
        filtered = None
        if self._gate.view is not None:
            is_guarded = request.had_peers is not None
            filtered = FilteredContext(is_strict=request.strict, named=request.context or (), extends=is_guarded)
        watch = WatchStream(
            request.id,
            request.credits,
            self._scope_of(request),
            self._driver.replica,
            self._encoder_for(request),
            latest=request.latest,
            filtered=filtered,
        )
        if request.has_read:
            self._check_still_readable(patterns_of(watch.scope))
        self._open(watch)
        self._watches.add(watch)
        self._begin(watch, request, context)

    def _follow(self, request: Follow) -> None:
        stream = self._streams.get(request.id)
        if isinstance(stream, FollowStream):
            self._change_patterns(stream, request)
            self._touch(stream)
            return
        if request.has_read:
            self._check_still_readable(checked_patterns(request.add))
        context = _context_of(request)
        filtered = None
        if self._gate.view is not None and request.had_peers is not None:
            filtered = FilteredContext(extends=True)
        stream = FollowStream(
            request.id,
            request.credits,
            self._followers.index,
            self._driver.replica,
            self._encoder_for(request),
            latest=request.latest,
            events=request.events,
            owner=self._owner,
            tag=request.tag,
            view=self._gate.view,
            filtered=filtered,
            totals=self._totals,
        )
        self._open(stream)
        self._change_patterns(stream, request)
        self._begin(stream, request, context)

    def _change_patterns(self, stream: FollowStream, request: Follow) -> None:
        """Add and remove patterns. Raises RequestError, which ends the stream."""
        try:
            patterns = checked_patterns(request.add)
            stream.remove(request.remove)
            stream.add(request.number, patterns)
        except RequestError:
            self.end(stream.id)
            raise

    def _begin(self, stream: WatchStream | FollowStream, request: p.Watch | Follow, context: Known | None) -> None:
        """Start the initial pass once this node has caught up with the client's context."""
        replica = self._driver.replica
        if request.batch_ms > 0:
            stream.hold = partial(self._hold, stream, min(request.batch_ms, MAX_BATCH_MS) / 1000)
        if request.had_peers is not None:
            self._standings[stream] = p.Standing(stream.id, request.had_peers)
        elif self._gate.view is not None and isinstance(request, Follow):
            context = None  # it always starts with a full snapshot
        if context is None and replica.is_current:
            self._send_standing(stream, None)
            stream.begin(p.FULL)
            self._deliver_missed(stream, request, self._driver.now().mono)
        else:
            self._tasks.start_soon(self._resume, stream, request, context)

    def _deliver_missed(self, stream: WatchStream | FollowStream, request: p.Watch | Follow, asked_at: int) -> None:
        """Give a resumed stream the kept events that have come since its connection broke."""
        if isinstance(stream, FollowStream) and isinstance(request, Follow) and request.away_ms is not None:
            for _, row, sender in self._shared.kept.since(asked_at - request.away_ms, self._driver.now().mono):
                stream.deliver_missed(row, sender)

    async def _resume(
        self, stream: WatchStream | FollowStream, request: p.Watch | Follow, context: Known | None
    ) -> None:
        """Give the node time to catch up, and begin a pass. If it is still behind, begin another when that ends."""
        asked_at = self._driver.now().mono
        seen = Known() if context is None else context
        ahead = self._shared.readers_ahead
        resumption = Resumption(
            self._driver, self._shared.membership, seen, had_peers=bool(request.had_peers), given_up=ahead.given_up
        )
        wait_s = self._time_to_catch_up(request, seen)
        condition = resumption.has_caught_up if isinstance(request, p.Watch) else resumption.is_ready
        is_ready = await self._driver.wait_until(condition, wait_s)
        if not self._is_open(stream):
            return
        is_behind = stream in self._standings and not resumption.has_caught_up() and resumption.can_catch_up()
        self._send_standing(stream, resumption.lag() if is_behind else None)
        if is_ready:
            is_delta = request.mirrored and self._gate.view is None and not is_behind
            stream.begin(p.DELTA if is_delta else p.FULL, context)
        else:
            stream.begin(p.RESET, reason=BEHIND if is_behind else behind(resumption.knows_context(), wait_s))
        self._deliver_missed(stream, request, asked_at)
        stream.wake()
        if is_behind:
            with ahead.counting(resumption):
                await self._end_lag(stream, resumption)

    def _time_to_catch_up(self, request: p.Watch | Follow, context: Known) -> float:
        replica = self._driver.replica
        if is_lost(obtainable(context, replica), replica):
            return 0
        if self._gate.view is not None and isinstance(request, Follow) and replica.is_current:
            return 0  # an agent would miss commands and events meanwhile
        return min(max(request.wait_ms, 0), self._limits.wait_ms) / 1000

    async def _end_lag(self, stream: WatchStream | FollowStream, resumption: Resumption) -> None:
        """Wait until the node has caught up or never will, and let the reader follow it again."""
        while resumption.can_catch_up() and not resumption.has_caught_up():
            await anyio.sleep(RECHECK_S)
            if not self._is_open(stream):
                return
        if stream.backlog and stream.ready:
            stream.produce(self._send)  # a new pass would drop these
        self._send_standing(stream, None)
        if not resumption.has_caught_up():
            stream.begin(p.RESET, reason=LOST)
        elif stream.backlog:
            stream.begin(p.GAP, reason="the node has caught up")
        else:
            stream.begin(p.FULL)
        stream.wake()

    def _is_open(self, stream: Stream) -> bool:
        return self._streams.get(stream.id) is stream

    def _send_standing(self, stream: Stream, lag: p.Lag | None) -> None:
        """Send the node's standing if it has changed, and the client has asked for it."""
        last = self._standings.get(stream)
        standing = p.Standing(stream.id, lag is not None or has_peers(self._driver.replica), lag)
        if last is not None and standing != last:
            self._standings[stream] = standing
            self._send(standing)

    def _grant(self, request: p.Grant) -> None:
        stream = self._streams.get(request.id)
        if stream is not None and request.credits > 0:
            stream.grant(request.credits)
            self._touch(stream)

    def _resync(self, request: p.Resync) -> None:
        stream = self._streams.get(request.id)
        if isinstance(stream, (WatchStream, FollowStream)):
            stream.begin(p.FULL)
            self._touch(stream)


def _followed_by(stream: Stream) -> list[Pattern]:
    """Return the patterns of a stream. One that ends by itself has none."""
    if isinstance(stream, (WatchStream, EventStream)):
        return patterns_of(stream.scope)
    return stream.patterns if isinstance(stream, FollowStream) else []


def _no_longer_readable(patterns: list[Pattern]) -> RequestError:
    others = " or the other patterns of this stream" if len(patterns) > 1 else ""
    return RequestError("denied", f"you may no longer read {patterns[0].text}{others}")


def _context_of(request: p.Watch | Follow) -> Known | None:
    """Return the request's context: what the client has already seen. Raises RequestError."""
    return None if request.context is None else checked_known(request.context)
