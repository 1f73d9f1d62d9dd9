"""Encodes packets. Raises ValueError for data that a packet cannot represent."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Final

from .packets import (
    Auth,
    Connack,
    Connect,
    Disconnect,
    Packet,
    Pingreq,
    Pingresp,
    Puback,
    Pubcomp,
    Publish,
    Pubrec,
    Pubrel,
    Suback,
    Subscribe,
    Unsuback,
    Unsubscribe,
)
from .primitives import binary_bytes, text_bytes, varint_bytes
from .properties import Properties, property_bytes, with_length
from .reasons import connect_code_311


def encode(packet: Packet, level: int) -> bytes:
    """Encode a packet for protocol level 3 (MQTT 3.1), 4 (MQTT 3.1.1) or 5."""
    if type(packet) is Publish:
        return _publish(packet, level == 5)
    first, write = _WRITERS[type(packet)]
    body = write(packet, level == 5)
    return bytes((first,)) + varint_bytes(len(body)) + body


def publish_parts(
    topic: bytes, payload: bytes, qos: int, retain: bool, properties: bytes | None
) -> tuple[bytes, bytes]:
    """Encode the parts of a PUBLISH before and after the packet id, for sending one message to many clients.

    `topic` includes its length prefix. `properties` does not, and is None for MQTT 3.1.1.
    """
    tail = payload if properties is None else with_length(properties) + payload
    size = len(topic) + len(tail) + (2 if qos else 0)
    return bytes((0x30 | qos << 1 | retain,)) + varint_bytes(size) + topic, tail


def _publish(packet: Publish, v5: bool) -> bytes:
    properties = property_bytes(packet.properties) if v5 else None
    head, tail = publish_parts(text_bytes(packet.topic), packet.payload, packet.qos, packet.retain, properties)
    if packet.dup:
        head = bytes((head[0] | 8,)) + head[1:]
    return head + packet.packet_id.to_bytes(2, "big") + tail if packet.qos else head + tail


def _properties(properties: Properties, v5: bool) -> bytes:
    return with_length(property_bytes(properties)) if v5 else b""


def _connect(packet: Connect, v5: bool) -> bytes:
    will = packet.will
    flags = packet.clean_start << 1 | (packet.password is not None) << 6 | (packet.username is not None) << 7
    fields = [text_bytes(packet.client_id)]
    if will is not None:
        flags |= 4 | will.qos << 3 | will.retain << 5
        fields += [_properties(will.properties, v5), text_bytes(will.topic), binary_bytes(will.payload)]
    if packet.username is not None:
        fields.append(text_bytes(packet.username))
    if packet.password is not None:
        fields.append(binary_bytes(packet.password))
    name = b"\0\6MQIsdp" if packet.level == 3 else b"\0\4MQTT"
    head = name + bytes((packet.level | packet.bridge << 7, flags)) + packet.keep_alive.to_bytes(2, "big")
    return head + _properties(packet.properties, v5) + b"".join(fields)


def _connack(packet: Connack, v5: bool) -> bytes:
    code = packet.reason if v5 else connect_code_311(packet.reason)
    return bytes((packet.session_present, code)) + _properties(packet.properties, v5)


def _answer(packet: Puback | Pubrec | Pubrel | Pubcomp, v5: bool) -> bytes:
    return packet.packet_id.to_bytes(2, "big") + _reason(packet, v5)


def _reason(packet: Any, v5: bool) -> bytes:
    """Encode a reason code and properties, omitting defaults."""
    if not v5 or not (packet.reason or packet.properties):
        return b""
    return bytes((packet.reason,)) + (_properties(packet.properties, v5) if packet.properties else b"")


def _subscribe(packet: Subscribe, v5: bool) -> bytes:
    out = [packet.packet_id.to_bytes(2, "big"), _properties(packet.properties, v5)]
    for wanted in packet.subscriptions:
        options = wanted.qos
        if v5:
            options |= wanted.no_local << 2 | wanted.retain_as_published << 3 | wanted.retain_handling << 4
        out += [text_bytes(wanted.filter), bytes((options,))]
    return b"".join(out)


def _unsubscribe(packet: Unsubscribe, v5: bool) -> bytes:
    head = packet.packet_id.to_bytes(2, "big") + _properties(packet.properties, v5)
    return head + b"".join(map(text_bytes, packet.filters))


def _suback(packet: Suback, v5: bool) -> bytes:
    reasons = packet.reasons if v5 else [min(reason, 0x80) for reason in packet.reasons]
    return packet.packet_id.to_bytes(2, "big") + _properties(packet.properties, v5) + bytes(reasons)


def _unsuback(packet: Unsuback, v5: bool) -> bytes:
    return packet.packet_id.to_bytes(2, "big") + (
        _properties(packet.properties, v5) + bytes(packet.reasons) if v5 else b""
    )


def _nothing(packet: Packet, v5: bool) -> bytes:
    return b""


_WRITERS: Final[dict[type, tuple[int, Callable[[Any, bool], bytes]]]] = {
    Connect: (0x10, _connect),
    Connack: (0x20, _connack),
    Puback: (0x40, _answer),
    Pubrec: (0x50, _answer),
    Pubrel: (0x62, _answer),
    Pubcomp: (0x70, _answer),
    Subscribe: (0x82, _subscribe),
    Suback: (0x90, _suback),
    Unsubscribe: (0xA2, _unsubscribe),
    Unsuback: (0xB0, _unsuback),
    Pingreq: (0xC0, _nothing),
    Pingresp: (0xD0, _nothing),
    Disconnect: (0xE0, _reason),
    Auth: (0xF0, _reason),
}
