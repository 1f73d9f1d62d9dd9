"""The interface that the broker's rules use to reach the local node."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from enum import Enum
from typing import Any, Protocol

from kvnode.client import Del, KvError, Put
from kvnode.core.path import Path


class WriteResult(Enum):
    """The outcome of a write."""

    DONE = "done"
    CHANGED = "changed"
    """A compare-and-set failed. Nothing was written."""
    REFUSED = "refused"
    """The node rejected the write permanently."""
    LOST = "lost"
    """The connection to the node was lost. The write may or may not have been applied."""


Then = Callable[[WriteResult, str], None]
"""Called once with the outcome and, for a refused write, the reason."""


def ignore_result(outcome: WriteResult, why: str) -> None:
    """Ignore the outcome: a failure shows up in the tree's updates and is retried."""


class Posting(Protocol):
    """Sends events that the node answers only if it refuses them."""

    def post(self, path: Path, value: Any, author: str, refused: Callable[[KvError], None]) -> bool:
        """Send an event if that is possible at once."""

    def confirm(self, then: Callable[[], None]) -> None:
        """Call `then` once the node has taken all that was posted, unless the connection ends first."""


class LazyWrites(list[Put | Del]):
    """Writes that are done once the node has them in memory. It puts them on disk later."""


class Node(Protocol):
    """Accepts writes and events, in order and without blocking."""

    def write(self, writes: Sequence[Put | Del], author: str, then: Then) -> None:
        """Apply the writes atomically, and call `then` once they are on disk, unless they are :class:`LazyWrites`."""

    def send(self, path: Path, value: Any, author: str, then: Then | None) -> None:
        """Send an event to the other hosts."""
