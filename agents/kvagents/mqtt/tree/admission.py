"""Checks the rights of a message's sender, and answers and reports the messages that are refused."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Final, Protocol

from kvagents.framework.toolbox.topics import EXACT
from kvagents.mqtt.codec import Reason
from kvnode.client import Del, Put
from kvnode.core.path import Path

from .held import IncomingMessage
from .paths import TopicError, path_of, topic_of
from .state import BrokerState
from .wills import Problem

MAX_REFUSED: Final = 10_000


class Roles(Protocol):
    """The part of a user's rights that depends on what a write does."""

    def refusal(self, user: str, write: Put | Del) -> str | None:
        """Say why a user may not make a write. The text completes "may not"."""

    def is_restricted(self, user: str) -> bool:
        """Return True for a child or a guest, whose commands are meant to be refused at times."""

    def marked(self, user: str, author: str) -> str:
        """Add the marks that a node gives to this user's own writes."""


class Denied(Exception):
    """The sender of a message may not make one of its writes."""


class Admission:
    """The rights and refusals of one broker's publishers."""

    def __init__(self, state: BrokerState, problem: Problem) -> None:
        self._state: Final = state
        self.problem: Final = problem
        self.roles: Roles | None = None
        self.mended: Callable[[str], None] = lambda client: None
        """Called when a client may publish to the topic that it was last refused."""
        self.refused_topics: Final[dict[str, str]] = {}
        """The topic of each client's last refusal."""

    def check_rights(self, item: IncomingMessage, writes: Sequence[Put | Del]) -> None:
        """Raise Denied unless the sender of a typed message could make each of its writes directly."""
        if item.present is None:  # a will was checked when its client connected
            self._state.view.typed.check_will(path_of(item.message.topic))
            return
        sender = item.user or "this client"
        for write in writes:
            topic = topic_of(Path(write.path))
            if topic is None or not self._state.broker.may(item.user, item.message.source, topic, write=True):
                raise Denied(f"{sender} may not write {write.path}")
            if self.roles is not None and (reason := self.roles.refusal(item.user, write)):
                raise Denied(f"{sender} may not {reason}")

    def author(self, user: str) -> str:
        """Return the author recorded for a user's messages."""
        author = f"{EXACT}/{user}" if user else EXACT
        return author if self.roles is None else self.roles.marked(user, author)

    def refuse_for(self, item: IncomingMessage, error: Denied | ValueError) -> None:
        """Refuse a message, with the reason code that fits the error."""
        if isinstance(error, Denied):
            reason = Reason.NOT_AUTHORIZED
        elif isinstance(error, TopicError):
            reason = Reason.TOPIC_NAME_INVALID
        else:
            reason = Reason.PAYLOAD_FORMAT_INVALID
        self.refuse(item, reason, str(error))

    def refuse(self, item: IncomingMessage, reason: Reason, why: str) -> None:
        """Refuse a message. MQTT 3.1.1 cannot signal this, so it is acknowledged and only reported."""
        client = item.message.source
        topic = item.message.topic
        is_restricted = self.roles is not None and self.roles.is_restricted(item.user)
        if reason != Reason.NOT_AUTHORIZED or not is_restricted:
            self.problem(client, reason.name.lower(), f"refused: a message to {topic[:200]}: {why}")
        if len(self.refused_topics) >= MAX_REFUSED:
            self.refused_topics.clear()
        if reason in (Reason.NOT_AUTHORIZED, Reason.PAYLOAD_FORMAT_INVALID):  # the node's refusals come too late
            self.refused_topics[client] = topic
        if item.answer is not None:
            item.answer(reason)
