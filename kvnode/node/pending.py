"""The driver's link ports and pending requests."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Final, Generic, Protocol, TypeVar

import anyio

from kvnode.core.change import Change
from kvnode.core.effects import Wrote
from kvnode.core.messages import PeerMessage

from .acks import AckLevel
from .errors import NodeError

T = TypeVar("T")
_ALL: Final = slice(None)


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

    __slots__ = (
        "answered",
        "changes",
        "done",
        "due",
        "error",
        "group",
        "id",
        "level",
        "requested",
        "wrote",
    )

    def __init__(
        self, changes: Sequence[Change], level: AckLevel, due: int, done: Callable[[PendingWrite], None], id: int = 0
    ) -> None:
        self.id = id
        self.changes = changes
        self.requested = _ALL
        """The changes that the client has asked for, if the node has added others."""
        """True if the first change goes to a path that may show the reading of a device."""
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


class PendingCall(Generic[T]):
    """A function that the driver or the writer runs for a waiting task. `event` is set when it has run."""

    result: T

    def __init__(self, do: Callable[..., T]) -> None:
        self.do: Final = do
        self.event: Final = anyio.Event()
        self._error: Exception | None = None

    def answer(self, error: Exception | None = None) -> None:
        """Complete the call, with its `result` or with `error`."""
        self._error = error
        self.event.set()

    def outcome(self) -> T:
        """Return the result of the completed call, or raise its error."""
        if self._error is not None:
            raise self._error
        return self.result
