"""Requests that take several patterns at once. For the rest, see :mod:`.client_messages`. Pure."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from .client_messages import Message, Ranges

MOST_PATTERNS: Final = 50_000
"""Maximum number of patterns in a stream."""
MOST_TEXT_BYTES: Final = 4 * 1024 * 1024
"""Maximum total size of a stream's patterns, which must fit in one message."""


class Room:
    """A stream's usage of the limits on pattern count and size."""

    def __init__(self) -> None:
        self.count = 0
        self.size = 0

    def take(self, texts: Iterable[str]) -> None:
        """Reserve room for more patterns. Raises ValueError, reserving nothing, if they exceed the limits."""
        sizes = [len(text.encode()) for text in texts]
        count, size = self.count + len(sizes), self.size + sum(sizes)
        if count > MOST_PATTERNS:
            raise ValueError(f"one stream has at most {MOST_PATTERNS} patterns, not {count}")
        if size > MOST_TEXT_BYTES:
            raise ValueError(f"the patterns of one stream have at most {MOST_TEXT_BYTES} bytes, not {size}")
        self.count, self.size = count, size

    def give(self, text: str) -> None:
        """Release the room used by a pattern."""
        self.count -= 1
        self.size -= len(text.encode())


class Follow(Message, frozen=True, array_like=True, tag=107):
    """Read and follow all entries that match any of several patterns, as one stream in the node's order.

    `events` includes matching events, except those sent on this connection. With the id of an open stream, `add` and
    `remove` change its patterns and the rest is ignored. `number` increases with each request on a stream and is echoed
    by a marker. Events that list `tag` as served are left out. If the stream's connection broke `away_ms` ago, it
    gets the late events that the node has taken since. The other fields are those of :class:`.client_messages.Watch`.

    Answer: Begin, Rows, Marker, then Rows, EventRows and Markers.
    """

    id: int
    number: int
    add: tuple[str, ...]
    credits: int
    remove: tuple[str, ...] = ()
    latest: bool = False
    events: bool = True
    keys: bool = False
    context: Ranges | None = None
    mirrored: bool = False
    wait_ms: int = 10_000
    batch_ms: int = 0
    tag: int = 0
    had_peers: bool | None = None
    away_ms: int | None = None
    has_read: bool = False


class Changes(Message, frozen=True, array_like=True, tag=108):
    """Read the recorded writes since a time (milliseconds since 1970 UTC) that match any of several patterns.

    They are returned in time order, starting after the place `after` if given (see
    :func:`kvnode.core.history.place_of`). Answer: Rows of one version each, then Done, which indicates whether there
    are more.
    """

    id: int
    patterns: tuple[str, ...]
    since_ms: int
    credits: int
    after: bytes | None = None


FollowRequest = Follow | Changes
