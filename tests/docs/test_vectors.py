"""The codec and the CDDL agree with schema/vectors.json."""

from __future__ import annotations

from functools import reduce
from operator import xor

import msgspec
import pytest
from cryptography.x509 import load_der_x509_certificate

from kvnode.codec import greeting
from kvnode.codec.client import decode_answer, decode_request, encode_part, first_frame, reading_print
from kvnode.codec.framing import FrameDecoder, frame
from kvnode.codec.values import ValueDecodeError, pack, unpack
from kvnode.core.path import Path
from kvnode.security.greeting import read_statements
from kvnode.security.identity import set_of
from kvnode.security.keys import PrivateKey, point_of
from kvnode.security.statements import NODE, USER, decode_all
from tests.docs.test_wire import CDDL
from tests.support.vectors import LOGIN, VECTORS, meaning


def payload_of(text):
    (payload,) = FrameDecoder().feed(bytes.fromhex(text))
    return payload


def test_paths():
    for vector in VECTORS["paths"]:
        path, key = Path(meaning(vector["elements"])), bytes.fromhex(vector["key"])
        assert (str(path), path.key) == (vector["text"], key)
        assert Path.parse(vector["text"]) == Path.from_key(key) == path
    keys = [vector["key"] for vector in VECTORS["paths"]]
    assert keys == sorted(keys)


def test_values():
    for vector in VECTORS["values"]:
        value = meaning(vector["value"])
        assert pack(value).hex() == vector["bytes"]
        assert repr(unpack(bytes.fromhex(vector["bytes"]))) == repr(value)
    for vector in VECTORS["bad_values"]:
        with pytest.raises(ValueDecodeError):
            unpack(bytes.fromhex(vector["bytes"]))


def decoded(rule, payload):
    if rule == "who":
        return greeting.decode(payload)
    if rule == "client-hello":
        return first_frame(payload)
    return decode_answer(payload) if rule in CDDL.choices["node-message"] else decode_request(payload)


def begins_with(whole, given):
    """Compare two messages, of which `whole` may spell out the optional fields."""
    if not isinstance(given, list):
        return whole == given
    return len(whole) >= len(given) and all(map(begins_with, whole, given))


@pytest.mark.parametrize("vector", VECTORS["frames"] + LOGIN["frames"], ids=lambda vector: vector["rule"])
def test_frames(vector):
    message = meaning(vector["message"])
    assert CDDL.fits(vector["rule"], message)
    assert frame(encode_part(message)).hex() == vector["bytes"]
    read = decoded(vector["rule"], payload_of(vector["bytes"]))
    assert begins_with(msgspec.msgpack.decode(encode_part(read)), message)


def test_fingerprints():
    for vector in VECTORS["fingerprints"]:
        hashes = [reading_print(Path(entry["path"]).key, entry["dots"]) for entry in vector["entries"]]
        assert reduce(xor, hashes, 0) == meaning(vector["fingerprint"])


def test_the_files_and_certificates_of_the_login():
    file = bytes.fromhex(LOGIN["trust"])
    trust, key = set_of(decode_all(file)), PrivateKey.parse(LOGIN["key.pem"].encode())
    assert (key.public.hex(), key.id.hex(), trust.cluster.hex()) == (LOGIN["key"], LOGIN["key_id"], LOGIN["cluster"])
    assert PrivateKey.parse(LOGIN["issuer.pem"].encode()).public == PrivateKey.from_number(1).public
    assert CDDL.fits("trust-file", msgspec.msgpack.decode(file))
    assert all(CDDL.fits("statement-body", msgspec.msgpack.decode(statement.body)) for statement in trust)
    for field, owner in (("certificate", (USER, "eva")), ("node_certificate", (NODE, "attic"))):
        certificate = load_der_x509_certificate(bytes.fromhex(LOGIN[field]))
        assert trust.whose(point_of(certificate.public_key())) == owner


@pytest.mark.parametrize("vector", LOGIN["nodes"], ids=lambda vector: vector["why"])
def test_which_nodes_are_genuine(vector):
    trust = set_of(decode_all(bytes.fromhex(LOGIN["trust"])))
    trust.take(read_statements(greeting.decode(payload_of(vector["who"])).chain))
    kind, name = trust.whose(bytes.fromhex(vector["key"])) or (None, None)
    assert (name if kind == NODE else None) == vector["name"]
