"""The driver's link ports and pending requests."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any, Final, Protocol

import anyio

from kvnode.core.effects import Change, Now, Wrote
from kvnode.core.messages import PeerMessage
from kvnode.core.replica import Replica

from .acks import AckLevel
from .errors import NodeError


class Port(Protocol):
    """The output side of a link. Its methods never block or raise."""

    def send(self, seq: int, message: PeerMessage) -> None:
        """Buffer a message, preserving order."""

    def flush(self) -> None:
        """Release the buffered messages at the end of a turn."""

    def close(self, why: str, fatal: bool) -> None:
        """Close a link that the replica has dropped. `fatal` means that redialling will not help."""


class PendingWrite:
    """A write that must reach its ack level by `due` (milliseconds of `Now.mono`).

    `wrote` is set when the write is applied. When it is answered, `error` holds the failure, if any, and `done` is
    called once; it must not raise or block. `id` is for the caller's use.
    """

    __slots__ = ("answered", "changes", "done", "due", "error", "group", "id", "level", "wrote")

    def __init__(
        self, changes: Sequence[Change], level: AckLevel, due: int, done: Callable[[PendingWrite], None], id: int = 0
    ) -> None:
        self.id = id
        self.changes = changes
        self.level = level
        self.due = due
        self.done = done
        self.wrote: list[Wrote] = []
        self.error: NodeError | None = None
        self.answered = False
        """True once the write has been answered or abandoned."""
        self.group: Group = _NONE
        """The group of waiting writes that it belongs to."""

    def answer(self, error: NodeError | None = None) -> None:
        """Complete the write, successfully or with `error`. An abandoned write is not answered."""
        if not self.answered:
            self.answered = True
            self.error = error
            self.done(self)


Group = dict[PendingWrite, None]
_NONE: Final[Group] = {}


class PendingCall:
    """A function to run on the replica, and its result."""

    __slots__ = ("do", "error", "event", "result")

    def __init__(self, do: Callable[[Replica, Now], Any]) -> None:
        self.do = do
        self.event = anyio.Event()
        self.result: Any = None
        self.error: NodeError | None = None

    def answer(self, error: NodeError | None = None) -> None:
        """Complete the call, successfully or with `error`."""
        self.error = error
        self.event.set()
