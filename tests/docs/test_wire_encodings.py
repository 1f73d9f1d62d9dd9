"""A node takes every encoding that docs/reference/wire.md allows, and answers as that page says."""

from __future__ import annotations

from itertools import product
from unittest.mock import ANY

import msgspec
import pytest

from kvnode.codec import client_messages as p
from kvnode.codec import greeting, peer
from kvnode.codec.client import decode_request, first_frame
from kvnode.codec.framing import frame
from kvnode.codec.values import pack, unpack
from kvnode.core.entry import Body, Version
from kvnode.core.path import Path, Pattern
from kvnode.security.greeting import read_statements
from kvnode.security.rights import Rights, Rule
from tests.docs.test_wire import CDDL, CLIENT_MESSAGES, GREETINGS, PEER_MESSAGES, rule_of, samples, through_bytes
from tests.support.releases import VERSIONS, frames
from tests.support.vectors import VECTORS
from tests.unit.node.clients.test_server import raw_client

pytestmark = pytest.mark.anyio

STYLES = [(0, False), *product((1, 2, 4, 8), (False, True))]
"""The fewest bytes for a number or a length, and whether integers are signed where they can be."""
HEADS = {
    "uint": {1: 0xCC, 2: 0xCD, 4: 0xCE, 8: 0xCF},
    "int": {1: 0xD0, 2: 0xD1, 4: 0xD2, 8: 0xD3},
    str: {1: 0xD9, 2: 0xDA, 4: 0xDB},
    bytes: {1: 0xC4, 2: 0xC5, 4: 0xC6},
    list: {2: 0xDC, 4: 0xDD},
    dict: {2: 0xDE, 4: 0xDF},
    "ext": {1: 0xC7, 2: 0xC8, 4: 0xC9},
}


def head(family, number, width):
    signed = family == "int"
    needed = ((number if number >= 0 else ~number).bit_length() + signed + 7) // 8
    size = min((size for size in HEADS[family] if size >= max(width, needed)), default=4)
    return bytes([HEADS[family][size]]) + number.to_bytes(size, signed=signed)


def encoded(value, style):
    """Encode a value without the short formats that msgspec would choose."""
    width, signed = style
    match value:
        case _ if not width or isinstance(value, bool):
            pass
        case int():
            return head("int" if value < 0 or (signed and value < 1 << 63) else "uint", value, width)
        case str():
            return head(str, len(value.encode()), width) + value.encode()
        case bytes():
            return head(bytes, len(value), width) + value
        case list():
            return head(list, len(value), width) + b"".join(encoded(item, style) for item in value)
        case dict():
            pairs = [encoded(key, style) + encoded(item, style) for key, item in value.items()]
            return head(dict, len(value), width) + b"".join(pairs)
        case msgspec.msgpack.Ext():
            return head("ext", len(value.data), width) + bytes([value.code]) + bytes(value.data)
    return msgspec.msgpack.encode(value)


def forms(message):
    """Yield a message as a list: whole, with unknown fields in each structure, and without its trailing defaults."""
    whole = through_bytes(message)
    yield whole
    yield through_bytes(extended(message))
    for count, field in enumerate(reversed(msgspec.structs.fields(message)), 1):
        default = field.default if field.default_factory is msgspec.NODEFAULT else field.default_factory()
        if getattr(message, field.name) != default:
            return
        yield whole[:-count]


def extended(value):
    if isinstance(value, msgspec.Struct):
        tag = value.__struct_config__.tag
        return [*([] if tag is None else [tag]), *extended(msgspec.structs.astuple(value)), {"later": [1]}]
    return list(map(extended, value)) if isinstance(value, tuple) else value


def decoder_of(kind):
    if kind in PEER_MESSAGES:
        return peer._decode_known
    if kind in GREETINGS:
        return greeting.decode
    if kind is Body:
        return lambda body: Version.received("a~0123456789abcdef", 1, {}, body, b"").details
    return first_frame if kind is p.ClientHello else decode_request


@pytest.mark.parametrize("kind", [*CLIENT_MESSAGES, *GREETINGS, *PEER_MESSAGES, Body], ids=rule_of)
def test_each_message_is_read_in_each_encoding(kind):
    for message in samples(kind):
        if kind is Body:
            message = msgspec.structs.replace(message, path=("a", -1))
        for form, style in product(forms(message), STYLES):
            assert through_bytes(decoder_of(kind)(encoded(form, style))) == through_bytes(message)


@pytest.mark.parametrize("style", STYLES)
def test_peers_statements_and_values_are_read_in_each_encoding(style):
    for recorded in frames(VERSIONS[-1], "peer.frames"):
        payload = encoded(msgspec.msgpack.decode(recorded.payload), style)
        assert peer.decode(payload).seq == peer.decode(recorded.payload).seq
        if recorded.name == "Hello":
            assert first_frame(payload) == payload
    for vector in VECTORS["values"]:
        shortest = bytes.fromhex(vector["bytes"])
        assert pack(unpack(encoded(msgspec.msgpack.decode(shortest), style))) == shortest
    rows = msgspec.msgpack.decode(bytes.fromhex(VECTORS["login"]["trust"]))
    who = greeting.decode(encoded([60, b"", rows], style))
    assert read_statements(who.chain) == read_statements(map(greeting.raw, rows)) != []


def test_floats_and_times_are_read_in_each_width():
    assert unpack(bytes.fromhex("ca41ac0000")) == 21.5
    times = ("d6ff00000001", "d7ff0000000000000001", "c70cff000000000000000000000001", "c80004ff00000001")
    assert {unpack(bytes.fromhex(text)).timestamp() for text in times} == {1}


@pytest.mark.parametrize("style", STYLES)
async def test_a_session_works_in_each_encoding(style):
    async def ask(*message):
        client.connection.queue(frame(encoded(list(message), style)))
        return await client.next()

    async with raw_client(None) as (node, _, client):
        assert isinstance(await ask(64, 1, 1), p.ServerHello)
        value = encoded({"n": [1]}, style)
        first = await ask(67, (1 << 64) - 1, [[["a", 1], value]], "disk", 60_000)
        assert node.get("a.:1") == {"n": [1]}
        again = await ask(67, 2, [[["a", 1], value, [list(first.writes[0][:2])], None, None, True]], "disk", 60_000)
        assert (again.writes, again.unchanged) == (first.writes, (0,))
        unknown = await ask(200, 3)
        assert (unknown.id, unknown.code) == (3, "too_old")


async def test_credits_begin_with_the_request_and_an_id_is_free_after_its_last_message():
    async with raw_client() as (node, _, client):
        await node.set("a", 1)
        client.send(p.Tree(1, ("a",), None, None, 0))
        assert await client.ask(p.Ping(2)) == p.Pong(2, ANY)
        assert (await client.ask(p.Tree(1, ("a",), None, None, 5))).code == "bad_request"
        assert len((await client.ask(p.Grant(1, 5))).rows) == 1
        assert await client.next() == p.Done(1)
        assert len((await client.ask(p.Tree(1, ("a",), None, None, 5))).rows) == 1


async def test_the_status_and_a_watch_depend_on_the_rights():
    async with raw_client() as (node, _, client):
        await node.set("a", 1)
        assert CDDL.fits("node-status", (await client.ask(p.Status(1))).value)
        (session,) = node.clients._sessions
        session._gate.rights = Rights(())
        status = (await client.ask(p.Status(2))).value
        assert status.keys() == {member.name for member in CDDL.members["node-status"] if not member.occurs}
        assert (await client.ask(p.Watch(3, ("a",), None, None, False, 5))).code == "denied"
        session._gate.rights = Rights([Rule(Pattern("b"), (), "read")])
        assert isinstance(await client.ask(p.Watch(4, ("a",), None, None, False, 5)), p.Begin)
        assert isinstance(await client.next(), p.Marker)
        assert (await client.ask(p.Get(5, Path.parse("a").key))).code == "denied"
