"""A client that has only a TLS library and the vectors logs in to a real node, or learns why it cannot."""

from __future__ import annotations

import socket
import ssl
from contextlib import ExitStack

import msgspec
import pytest

from kvnode.codec.framing import frame
from kvnode.security.certificates import dialler, self_signed
from kvnode.security.identity import Identity, set_of
from kvnode.security.keys import PrivateKey
from kvnode.security.statements import decode_all
from kvnode.testing.processes import NodeProcess
from tests.support.nodes import wait_for
from tests.support.vectors import LOGIN

pytestmark = pytest.mark.integration

NODES_WHO, WHO, HELLO, _ = (bytes.fromhex(vector["bytes"]) for vector in LOGIN["frames"])
KEY = PrivateKey.parse(LOGIN["key.pem"].encode())
CERTIFICATE = ssl.DER_cert_to_PEM_cert(bytes.fromhex(LOGIN["certificate"])).encode()
WRONG_PASSWORD = frame(msgspec.msgpack.encode([64, 1, 1, "", "", ["password", msgspec.msgpack.encode(["eva", "x"])]]))


@pytest.fixture
def node(tmp_path):
    trust = set_of(decode_all(bytes.fromhex(LOGIN["trust"])))
    Identity.create(tmp_path / "attic", PrivateKey.parse(LOGIN["node_key.pem"].encode()), trust)
    with NodeProcess("attic", tmp_path) as node:
        yield node


def presenting(certificate, folder):
    (folder / "client.pem").write_bytes(KEY.pem() + certificate)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    context.load_cert_chain(folder / "client.pem")
    return context


def answer(node, context, sent):
    """Send these bytes, and return the node's first message after its `who`."""
    with ExitStack() as stack:
        connection = stack.enter_context(socket.create_connection(("127.0.0.1", node.port), timeout=30))
        if context is not None:
            connection = stack.enter_context(context.wrap_socket(connection))
        received = stack.enter_context(connection.makefile("rb"))
        if context is not None:
            assert received.read(len(NODES_WHO)) == NODES_WHO
        connection.sendall(sent)
        return msgspec.msgpack.decode(received.read(int.from_bytes(received.read(4), "big")))


def logs(node, text):
    wait_for(lambda: text in node.read_log(), text)


def test_the_login_of_the_vectors_works_and_each_mistake_is_named(node, tmp_path):
    good = presenting(CERTIFICATE, tmp_path)
    hello = answer(node, good, WHO + HELLO)
    assert (hello[0], hello[2], hello[5]) == (65, "attic", "eva")
    for context, sent, code, text in (
        (good, HELLO, "login_required", "must send a valid `who`"),
        (dialler(), HELLO, "login_required", "neither a certificate"),
        (dialler(), WHO + HELLO, "login_required", "only by a client that has presented"),
        (dialler(PrivateKey.from_number(7)), WHO + HELLO, "login_required", "does not know the key"),
        (dialler(), WRONG_PASSWORD, "login_required", "this login is not known"),
        (None, HELLO, "login_required", "this cluster is secured: log in"),
        (good, WHO + frame(b"\x01"), "protocol_error", "neither a client's nor a peer's"),
    ):
        refusal = answer(node, context, sent)
        assert refusal[:3] == [99, 0, code]
        assert text in refusal[3]
        logs(node, text)


def test_a_failed_handshake_ends_with_an_alert_and_one_line_in_the_log(node, tmp_path):
    context = presenting(self_signed(KEY, []), tmp_path)
    for _ in range(3):
        with pytest.raises(ssl.SSLError, match="UNKNOWN_CA"):
            answer(node, context, WHO + HELLO)
    context = presenting(CERTIFICATE, tmp_path)
    context.maximum_version = ssl.TLSVersion.TLSv1_2
    with pytest.raises(ssl.SSLError, match="PROTOCOL_VERSION"):
        answer(node, context, WHO + HELLO)
    logs(node, "unsupported protocol")
    assert node.read_log().count("the certificate is not accepted") == 1


def test_a_node_that_is_not_secured_answers_tls_with_an_alert(tmp_path):
    with NodeProcess("attic", tmp_path) as node:
        with pytest.raises(ssl.SSLError, match="HANDSHAKE_FAILURE"):
            answer(node, dialler(), HELLO)
        logs(node, "not in a secured cluster")
