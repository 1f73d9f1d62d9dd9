"""A watch that resumes after its program has ended, on any node.

The node first catches up with what the last run has seen, and then sends a snapshot. Entries whose version is in the
state file are dropped from it, and paths that only the file has are reported as deleted. A node that
is behind fails the watch instead (see :mod:`.guarded_watch`).

A change counts as handled when the reader asks for the next item. Until then the file marks its path as unhandled.
So after a crash the path is reported again, even if it was new and has been deleted since.
"""

from __future__ import annotations

import os
from itertools import chain
from typing import Final, Self

from kvnode.codec.client_messages import Ranges
from kvnode.core.path import Path

from .advice import AsyncOnly, opened_before
from .guard import Dots
from .guarded_watch import GuardedWatch
from .items import Change, Uptodate, gone
from .resume import Item
from .streams import Scope, WatchStream

_UNHANDLED: Final = "unhandled"


class SavedWatch(AsyncOnly):
    """The stream of :meth:`Client.resume_watch`."""

    def __init__(self, stream: WatchStream, scope: Scope, file: str | os.PathLike[str]) -> None:
        self._stream: Final = stream
        self._scope: Final = scope
        self._name: Final = file
        self._context: Ranges = {}
        self._unvisited: dict[bytes, str] = {}
        """The saved versions of the paths that the snapshot has not had yet."""
        self._held_marker: Uptodate | None = None
        """The end of the snapshot, while the deletes before it are delivered."""
        self._delivered: Change | None = None

    async def __aenter__(self) -> Self:
        from .watch_file import WatchFile  # most clients do without SQLite

        if self._stream.was_opened:
            raise opened_before()
        self._file = WatchFile(self._name, _text_of(self._scope))
        try:
            self._unvisited = self._file.versions()
            self._context = self._file.context()
            seen = {key: _dots_in(version) for key, version in self._unvisited.items()}
            self._stream.state.start_after(self._context, chain.from_iterable(seen.values()))
            self._stream.needs_strict_context = True
            if isinstance(self._stream, GuardedWatch):
                self._stream.seen_earlier = seen
                self._stream.stamps_earlier = self._file.stamps()
            await self._stream.__aenter__()
        except BaseException:
            self._file.close()
            raise
        return self

    async def __aexit__(self, error_type: object, *_: object) -> None:
        self._stream.close()
        try:
            if error_type is None:
                self._acknowledge()
        finally:
            self._file.close()

    @property
    def is_resumed(self) -> bool:
        """True if an earlier run has left the state file."""
        return not self._file.is_new

    def redeliver(self) -> None:
        """Leave the last change unhandled, so that the next run reports its path again."""
        self._delivered = None

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> Item:
        self._acknowledge()
        item = await self._next_news()
        context = self._stream.state.context()
        if context != self._context:
            self._file.save_context(context)
            self._context = context
        if isinstance(item, Change):
            self._file.save_version(item.path.key, " ".join([_UNHANDLED, *map(str, item.dots)]), item.stamp)
            self._delivered = item
        return item

    async def _next_news(self) -> Item:
        while self._held_marker is None:
            item = await anext(self._stream)
            if isinstance(item, Uptodate):
                self._held_marker = item
            elif not isinstance(item, Change) or self._unvisited.pop(item.path.key, _UNHANDLED) != _version_of(item):
                return item
        if self._unvisited:
            key, _ = self._unvisited.popitem()
            return gone(Path.from_key(key))
        marker = self._held_marker
        self._held_marker = None
        return marker

    def _acknowledge(self) -> None:
        if self._delivered is not None:
            self._file.save_version(self._delivered.path.key, _version_of(self._delivered), self._delivered.stamp)
            self._delivered = None


def _version_of(change: Change) -> str | None:
    """Identify a reading in the same way on every node. Return None for a delete."""
    if change.deleted:
        return None
    words = [str(change.dot), *sorted(map(str, change.dots - {change.dot}))]
    if change.conflict:
        words.append("conflict")
    if change.expired:
        words.append("expired")
    if change.own is not None:
        words.append("merged")
    return " ".join(words)


def _dots_in(version: str) -> Dots:
    dots = [word.rpartition(":") for word in version.split() if ":" in word]
    return tuple((incarnation, int(tick)) for incarnation, _, tick in dots)


def _text_of(scope: Scope) -> str:
    text = str(scope.path)
    if scope.pattern is not None:
        text += f", pattern {scope.pattern}"
    if scope.depth is not None:
        text += f", depth {scope.depth}"
    return text
