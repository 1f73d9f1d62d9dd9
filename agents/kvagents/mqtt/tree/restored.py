"""The stored form of a message that waits for the node (R12)."""

from __future__ import annotations

from typing import Any, NamedTuple

import msgspec

from kvagents.mqtt.session import Message

from .held import IncomingMessage


class StoredMessage(msgspec.Struct, frozen=True, omit_defaults=True):
    """A message that a broker leaves to its next run, either as an event with a `value`, or as a write."""

    topic: str
    payload: bytes
    author: str
    qos: int = 0
    retain: bool = False
    properties: bytes = b""
    expiry_s: float | None = None
    is_write: bool = False
    value: Any = None
    may_have_arrived: bool = False
    replaces: str = ""
    """For a write, the ID of the entry that the broker knew at its topic."""

    def item(self, received_at: float, number: int) -> IncomingMessage:
        """Return the message, as this run would have received it."""
        expires = None if self.expiry_s is None else received_at + self.expiry_s
        message = Message(self.topic, self.payload, self.qos, self.retain, self.properties, expires)
        return IncomingMessage(message, "", None, None, received_at, number, author=self.author, replaces=self.replaces)


class Unsent(NamedTuple):
    """A message that would be lost if the broker ended now."""

    item: IncomingMessage
    author: str
    is_write: bool = False
    value: Any = None
    may_have_arrived: bool = False
    replaces: str = ""

    def stored(self) -> StoredMessage:
        """Return its stored form."""
        message = self.item.message
        return StoredMessage(
            topic=message.topic,
            payload=message.payload,
            author=self.author,
            qos=message.qos,
            retain=message.retain,
            properties=message.properties,
            expiry_s=None if message.expires is None else message.expires - self.item.received_at,
            is_write=self.is_write,
            value=self.value,
            may_have_arrived=self.may_have_arrived,
            replaces=self.replaces,
        )
