"""A message on its way to subscribers."""

from __future__ import annotations

from dataclasses import dataclass, field, replace
from typing import Final

from kvagents.mqtt.codec import publish_parts
from kvagents.mqtt.codec.primitives import text_bytes
from kvagents.mqtt.codec.properties import Property

_EXPIRY: Final = bytes((Property.MESSAGE_EXPIRY,))
LONGEST_EXPIRY_S: Final = 0xFFFFFFFF
LEEWAY_S: Final = 1.0
"""MQTT counts whole seconds. So a message that does not have to wait is delivered, even with an interval of 0."""


@dataclass(slots=True, eq=False)
class Message:
    """A message in the broker, shared by all its recipients.

    `properties` holds the encoded properties that are forwarded unchanged. `expires` is on the broker's running
    clock. `source` is the publisher's client id and `retain` its retain flag, which subscribers see only if they
    set Retain As Published. A will has `expiry_s` instead of `expires` until it is published.
    """

    topic: str
    payload: bytes
    qos: int = 0
    retain: bool = False
    properties: bytes = b""
    expires: float | None = None
    source: str = ""
    expiry_s: int | None = None
    _frames: dict[tuple[bytes | None, int, bool], tuple[bytes, bytes]] | None = field(default=None, init=False)

    def __repr__(self) -> str:
        return f"Message({self.topic!r}, {self.payload[:40]!r}, qos={self.qos}, retain={self.retain})"

    def frame(self, ids: bytes | None, qos: int, retain: bool, now: float) -> tuple[bytes, bytes]:
        """Return the encoded PUBLISH, split around the packet id. With QoS 0 the second part is empty.

        The result is cached for subscribers with the same options. `ids` holds the encoded subscription identifiers, or
        None for MQTT 3.1.1.
        """
        key = (ids, qos, retain)
        frames = self._frames
        if frames is None:
            frames = self._frames = {}
        found = frames.get(key)
        if found is None:
            more = None if ids is None else self.properties + ids
            if more is not None and self.expires is not None:
                left = min(max(round(self.expires - now), 1), LONGEST_EXPIRY_S)
                more += _EXPIRY + left.to_bytes(4, "big")
            found = publish_parts(text_bytes(self.topic), self.payload, qos, retain, more)
            if not qos:
                found = found[0] + found[1], b""
            if self.expires is None:
                frames[key] = found
        return found

    def published(self, now: float) -> Message:
        """Return a will as it is published now, which starts its expiry interval."""
        return self if self.expiry_s is None else replace(self, expires=now + self.expiry_s, expiry_s=None)

    def is_overdue(self, now: float) -> bool:
        """Return True if it has expired on its way to the subscribers, so that none may get it."""
        return self.expires is not None and now - self.expires >= LEEWAY_S

    def sent(self) -> None:
        """Drop the cached frames after delivery, because a retained message may live for years."""
        self._frames = None
