"""Encodes message metadata, beyond topic and payload, in entries and events.

======================== ==========================================================================================
``@.mqtt.retained.TOPIC`` QoS and properties of a retained message, where it has any
``@.mqtt.wills.CLIENT``   ``host``, ``connection``, and ``will``: topic, payload, retain, delay, expiry, QoS, properties
event below ``mqtt``      the payload; a map with ``payload`` and properties where there are any
======================== ==========================================================================================
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final, NamedTuple

from kvagents.mqtt.codec import Properties, Property, Will
from kvagents.mqtt.codec.primitives import Cursor
from kvagents.mqtt.codec.properties import PUBLISH, property_bytes, read_properties, with_length
from kvagents.mqtt.session import Message
from kvagents.mqtt.session.message import LONGEST_EXPIRY_S
from kvnode.client import Change

from .authors import RETAIN, qos_of
from .payloads import exact_value, payload_of

_NAMES: Final = {
    "payload_format": Property.PAYLOAD_FORMAT,
    "content_type": Property.CONTENT_TYPE,
    "response_topic": Property.RESPONSE_TOPIC,
    "correlation_data": Property.CORRELATION_DATA,
    "user_properties": Property.USER_PROPERTY,
}
_QOS: Final = (1, 2)


def parsed(properties: bytes) -> Properties:
    """Decode properties. Raises Malformed."""
    data = with_length(properties)
    return read_properties(Cursor(data, 0, len(data)), PUBLISH)


def named(properties: bytes) -> dict[str, Any]:
    """Decode properties into a map with readable keys."""
    return named_properties(parsed(properties)) if properties else {}


def named_properties(properties: Properties) -> dict[str, Any]:
    """Return the properties that are stored with a message, under readable keys."""
    return {name: properties[key] for name, key in _NAMES.items() if key in properties}


def properties_of(record: Mapping[Any, Any]) -> bytes:
    """Encode the properties in a record, skipping invalid ones."""
    out = b""
    for name, key in _NAMES.items():
        value = record.get(name)
        if value is None:
            continue
        try:
            if key is Property.USER_PROPERTY:
                value = [(str(pair[0]), str(pair[1])) for pair in value]
            data = property_bytes({key: value})
            named(data)  # raises if clients could not decode it
        except (ValueError, TypeError, AttributeError, LookupError):
            continue
        out += data
    return out


def meta_of(message: Message) -> dict[str, Any] | None:
    """Return the QoS and properties of a retained message, or None if all are defaults."""
    meta = {"qos": message.qos, **named(message.properties)} if message.qos else named(message.properties)
    return meta or None


def read_meta(meta: Any) -> tuple[int, bytes]:
    """Return the QoS and encoded properties in a record from :func:`meta_of`."""
    if not isinstance(meta, Mapping):
        return 0, b""
    return _qos(meta), properties_of(meta) if len(meta) > 1 or "qos" not in meta else b""


def _qos(record: Mapping[Any, Any]) -> int:
    qos = record.get("qos")
    return qos if qos in _QOS and isinstance(qos, int) else 0


def event_value(message: Message) -> Any:
    """Convert a live message to an event value."""
    payload = exact_value(message.payload)
    return {"payload": payload, **named(message.properties)} if message.properties else payload


def event_message(topic: str, value: Any, author: str = "") -> Message:
    """Convert an event to a message. Its author has the QoS."""
    properties = b""
    if isinstance(value, dict) and "payload" in value and value.keys() <= {"payload", *_NAMES}:
        properties = properties_of(value)
        value = value["payload"]
    return Message(topic, payload_of(value), qos_of(author, 1), RETAIN in author, properties)


class Entry(NamedTuple):
    """A parsed entry below ``@.mqtt.wills``: a client's host, connection and will."""

    host: str
    connection: str
    will: Message | None
    change: Change

    @property
    def since(self) -> int:
        """The stamp of the connection's first entry. One that is written again must not look like a new connection."""
        since = self.change.value.get("since")
        return since if isinstance(since, int) else self.change.stamp


def will_value(will: Will) -> dict[str, Any]:
    """Convert a will to the form stored in an entry."""
    passed_on = {key: value for key, value in will.properties.items() if key in _NAMES.values()}
    message = Message(will.topic, will.payload, will.qos, will.retain, property_bytes(passed_on))
    value = {"topic": will.topic, "payload": exact_value(will.payload), "retain": will.retain}
    value |= meta_of(message) or {}
    if delay_s := will.properties.get(Property.WILL_DELAY):
        value["delay"] = delay_s
    if Property.MESSAGE_EXPIRY in will.properties:
        value["expiry"] = will.properties[Property.MESSAGE_EXPIRY]
    return value


def entry_of(change: Change) -> Entry | None:
    """Parse an entry. Return None if it is deleted or invalid."""
    value = change.value
    if not isinstance(value, Mapping) or not isinstance(value.get("host"), str):
        return None
    return Entry(value["host"], str(value.get("connection", "")), will_message(value.get("will")), change)


def will_message(will: Any, client: str = "") -> Message | None:
    """Convert the result of :func:`will_value` to a message. Return None for anything else."""
    if not isinstance(will, Mapping) or not isinstance(will.get("topic"), str):
        return None
    payload, retain = payload_of(will.get("payload", "")), bool(will.get("retain"))
    message = Message(will["topic"], payload, _qos(will), retain, properties_of(will), source=client)
    expiry_s = will.get("expiry")
    if isinstance(expiry_s, int) and 0 <= expiry_s <= LONGEST_EXPIRY_S:
        message.expiry_s = expiry_s
    return message
