"""The interface to the broker's backend, which takes published messages and stores retained ones."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Protocol

from .connection import Connection
from .message import Message

Answer = Callable[[int], None]
"""Called once for each message, with a reason code, even if it is dropped. The client's later ones wait for that."""


class Access(Protocol):
    """The access control interface."""

    def may(self, user: str, topic: str, *, write: bool) -> bool:
        """Return True if a user may publish to a topic, or receive from it."""

    def may_leave(self, user: str, topic: str, payload: bytes) -> bool:
        """Return True if a user may leave this will."""


class TopicRules(Protocol):
    """Access control that may also depend on the client id, as in mosquitto's ``acl_file``."""

    def may(self, user: str, client: str, topic: str, *, write: bool) -> bool:
        """Return True if a client may publish to a topic, or receive from it."""

    def withholds(self, user: str, topic: str) -> bool:
        """Return True for a topic or filter below ``kv/``, if the login has no grant for those."""


class Upstream(Protocol):
    """The tree, or a stand-in for it. No method blocks."""

    @property
    def is_full(self) -> bool:
        """True if publishers must wait."""

    @property
    def is_loading(self) -> bool:
        """True while the retained messages are incomplete, so that replays must wait."""

    def review_wills(self, is_allowed: Callable[[Connection], bool]) -> None:
        """Apply a change of users or rights to the wills that have not been published yet."""

    def connected(self, connection: Connection) -> None:
        """Handle a newly accepted client. Its will is in `connection.connect`."""

    def ended(self, connection: Connection, will: bool) -> None:
        """Handle the end of a connection. `will` is True if the client did not disconnect cleanly."""

    def publish(self, message: Message, connection: Connection, answer: Answer | None) -> None:
        """Accept a client's message. If it is to reach subscribers, it returns via :meth:`Broker.deliver`."""

    def retained(self, levels: tuple[str, ...]) -> Iterator[Message | None]:
        """Lazily yield the retained messages that match a filter, and None after long runs of non-matches."""

    def tick(self, now: float) -> None:
        """Run timers. Called about once a second."""

    def was_stopped(self, now: float) -> bool:
        """Return True if the time since the last tick or call shows that the process was suspended."""
