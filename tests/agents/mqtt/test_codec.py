"""Packets: what is written is read, however it is cut; what is no packet is refused; paho-mqtt reads the same."""

from __future__ import annotations

from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st
from paho.mqtt.packettypes import PacketTypes
from paho.mqtt.properties import Properties as PahoProperties

from kvagents.mqtt.codec import Connect, Decoder, Publish, Reason, UnsupportedVersion, encode
from kvagents.mqtt.codec import properties as p
from kvagents.mqtt.codec.properties import property_bytes, with_length
from tests.agents.mqtt.packets import packets, properties

levels = st.sampled_from([4, 5])


@pytest.mark.slow
@given(st.data(), levels)
def test_what_is_written_is_read_however_it_is_cut(data: st.DataObject, level: int) -> None:
    sent = data.draw(st.lists(packets(level), max_size=5))
    stream = b"".join(encode(packet, level) for packet in sent)
    cuts = sorted(data.draw(st.lists(st.integers(0, len(stream)), max_size=6)))
    decoder = Decoder(level)
    got: list[Any] = []
    for start, end in zip([0, *cuts], [*cuts, len(stream)], strict=True):
        decoder.level = level  # a CONNECT in the middle may have changed it
        got += decoder.feed(stream[start:end])
    assert decoder.error is None
    assert got == sent


@given(st.data(), levels)
def test_bytes_that_are_no_packets_are_refused_and_never_raise(data: st.DataObject, level: int) -> None:
    stream = bytearray(encode(data.draw(packets(level)), level) * 2)
    for at, byte in data.draw(st.lists(st.tuples(st.integers(0, len(stream) - 1), st.integers(0, 255)), max_size=4)):
        stream[at] = byte
    decoder = Decoder(level)
    for packet in decoder.feed(bytes(stream)):
        encode(packet, decoder.level)
    assert decoder.error is None or decoder.feed(b"\xc0\0") == []


@pytest.mark.parametrize(
    ("stream", "reason"),
    [
        ("36050001610001", Reason.MALFORMED_PACKET),  # QoS 3
        ("32050001610000", Reason.MALFORMED_PACKET),  # packet id 0
        ("3803000161", Reason.MALFORMED_PACKET),  # a duplicate with QoS 0
        ("30020000", Reason.TOPIC_NAME_INVALID),
        ("3005000361" + "2f23", Reason.TOPIC_NAME_INVALID),
        ("30040002c328", Reason.MALFORMED_PACKET),  # no UTF-8
        ("30050003eda080", Reason.MALFORMED_PACKET),  # a surrogate
        ("3003000100", Reason.MALFORMED_PACKET),  # NUL
        ("3001ff", Reason.MALFORMED_PACKET),
        ("30ffffffff7f", Reason.MALFORMED_PACKET),  # a length of five bytes
        ("30ffffff7f", Reason.PACKET_TOO_LARGE),
        ("c08000", Reason.MALFORMED_PACKET),  # a length in two bytes where one would do
        ("8003000100", Reason.MALFORMED_PACKET),  # wrong flags
        ("82020001", Reason.PROTOCOL_ERROR),  # nothing to subscribe to
        ("0000", Reason.MALFORMED_PACKET),
        ("f000", Reason.MALFORMED_PACKET),  # AUTH in 3.1.1
        ("c00100", Reason.MALFORMED_PACKET),  # too long
    ],
)
def test_what_the_protocol_forbids(stream: str, reason: Reason) -> None:
    decoder = Decoder(4, max_packet=1 << 20)
    assert decoder.feed(b"\xc0\0" + bytes.fromhex(stream)) != [], "what came before is read"
    assert decoder.error is not None
    assert decoder.error.reason is reason


def test_versions_that_are_not_spoken() -> None:
    for head in (b"\0\6MQIsdp\4", b"\0\4MQTT\3", b"\0\4MQTT\6"):
        decoder = Decoder()
        assert decoder.feed(b"\x10" + bytes((len(head) + 5,)) + head + b"\2\0\0\0\0") == []
        assert isinstance(decoder.error, UnsupportedVersion)


def test_a_connect_sets_the_level_for_what_follows_it() -> None:
    decoder = Decoder()
    message = Publish("a", b"x", properties={p.Property.TOPIC_ALIAS: 3})
    assert decoder.feed(encode(Connect(5, "c"), 5) + encode(message, 5)) == [Connect(5, "c"), message]


def test_a_large_packet_in_many_pieces_costs_no_more_than_its_size() -> None:
    """Each byte is copied a few times, not once for each piece that follows it."""
    message = Publish("a", bytes(1_000_000))
    stream = encode(message, 4)
    decoder = Decoder(4)
    got = [packet for at in range(0, len(stream), 8) for packet in decoder.feed(stream[at : at + 8])]
    assert got == [message]


_PAHO = {
    PacketTypes.CONNECT: p.CONNECT,
    PacketTypes.CONNACK: p.CONNACK,
    PacketTypes.PUBLISH: p.PUBLISH,
    PacketTypes.WILLMESSAGE: p.WILL,
    PacketTypes.SUBSCRIBE: p.SUBSCRIBE,
    PacketTypes.PUBACK: p.ANSWER,
    PacketTypes.DISCONNECT: p.DISCONNECT,
    PacketTypes.AUTH: p.AUTH,
}


@given(st.data(), st.sampled_from(sorted(_PAHO)))
def test_paho_reads_the_same_properties(data: st.DataObject, kind: int) -> None:
    ours = data.draw(properties(_PAHO[kind], 5))
    theirs = PahoProperties(kind)
    theirs.unpack(with_length(property_bytes(ours)))
    found = {theirs.getIdentFromName(name.replace(" ", "")): value for name, value in _named(theirs)}
    assert {key: list(value) if isinstance(value, tuple) else value for key, value in ours.items()} == found
    assert theirs.pack()[1:] != b"" or not ours


def _named(theirs: PahoProperties) -> list[tuple[str, Any]]:
    """What paho has found, by the names of the standard."""
    names = {name.replace(" ", ""): name for name in theirs.names}
    return [(name, getattr(theirs, key)) for key, name in names.items() if hasattr(theirs, key)]
