"""Watches of the tree that several viewers share: one stream from the node, each row encoded once.

A feed collects changes and passes them to all its viewers in one batch, so the cost per viewer does not depend on how
often the node sends. Each viewer buffers the newest row per path until its previous message has been sent. A slow
viewer skips values instead of falling behind, so its memory use is bounded by the number of rows.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from itertools import islice
from typing import Any, Final, NamedTuple

import anyio
import msgspec

from kvagents.web.problem import Problem
from kvnode.client import MISSING, Change, Client, FollowStream, Gap, Uptodate, WatchStream
from kvnode.client.rows import late_row
from kvnode.core.path import Path, Pattern
from kvnode.data.text.times import rfc3339
from kvnode.data.text.value_text import to_data

MAX_ROWS: Final = 20_000
"""Maximum number of rows in one watch. Beyond it, the watch fails with ``too_many``."""
MAX_UNSENT: Final = 2 * MAX_ROWS
"""Deleted paths would pile up without limit for a client that has stopped reading."""
MAX_VALUE_BYTES: Final = 4_096
"""Larger values are left out of streams: ``"cut": true``."""
EVERY_S: Final = 0.1
"""The pause between batches. A change after a quiet period is sent immediately."""
ROWS_AT_ONCE: Final = 1_000
"""Maximum number of rows per batch and per message, so that pages can draw while the rest arrives."""
SYSTEM: Final = "@"
_NOTHING: Final[Mapping[str, Any]] = {}
_encode: Final = msgspec.json.Encoder().encode


class Scope(NamedTuple):
    """The extent of a watch. A watch of the whole tree includes ``@`` only if `system` is set."""

    path: Path
    pattern: str | None = None
    depth: int | None = None
    system: bool = False
    patterns: tuple[str, ...] = ()
    """If given, watch the paths that match any of these, and ignore the fields above."""
    points: bool = False
    """True to add the quality and the description of each value."""
    devices: bool = False
    """True to watch devices instead of entries: all, or the one at `path`."""
    others: tuple[Path, ...] = ()
    """Values without a description that count as devices too."""


class Watching:
    """A viewer's end of a feed: its unsent rows and marks."""

    def __init__(self, wake: Callable[[], None]) -> None:
        self._wake: Final = wake
        self._rows: dict[str, bytes] = {}
        self._marks: dict[str, Any] = {}

    def update(self, rows: Mapping[str, bytes]) -> None:
        """Receive encoded rows by path. The mapping is shared and must not be kept."""
        if len(self._rows) + len(rows) <= MAX_UNSENT:
            self._rows.update(rows)
        elif "problem" not in self._marks:
            self._marks["problem"] = Problem("overloaded", "the client reads too slowly; watch again").body()
        self._wake()

    def mark(self, name: str, value: Any) -> None:
        """Receive ``uptodate``, ``current``, ``gap`` or ``problem``."""
        self._marks[name] = value
        self._wake()

    def take(self) -> tuple[list[bytes], dict[str, Any]]:
        """Return the next rows. Marks are returned only with the last pending rows."""
        if len(self._rows) > ROWS_AT_ONCE:
            paths = list(islice(self._rows, ROWS_AT_ONCE))
            return [self._rows.pop(path) for path in paths], {}
        rows, self._rows = list(self._rows.values()), {}
        marks, self._marks = self._marks, {}
        return rows, marks

    @property
    def is_empty(self) -> bool:
        """True if there is nothing to send."""
        return not self._rows and not self._marks


@dataclass(eq=False)
class Feed:
    """One watch at the node."""

    scope: Scope
    rows: dict[str, bytes] = field(default_factory=dict)
    listeners: dict[Watching, None] = field(default_factory=dict)
    is_complete: bool = False
    is_current: bool = True
    stop: Callable[[], None] = lambda: None
    _changes: dict[Path, Change] = field(default_factory=dict)
    _changed: anyio.Event = field(default_factory=anyio.Event)

    @property
    def size(self) -> int:
        """The number of entries in the scope."""
        return len(self.rows)

    def take(self, item: Change | Uptodate | Gap) -> None:
        """Process an item from the node. Raises Problem if the watch has too many rows."""
        if isinstance(item, Change):
            scope = self.scope
            if scope.system or scope.path or scope.patterns or item.path[:1] != (SYSTEM,):
                self._collect(item)
            return
        self.flush()
        if isinstance(item, Uptodate):
            self.is_complete = True
            self._set_current(item.is_current)
        for listener in list(self.listeners):
            listener.mark(*(("uptodate", True) if isinstance(item, Uptodate) else ("gap", item.reason)))

    def _set_current(self, is_current: bool) -> None:
        if is_current != self.is_current:
            self.is_current = is_current
            for listener in list(self.listeners):
                listener.mark("current", is_current)

    def _collect(self, change: Change) -> None:
        if not self._changes:
            self._changed.set()
        self._changes[change.path] = change
        if len(self._changes) >= ROWS_AT_ONCE or self.size + len(self._changes) > MAX_ROWS:
            self.flush()
            if self.size > MAX_ROWS:
                raise Problem("too_many", f"{self.scope.path} has more than {MAX_ROWS} entries: watch a part of it")

    def flush(self) -> None:
        """Encode the collected changes and pass them to the listeners."""
        batch = self._next_batch()
        if batch and self.size <= MAX_ROWS:
            for listener in self.listeners:
                listener.update(batch)

    def _next_batch(self) -> dict[str, bytes]:
        """Apply the collected changes to `rows`, and return them encoded."""
        batch: dict[str, bytes] = {}
        for change in self._changes.values():
            path = str(change.path)
            batch[path] = stream_row(path, change)
            if change.value is MISSING:
                self.rows.pop(path, None)
            else:
                self.rows[path] = batch[path]
        self._changes.clear()
        return batch

    async def publish(self) -> None:
        """Flush changes, at most every :data:`EVERY_S`, until cancelled."""
        while True:
            await self._changed.wait()
            self._changed = anyio.Event()
            self.flush()
            await anyio.sleep(EVERY_S)

    async def follow(self, kv: Client) -> None:
        """Take the changes of the scope from the node, until cancelled. Raises KvError or Problem."""
        async with self._open(kv) as items:
            async for item in items:
                if isinstance(item, Change | Uptodate | Gap):
                    self.take(item)

    def _open(self, kv: Client) -> FollowStream | WatchStream:
        scope = self.scope
        if scope.patterns:
            return kv.follow([Pattern(text) for text in scope.patterns], latest=True, events=False)
        pattern = None if scope.pattern is None else Pattern(scope.pattern)
        return kv.watch(scope.path, pattern, scope.depth, latest=True)


def stream_row(path: str, change: Change | None, more: Mapping[str, Any] = _NOTHING) -> bytes:
    """Encode an entry for streams, which carry fewer fields than ``GET entries``. `more` has additional fields."""
    if change is None or change.value is MISSING:
        return _encode({"path": path, "deleted": True, **more})
    value = to_data(change.value)
    row: dict[str, Any] = {
        "path": path,
        "value": value,
        "time": rfc3339(change.time),
        "author": change.author,
        "node": change.node,
        "dots": sorted(map(str, change.dots)),
        **late_row(change),
        **more,
    }
    if change.conflict:
        row["conflict"] = True
    if change.expired:
        row["expired"] = True
    if change.until is not None:
        row["until"] = rfc3339(change.until)
    if type(value) not in (str, list, dict):
        return _encode(row)
    data = _encode(row)
    if len(data) > MAX_VALUE_BYTES and len(_encode(value)) > MAX_VALUE_BYTES:
        del row["value"]
        return _encode(row | {"cut": True})
    return data
