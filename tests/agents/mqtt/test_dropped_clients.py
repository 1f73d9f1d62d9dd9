"""The log and the errors say which clients the broker has dropped, and why."""

from __future__ import annotations

import json
import socket
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

import pytest

from kvagents.mqtt.codec import Connect, Publish, Reason, encode
from kvagents.mqtt.io.drops import LOG_EVERY_S, MAX_LINES, Drops
from kvagents.mqtt.session import Limits
from kvagents.mqtt.session.drop import TAKEN_ELSEWHERE, Drop
from kvnode.testing.processes import NodeProcess, free_port, run_kv
from tests.agents.mqtt.brokers import BrokerProcess
from tests.agents.mqtt.peer import Peer, memory_broker
from tests.support.nodes import wait_for

LATIN_1_TOPIC = b"\x30\x05\x00\x02\xfc\x61\x31"


def flood(peer: Peer) -> None:
    peer.acks = False
    peer.subscribe("a", qos=1)
    for _ in range(4):
        peer.publish("a", "x", qos=1)


def suspend(peer: Peer) -> None:
    peer.broker.upstream.was_stopped = lambda now: True
    peer.broker.tick(1)


@pytest.mark.parametrize(
    ("habit", "why"),
    [
        (lambda peer: peer.raw(LATIN_1_TOPIC), "malformed packet: a string is not valid UTF-8"),
        (lambda peer: peer.publish("a", "x" * 200), "a packet of 206 bytes exceeds the limit of 100"),
        (lambda peer: peer.send(Connect(4, "sensor")), "a second CONNECT"),
        (lambda peer: Peer(peer.broker).connect("sensor"), "a connection from test:1 has the same client id"),
        (lambda peer: peer.broker.tick(16), "nothing was heard for 15 s"),
        (lambda peer: peer.broker.review(lambda user: True), "the login was withdrawn"),
        (flood, "the client does not read"),
        (suspend, "the broker was suspended"),
    ],
)
def test_each_drop_is_reported_once_with_its_reason(habit: Callable[[Peer], object], why: str) -> None:
    broker, _ = memory_broker(Limits(packet_bytes=100, window=1, queued=2))
    drops: list[Drop] = []
    broker.on_dropped = drops.append
    peer = Peer(broker, 4)
    peer.connect("sensor", keep_alive=10)
    habit(peer)
    assert [(drop.client, why in drop.why) for drop in drops] == [("sensor", True)]


def test_a_client_that_leaves_is_not_reported_but_one_that_never_connects_is() -> None:
    broker, _ = memory_broker()
    drops: list[Drop] = []
    broker.on_dropped = drops.append
    polite, gone, _ = Peer(broker, 4), Peer(broker, 4), Peer(broker, 4)
    polite.connect("polite")
    polite.raw(b"\xe0\0")
    gone.connect("gone")
    gone.connection.lost("closed", 0, is_closed_by_client=True)
    broker.tick(11)
    assert [(drop.client, drop.why) for drop in drops] == [("", "timed out waiting for CONNECT")]


@pytest.mark.parametrize(
    ("client", "reason", "every_s", "hosts", "is_error"),
    [
        ("camera", Reason.PACKET_TOO_LARGE, 900, "aaa", True),
        ("camera", Reason.PACKET_TOO_LARGE, 86_400, "aaa", False),
        ("twin", Reason.SESSION_TAKEN_OVER, 10, "aaa", True),
        ("twin", Reason.SESSION_TAKEN_OVER, 120, "aba", True),
        ("sleeper", Reason.SESSION_TAKEN_OVER, 120, "aaa", False),
        ("sleeper", Reason.KEEP_ALIVE_TIMEOUT, 120, "aaa", False),
        ("hasty", Reason.KEEP_ALIVE_TIMEOUT, 10, "aaa", True),
        ("kicked", Reason.ADMINISTRATIVE_ACTION, 1, "aaa", False),
        ("", Reason.PROTOCOL_ERROR, 900, "aaa", False),
        ("", Reason.PROTOCOL_ERROR, 10, "aaa", True),
        ("", Reason.PROTOCOL_ERROR, 10, "abc", False),
    ],
)
def test_only_a_pattern_that_healthy_devices_lack_opens_an_error(
    client: str, reason: Reason, every_s: int, hosts: str, is_error: bool
) -> None:
    drops = Drops()
    verdicts = [drops.judge(Drop(client, f"{host}:1", reason, "why"), at * every_s) for at, host in enumerate(hosts)]
    assert [bool(verdict.error) for verdict in verdicts] == [False, False, is_error]


@pytest.mark.parametrize(
    ("dialled", "is_elsewhere", "is_error"),
    [("[::ffff:10.0.0.10]:1883", True, False), ("10.0.0.10:1883", False, True), ("10.0.0.1:1883", True, True)],
)
def test_a_client_that_follows_the_houses_address_has_no_twin(dialled: str, is_elsewhere: bool, is_error: bool) -> None:
    broker, _ = memory_broker()
    drops = Drops("10.0.0.10")
    errors: list[str] = []
    broker.on_dropped = lambda drop: errors.append(drops.judge(drop, len(errors)).error)
    for _ in range(3):
        peer = Peer(broker)
        peer.connection.dialled = dialled
        peer.connect("gateway")
        broker.end_session("gateway", Reason.SESSION_TAKEN_OVER, TAKEN_ELSEWHERE if is_elsewhere else "a twin is here")
    assert list(map(bool, errors)) == [False, False, is_error]


def test_the_log_is_limited_for_each_client_and_for_all_together() -> None:
    drops = Drops()

    def lines(clients: list[str], now: float) -> list[str]:
        verdicts = [drops.judge(Drop(client, "a:1", Reason.MALFORMED_PACKET, "why"), now) for client in clients]
        return [verdict.line for verdict in verdicts if verdict.line]

    assert lines(["one"] * 100, 0) == ["dropped the client 'one' at a: why"]
    assert lines(["one"], LOG_EVERY_S) == ["dropped the client 'one' at a: why (and 99 more that were not logged)"]
    many = lines([str(number) for number in range(500)], 2 * LOG_EVERY_S)
    assert len(many) == MAX_LINES + 1
    assert "the others are not logged" in many[-1]


def send_until_dropped(port: int, data: bytes) -> None:
    with socket.create_connection(("127.0.0.1", port), timeout=30) as client, suppress(ConnectionResetError):
        client.sendall(data)
        while client.recv(4096):
            pass


@pytest.mark.integration
def test_a_real_broker_names_the_clients_and_keeps_their_ids_as_text(tmp_path: Path) -> None:
    tls, websocket = free_port(), free_port()
    places = "--tls-listen", f"127.0.0.1:{tls}", "--websocket", f"127.0.0.1:{websocket}"
    with (
        NodeProcess("a", tmp_path) as node,
        BrokerProcess(node, tmp_path, "--data", str(tmp_path / "data"), *places) as broker,
    ):
        wait_for(lambda: "broker/a" in run_kv("agent", "status", "--node", node.address).stdout, "the broker's status")
        for _ in range(3):
            send_until_dropped(broker.port, encode(Connect(4, "a.b\n\x1b[2J%s"), 4) + LATIN_1_TOPIC)
        send_until_dropped(tls, encode(Connect(4, "plain"), 4) + encode(Publish("a", b"1"), 4))
        send_until_dropped(websocket, b"GET / HTTP/1.1\r\nHost: a\r\n\r\n")

        def errors() -> str:
            return " ".join(run_kv("errors", "list", "--node", node.address).stdout.split())

        cause = r"the client 'a.b\n\x1b[2J%s' at 127.0.0.1: malformed packet: a string is not valid UTF-8"
        wait_for(lambda: f"keeps dropping {cause}" in errors(), "the error")
        wait_for(lambda: "dropped a client at 127.0.0.1: TLS: " in broker.log.read_text(), "the line on TLS")
        wait_for(lambda: "127.0.0.1: invalid WebSocket handshake" in broker.log.read_text(), "the line on WebSocket")
        lines = [json.loads(line)["message"] for line in broker.log.read_text().splitlines()]
        assert lines.count(f"dropped {cause}") == 1
        assert "\x1b" not in broker.log.read_text() + errors()
