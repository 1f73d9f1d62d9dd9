"""Packet types. MQTT 3.1.1 uses the MQTT 5 types without properties and reason codes."""

from __future__ import annotations

import msgspec

from .properties import NONE, Properties


class Will(msgspec.Struct, frozen=True):
    """The message that the broker publishes when the client disconnects unexpectedly."""

    topic: str
    payload: bytes
    qos: int = 0
    retain: bool = False
    properties: Properties = NONE


class Connect(msgspec.Struct, frozen=True):
    """The first packet of a client. `level` is 3 for MQTT 3.1, 4 for MQTT 3.1.1 and 5 for MQTT 5."""

    level: int
    client_id: str
    clean_start: bool = True
    keep_alive: int = 0
    username: str | None = None
    password: bytes | None = None
    will: Will | None = None
    properties: Properties = NONE
    bridge: bool = False
    """True if the client is another broker. Mosquitto's bridges signal this in the top bit of the level."""


class Connack(msgspec.Struct, frozen=True):
    """The broker's reply to CONNECT."""

    session_present: bool = False
    reason: int = 0
    properties: Properties = NONE


class Publish(msgspec.Struct, frozen=True, gc=False):
    """A message. In MQTT 5, the topic is empty if an alias replaces it."""

    topic: str
    payload: bytes
    qos: int = 0
    retain: bool = False
    dup: bool = False
    packet_id: int = 0
    properties: Properties = NONE


class _Answer(msgspec.Struct, frozen=True):
    """The fields common to all publish acknowledgements."""

    packet_id: int
    reason: int = 0
    properties: Properties = NONE


class Puback(_Answer, frozen=True):
    """The acknowledgement of a QoS 1 message."""


class Pubrec(_Answer, frozen=True):
    """The first acknowledgement of a QoS 2 message."""


class Pubrel(_Answer, frozen=True):
    """The release of a QoS 2 packet id."""


class Pubcomp(_Answer, frozen=True):
    """The confirmation that a QoS 2 packet id was released."""


class Subscription(msgspec.Struct, frozen=True):
    """A topic filter and its subscription options."""

    filter: str
    qos: int = 0
    no_local: bool = False
    retain_as_published: bool = False
    retain_handling: int = 0
    """Retained messages are sent: 0 always, 1 if the subscription is new, 2 never."""


class Subscribe(msgspec.Struct, frozen=True):
    """A request to add subscriptions."""

    packet_id: int
    subscriptions: tuple[Subscription, ...]
    properties: Properties = NONE


class Suback(msgspec.Struct, frozen=True):
    """The granted QoS, or a refusal, for each filter."""

    packet_id: int
    reasons: tuple[int, ...]
    properties: Properties = NONE


class Unsubscribe(msgspec.Struct, frozen=True):
    """A request to remove subscriptions."""

    packet_id: int
    filters: tuple[str, ...]
    properties: Properties = NONE


class Unsuback(msgspec.Struct, frozen=True):
    """A reason for each filter; none in MQTT 3.1.1."""

    packet_id: int
    reasons: tuple[int, ...] = ()
    properties: Properties = NONE


class Pingreq(msgspec.Struct, frozen=True):
    """A keep-alive request."""


class Pingresp(msgspec.Struct, frozen=True):
    """The reply to PINGREQ."""


class Disconnect(msgspec.Struct, frozen=True):
    """The last packet. A broker sends it in MQTT 5 only."""

    reason: int = 0
    properties: Properties = NONE


class Auth(msgspec.Struct, frozen=True):
    """Extended authentication (MQTT 5)."""

    reason: int = 0
    properties: Properties = NONE


Packet = (
    Connect
    | Connack
    | Publish
    | Puback
    | Pubrec
    | Pubrel
    | Pubcomp
    | Subscribe
    | Suback
    | Unsubscribe
    | Unsuback
    | Pingreq
    | Pingresp
    | Disconnect
    | Auth
)
