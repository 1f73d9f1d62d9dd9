"""Decodes a byte stream into packets."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from . import properties as p
from .errors import Malformed, UnsupportedVersion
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
    Subscription,
    Unsuback,
    Unsubscribe,
    Will,
)
from .primitives import MAX_VARINT, Cursor, topic_of
from .properties import NONE, Properties, Property, read_properties
from .reasons import Reason, reason_of_311

MAX_PACKET: Final = MAX_VARINT + 5
"""The largest packet that the protocol allows."""
_BRIDGE: Final = 0x80


class Decoder:
    """An incremental packet decoder. `level` is the protocol level: 0 until a CONNECT sets it.

    Decoding stops at the first error. The packets before it are returned, and `error` is set.
    """

    def __init__(self, level: int = 0, max_packet: int = MAX_PACKET) -> None:
        self.level = level
        self.max_packet = max_packet
        self.error: Malformed | None = None
        self._parts: list[bytes] = []
        """Chunks of an incomplete packet. They are joined only once it is complete."""
        self._have = 0
        self._need = 2

    def feed(self, data: bytes) -> list[Packet]:
        """Consume `data` and return the packets that it completes."""
        if self.error is not None:
            return []
        if self._parts:
            self._parts.append(data)
            self._have += len(data)
            if self._have < self._need:
                return []
            data = b"".join(self._parts)
            self._parts = []
        packets: list[Packet] = []
        try:
            at = self._read(data, packets)
        except Malformed as error:
            self.error = error
            return packets
        if at < len(data):
            self._parts = [data[at:] if at else data]
            self._have = len(data) - at
        return packets

    def _read(self, data: bytes, packets: list[Packet]) -> int:
        """Decode all complete packets and return the offset of the remainder."""
        at, end = 0, len(data)
        self._need = 2
        if not self.level and data[:1] != b"\x10":
            raise Malformed("the first packet is not a CONNECT", Reason.PROTOCOL_ERROR)
        while end - at >= 2:
            size, body = data[at + 1], at + 2
            if size > 127:
                size, body = _length(data, at + 1, end)
                if not body:
                    self._need = end - at + 1
                    break
            stop = body + size
            if stop - at > self.max_packet:
                why = f"a packet of {stop - at} bytes exceeds the limit of {self.max_packet}"
                raise Malformed(why, Reason.PACKET_TOO_LARGE)
            if stop > end:
                self._need = stop - at
                break
            first = data[at]
            if first >> 4 == 3:
                packets.append(self._publish(first, data, body, stop))
            elif first == 0x40 and size == 2 and (packet_id := data[body] << 8 | data[body + 1]):
                packets.append(Puback(packet_id))  # fast path: one arrives for every QoS 1 message
            else:
                packets.append(self._other(first, Cursor(data, body, stop)))
            at = stop
        return at

    def _publish(self, first: int, data: bytes, at: int, end: int) -> Publish:
        """Decode a PUBLISH. This is the hot path."""
        qos = first >> 1 & 3
        after = at + 2 + (data[at] << 8 | data[at + 1]) if end - at >= 2 else end + 1
        payload_at = after + 2 if qos else after
        if payload_at > end:
            raise Malformed("a PUBLISH ends within a field")
        topic = topic_of(data[at + 2 : after])
        packet_id = 0
        if qos:
            packet_id = data[after] << 8 | data[after + 1]
            if qos == 3 or not packet_id:
                raise Malformed("QoS 3" if qos == 3 else "a PUBLISH has the packet id 0")
        elif first & 8:
            raise Malformed("a PUBLISH with QoS 0 is marked as a duplicate")
        found = NONE
        if self.level == 5:
            if data[payload_at : payload_at + 1] == b"\0":
                payload_at += 1
            else:
                body = Cursor(data, payload_at, end)
                found = read_properties(body, p.PUBLISH)
                payload_at = body.at
        if not topic and Property.TOPIC_ALIAS not in found:
            raise Malformed("a PUBLISH has an empty topic", Reason.TOPIC_NAME_INVALID)
        return Publish(topic, data[payload_at:end], qos, bool(first & 1), bool(first & 8), packet_id, found)

    def _other(self, first: int, body: Cursor) -> Packet:
        kind, flags = first >> 4, first & 15
        if self.level == 3 and kind in (6, 8, 10):
            flags &= ~8  # MQTT 3.1 marks these as duplicates when it repeats them
        if flags != (2 if kind in (6, 8, 10) else 0):
            raise Malformed(f"packet type {kind} has the flags {flags:#x}")
        read = _READERS.get(kind)
        if read is None or (kind == 15 and self.level != 5):
            raise Malformed(f"unknown packet type {kind}")
        packet = read(body, self.level == 5)
        if type(packet) is Connect:
            self.level = packet.level
        body.done()
        return packet


def _length(data: bytes, at: int, end: int) -> tuple[int, int]:
    """Return the remaining length at `at` and the offset of the body, or (0, 0) if the length is incomplete."""
    size = 0
    for count in range(4):
        if at + count >= end:
            return 0, 0
        byte = data[at + count]
        size |= (byte & 127) << 7 * count
        if byte < 128:
            if not byte:
                raise Malformed("a remaining length is longer than it needs to be")
            return size, at + count + 1
    raise Malformed("a remaining length has more than four bytes")


# -- connecting ----------------------------------------------------------------------------------------------------


def _connect(body: Cursor, _: bool) -> Connect:
    name = body.binary()
    level = body.byte()
    bridge, level = bool(level & _BRIDGE), level & ~_BRIDGE
    if (name, level) not in ((b"MQIsdp", 3), (b"MQTT", 4), (b"MQTT", 5)):
        if name not in (b"MQTT", b"MQIsdp"):
            raise Malformed("this is not MQTT")
        raise UnsupportedVersion(f"protocol {name.decode()} {level}: only MQTT 3.1, 3.1.1 and 5 are supported")
    flags = body.byte()
    keep_alive = body.number(2)
    if flags & 1:
        raise Malformed("a CONNECT has a reserved flag")
    found = read_properties(body, p.CONNECT) if level == 5 else NONE
    client_id = body.text()
    will = _will(body, flags, level)
    username = body.text() if flags & 128 else None
    if flags & 64 and level < 5 and username is None:
        raise Malformed("a CONNECT has a password without a user name")
    password = body.binary() if flags & 64 else None
    return Connect(level, client_id, bool(flags & 2), keep_alive, username, password, will, found, bridge)


def _will(body: Cursor, flags: int, level: int) -> Will | None:
    qos, retain = flags >> 3 & 3, bool(flags & 32)
    if not flags & 4:
        if qos or retain:
            raise Malformed("a CONNECT has will flags but no will")
        return None
    if qos == 3:
        raise Malformed("QoS 3")
    found = read_properties(body, p.WILL) if level == 5 else NONE
    topic = topic_of(body.binary())
    if not topic:
        raise Malformed("the topic of a will is empty", Reason.TOPIC_NAME_INVALID)
    return Will(topic, body.binary(), qos, retain, found)


def _connack(body: Cursor, v5: bool) -> Connack:
    flags, code = body.byte(), body.byte()
    if flags > 1:
        raise Malformed("a CONNACK has reserved flags")
    if not v5:
        return Connack(bool(flags), reason_of_311(code))
    return Connack(bool(flags), code, read_properties(body, p.CONNACK) if body.more else NONE)


def _disconnect(body: Cursor, v5: bool) -> Disconnect:
    return Disconnect(*_reason(body, p.DISCONNECT)) if v5 else Disconnect()


def _auth(body: Cursor, _: bool) -> Auth:
    return Auth(*_reason(body, p.AUTH))


def _reason(body: Cursor, allowed: frozenset[Property]) -> tuple[int, Properties]:
    """Read a reason code and properties. Either may be omitted at the end of a packet."""
    reason = body.byte() if body.more else 0
    return reason, read_properties(body, allowed) if body.more else NONE


# -- other packets -------------------------------------------------------------------------------------------------


def _packet_id(body: Cursor) -> int:
    packet_id = body.number(2)
    if not packet_id:
        raise Malformed("the packet id is 0", Reason.PROTOCOL_ERROR)
    return packet_id


def _answer(kind: type[Puback | Pubrec | Pubrel | Pubcomp]) -> Callable[[Cursor, bool], Packet]:
    def read(body: Cursor, v5: bool) -> Packet:
        packet_id = _packet_id(body)
        return kind(packet_id, *_reason(body, p.ANSWER)) if v5 and body.more else kind(packet_id)

    return read


def _subscribe(body: Cursor, v5: bool) -> Subscribe:
    packet_id = _packet_id(body)
    found = read_properties(body, p.SUBSCRIBE) if v5 else NONE
    if len(found.get(Property.SUBSCRIPTION_ID, ())) > 1:
        raise Malformed("a SUBSCRIBE has several subscription identifiers", Reason.PROTOCOL_ERROR)
    wanted: list[Subscription] = []
    while body.more:
        text, options = body.text(), body.byte()
        if options & (0xC0 if v5 else 0xFC) or options & 3 == 3 or options & 0x30 == 0x30:
            raise Malformed(f"the subscription to {text[:80]!r} has the options {options:#04x}", Reason.PROTOCOL_ERROR)
        wanted.append(Subscription(text, options & 3, bool(options & 4), bool(options & 8), options >> 4))
    if not wanted:
        raise Malformed("a SUBSCRIBE without a topic filter", Reason.PROTOCOL_ERROR)
    return Subscribe(packet_id, tuple(wanted), found)


def _unsubscribe(body: Cursor, v5: bool) -> Unsubscribe:
    packet_id = _packet_id(body)
    found = read_properties(body, p.UNSUBSCRIBE) if v5 else NONE
    filters: list[str] = []
    while body.more:
        filters.append(body.text())
    if not filters:
        raise Malformed("an UNSUBSCRIBE without a topic filter", Reason.PROTOCOL_ERROR)
    return Unsubscribe(packet_id, tuple(filters), found)


def _codes(kind: type[Suback | Unsuback]) -> Callable[[Cursor, bool], Packet]:
    def read(body: Cursor, v5: bool) -> Packet:
        packet_id = _packet_id(body)
        found = read_properties(body, p.ANSWER) if v5 else NONE
        return kind(packet_id, tuple(body.rest()), found)

    return read


_READERS: Final[dict[int, Callable[[Cursor, bool], Packet]]] = {
    1: _connect,
    2: _connack,
    4: _answer(Puback),
    5: _answer(Pubrec),
    6: _answer(Pubrel),
    7: _answer(Pubcomp),
    8: _subscribe,
    9: _codes(Suback),
    10: _unsubscribe,
    11: _codes(Unsuback),
    12: lambda body, v5: Pingreq(),
    13: lambda body, v5: Pingresp(),
    14: _disconnect,
    15: _auth,
}
