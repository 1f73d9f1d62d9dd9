"""Following many patterns in one stream::

    async with kv.follow(["home.+.lamp", "home.door"]) as items:
        async for item in items:
            match item:
                case Change():
                    print(item.path, item.value)
                case EventItem():
                    print("event", item.path, item.value)
                case Uptodate():
                    print("complete:", *item.patterns)

Like a watch it survives broken connections and lost nodes, and never goes back, repeats itself or leaves out a change
without a :class:`.items.Gap`. Patterns can be added and removed while it runs.
"""

from __future__ import annotations

import os
from collections.abc import Sequence
from typing import Final

from kvnode.codec import client_messages as p
from kvnode.codec.client import cost_of
from kvnode.codec.follow_messages import Follow, Room
from kvnode.core.path import Path, Pattern, path_key
from kvnode.core.pattern_index import PatternIndex
from kvnode.data.system.bounded_queue import value_bytes

from .arguments import Patterns, patterns_of
from .errors import KvError, refused
from .items import Change, EventItem, EventsLost, Gap, Uptodate, event_of
from .resume import key_of_row
from .session import Session
from .streams import RESUME_WAIT_S, WINDOW, ResumingStream

MOST_MISSED: Final = 100_000
"""The maximum number of changes delivered as one group after a reconnect. More are reported as a gap."""
_MOST_MISSED_BYTES: Final = 64 << 20
_MOST_HANDED_BYTES: Final = 4 << 20
"""Once this much was handed over to a reader that has not caught up since, events go through the node."""

FollowItem = Change | EventItem | Uptodate | Gap | EventsLost


class FollowStream(ResumingStream[FollowItem]):
    """The stream from :meth:`Client.follow`. Open it with ``async with``."""

    def __init__(
        self,
        session: Session,
        patterns: Patterns,
        *,
        latest: bool = False,
        initial: bool = True,
        events: bool = True,
        keys: bool = False,
        wait_s: float = RESUME_WAIT_S,
        window: int = WINDOW,
        batch: float = 0.0,
        allow_older: bool = False,
    ) -> None:
        super().__init__(session, window, key=_path_of if latest else None, allow_older=allow_older)
        self._latest: Final = latest
        self._initial: Final = initial
        self._events: Final = events
        self._keys: Final = keys
        self._wait_ms: Final = int(wait_s * 1000)
        self._batch_ms: Final = round(batch * 1000)
        self._patterns: Final[dict[str, bool]] = {}
        """The current patterns, each mapped to whether its snapshot is complete."""
        self._index: Final[PatternIndex[None]] = PatternIndex()
        self._room: Final = Room()
        self._number = 0
        self._added: Final[dict[int, dict[str, None]]] = {}
        """Patterns whose snapshot is pending, by the number of the request that added them."""
        self._complete: Final[PatternIndex[None]] = PatternIndex()
        """Without `initial`, the patterns whose snapshot is complete. Changes for other patterns are dropped."""
        self._guarded: PatternIndex[None] = PatternIndex()
        self._guarded_texts: set[str] = set()
        """While the node is behind, the patterns whose snapshot was complete before."""
        self._has_removed = False
        self._is_open = False
        """True once the stream has been requested on the current connection."""
        self._full_snapshot = True
        """True if the next Uptodate covers all patterns, as it does at the start and after a gap."""
        self._has_caught_up = False
        """True from the end of the node's lag until the Uptodate that says so."""
        self._resync = False
        self._part: list[p.Row] = []
        """The rows received so far of a group that spans several messages."""
        self._part_cost = 0
        self._missed: list[FollowItem] = []
        """The changes made while disconnected, held back to be delivered as one group."""
        self._catching_up = False
        self._missed_bytes = 0
        self._handed_bytes = 0
        self._lent = 0
        """Credits returned early for `_part`. Without them, a group larger than the window would stall."""
        self._broken_at: float | None = None
        self._handover: Final = session.handover if events else None
        self.tag: Final = 0 if self._handover is None else int.from_bytes(os.urandom(7))
        self._add(patterns)

    async def take(self) -> list[FollowItem]:
        """Wait for an item, then return all that have arrived. A batch is never split between two calls."""
        return [await self.__anext__(), *self.arrived()]

    @property
    def patterns(self) -> tuple[str, ...]:
        """The current patterns."""
        return tuple(self._patterns)

    def add(self, *patterns: Path | Pattern | str) -> None:
        """Add patterns. Their entries follow, unless another pattern already covers them, and then an
        :class:`Uptodate`. Raises Refused for an invalid pattern.
        """
        added = self._add(patterns)
        if self._is_open:
            self._session.send(Follow(self._id, self._number, added, 0))

    def remove(self, *patterns: Path | Pattern | str) -> None:
        """Remove patterns, ignoring unknown ones. Items that have already arrived can still be read."""
        found = {pattern.text: pattern for pattern in patterns_of(patterns) if pattern.text in self._patterns}
        if not found:
            return
        for text, pattern in found.items():
            for texts in self._added.values():
                texts.pop(text, None)
            self._index.remove(pattern, None)
            self._room.give(text)
            if text in self._guarded_texts:
                self._guarded_texts.remove(text)
                self._guarded.remove(pattern, None)
            if self._patterns.pop(text) and not self._initial:
                self._complete.remove(pattern, None)
        self._has_removed = True
        self._reset_handover()
        covered = self._index.of
        if all(pattern.is_exact for pattern in found.values()):
            self._mirror.forget([pattern.key for pattern in found.values() if not covered(pattern.key)])
        else:
            self._mirror.forget([key for key in self._mirror if not covered(key)])
        self._missed = [item for item in self._missed if isinstance(item, Change) and self.covers(item.path)]
        self._number += 1
        if self._is_open:
            self._session.send(Follow(self._id, self._number, (), 0, tuple(found)))

    def covers(self, path: Sequence[str | int]) -> bool:
        """Return True if a pattern matches the path."""
        return bool(self._index.of(path_key(tuple(path))))

    def hand(self, row: p.EventRow) -> bool:
        """Take an event from a sender in this process, unless the reader is too far behind."""
        unread = len(self._inbox)
        if not unread:
            self._handed_bytes = 0
        has_room = unread < self._window and self._handed_bytes < _MOST_HANDED_BYTES
        if has_room:
            self._handed_bytes += len(row.value)
            self._put([event_of(row)], 0, 0)
        return has_room

    def _reset_handover(self) -> None:
        if self._handover is not None:
            self._handover.reset()

    def _add(self, patterns: Patterns) -> tuple[str, ...]:
        added = patterns_of(patterns)
        new = {pattern.text: pattern for pattern in added if pattern.text not in self._patterns}
        try:
            self._room.take(new)
        except ValueError as err:
            raise refused("limit", str(err)) from None
        for text, pattern in new.items():
            self._patterns[text] = False
            self._index.add(pattern, None)
        self._number += 1
        self._added[self._number] = dict.fromkeys(pattern.text for pattern in added)
        return tuple(self._added[self._number])

    # -- the session's side ----------------------------------------------------------------------------------

    def request(self) -> p.Message:
        """Build the request for changes not yet seen."""
        self._is_open = True
        if self._handover is not None:
            self._handover.streams.setdefault(self, {})
        context, mirrored = self._mirror.request()
        return Follow(
            self._id,
            self._number,
            tuple(self._patterns),
            self.credits,
            latest=self._latest,
            events=self._events,
            keys=self._keys,
            context=context,
            mirrored=mirrored and all(self._patterns.values()),
            wait_ms=self._wait_ms,
            batch_ms=self._batch_ms,
            tag=self.tag,
            had_peers=self._had_peers(),
            away_ms=None if self._broken_at is None else int((self._session.steady() - self._broken_at) * 1000),
            has_read=len(self._mirror) > 0,
        )

    def broken(self) -> None:
        """Handle a lost connection. Events are missed until the client reconnects."""
        super().broken()
        self._reset_handover()
        self._drop_part()
        self._lent = 0
        if self._is_open and self._events:
            self._broken_at = self._session.steady()
            self._put([EventsLost("the connection broke")], 0, 0)
        self._is_open = False

    def _end(self, err: KvError | None, *, cancel: bool) -> None:
        super()._end(err, cancel=cancel)
        if self._handover is not None:
            self._handover.streams.pop(self, None)

    def _message(self, message: p.Answer, size: int) -> None:
        match message:
            case p.Rows():
                self._rows(message, size)
            case p.EventRows(_, events, lost):
                if lost:
                    self._put([EventsLost("the reader was too slow", lost)], 0, 0)
                if self._has_removed:
                    events = tuple([row for row in events if self.covers(row.path)])
                if self._handover is not None:
                    self._handover.heard(self, events)
                self._put([event_of(row) for row in events], len(message.events), size)
            case p.Begin():
                self._begin(message)
            case p.Marker():
                self._marker(message)

    def _begin(self, message: p.Begin) -> None:
        """Begin a full pass, as the node does whenever the client's rights change."""
        self._reset_handover()
        self._drop_part()
        self._resync = False
        was_behind = self._mirror.is_behind
        if self._mirror.is_node_behind and not was_behind:
            self._guard_complete_patterns()
        gaps = self._mirror.begin(message)
        self._full_snapshot = self._full_snapshot or bool(gaps)
        self._catching_up = not self._full_snapshot
        if was_behind and not self._mirror.is_behind:
            self._has_caught_up = True
        if gaps:
            self._put([*self._missed, *gaps], 0, 0)
            self._missed = []

    def _guard_complete_patterns(self) -> None:
        """Limit the guard to what the reader knows. A pattern that is added later gets whatever the node has."""
        self._guarded_texts = {text for text, is_complete in self._patterns.items() if is_complete}
        guarded = self._guarded = PatternIndex()
        for text in self._guarded_texts:
            guarded.add(Pattern(text), None)
        self._mirror.limit_guard(lambda key: bool(guarded.of(key)))

    def _rows(self, message: p.Rows, size: int) -> None:
        rows, cost = message.rows, cost_of(len(message.rows), size)
        if message.flags & p.MORE:
            self._part += rows
            self._part_cost += cost
            self._lent += cost
            self._session.send(p.Grant(self._id, cost))
            return
        if self._part:
            rows, cost = (*self._part, *rows), self._part_cost + cost
            self._drop_part()
        if self._has_removed:
            rows = tuple([row for row in rows if self._index.of(key_of_row(row))])
        items = self._wanted(self._mirror.rows(rows))
        if self._catching_up:
            self._miss(items)
            self._give_back(cost)
            return
        self._inbox.put(items, cost)
        if items:
            self._notice()

    def _wanted(self, items: Sequence[FollowItem]) -> list[FollowItem]:
        """Select the changes that the reader asked for."""
        known = None if self._initial else self._complete
        return [i for i in items if isinstance(i, Change) and (known is None or known.of(path_key(i.path)))]

    def _miss(self, items: Sequence[FollowItem]) -> None:
        """Defer these until the stream has caught up, or report a gap if too many accumulate."""
        if not self._missed:
            self._missed_bytes = 0
        self._missed += items
        self._missed_bytes += sum(value_bytes(item.value) for item in items if isinstance(item, Change))
        is_large = self._missed_bytes > _MOST_MISSED_BYTES
        if is_large or len(self._missed) > MOST_MISSED:
            self._catching_up, self._full_snapshot = False, True
            limit = f"{_MOST_MISSED_BYTES >> 20} MiB" if is_large else f"{MOST_MISSED} entries"
            reason = f"more than {limit} changed while the client was disconnected"
            self._put([Gap(reason), *self._missed], 0, 0)
            self._missed = []

    def _drop_part(self) -> None:
        self._part, self._part_cost = [], 0

    def _give_back(self, cost: int) -> None:
        lent = min(self._lent, cost)
        self._lent -= lent
        super()._give_back(cost - lent)

    def _marker(self, message: p.Marker) -> None:
        items, resync = self._mirror.marker(message)
        changes = self._wanted(items)
        if self._catching_up:
            self._miss(changes)
        else:
            self._put(changes, 0, 0)
        if resync:
            self._resync = True
            self._session.send(p.Resync(self._id))
        if not message.complete or self._resync:
            return
        if self._catching_up:
            self._catching_up = False
            missed, self._missed = self._missed, []
            self._put(missed, 0, 0)
        complete: list[tuple[str, ...]] = []
        while self._added and (number := next(iter(self._added))) <= message.complete:
            complete.append(tuple(self._added.pop(number)))
        for text in [text for texts in complete for text in texts if not self._patterns[text]]:
            self._patterns[text] = True
            if not self._initial:
                self._complete.add(Pattern(text), None)
        is_current = not self._mirror.is_behind
        if self._full_snapshot or self._has_caught_up:
            self._full_snapshot = self._has_caught_up = False
            patterns = tuple(text for text, is_complete in self._patterns.items() if is_complete)
            self._put([Uptodate(patterns, is_current)], 0, 0)
        else:
            self._put([Uptodate(texts, is_current) for texts in complete if texts], 0, 0)


def _path_of(item: FollowItem) -> Path | None:
    return item.path if isinstance(item, Change) else None
