"""How many may stand at the door of a secured node."""

from __future__ import annotations

import logging
from unittest.mock import AsyncMock, Mock

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kvnode.codec.client import framed
from kvnode.codec.client_messages import PROTOCOL_MAX, PROTOCOL_MIN, ClientHello
from kvnode.node.membership import Membership
from kvnode.node.reception import (
    LOG_PERIOD_S,
    MAX_LOGGED_PLACES,
    MAX_LOGGED_REASONS,
    MAX_OF_ONE_PLACE,
    MAX_UNFINISHED,
    FailureLog,
    Reception,
    Unfinished,
    place_of,
)
from kvnode.security.identity import Identity
from kvnode.transport.connection import ConnectionClosed
from tests.integration.test_secured_cluster import cluster


class Caller:
    """A connection of which only the peer counts."""

    def __init__(self, peer: str) -> None:
        self.peer = peer
        self.why = ""

    def close(self, why: str) -> None:
        self.why = why


@pytest.mark.parametrize(
    ("peer", "place"),
    [
        ("192.0.2.7:4711", "192.0.2.7"),
        ("[::ffff:192.0.2.7]:4711", "192.0.2.7"),
        ("[2001:db8::1:2:3:4]:4711", "2001:db8::/64"),
        ("[fe80::1%eth0]:4711", "fe80::/64"),
        ("127.0.0.1:4711", ""),
        ("[::1]:4711", ""),
    ],
)
def test_a_place_is_an_address_or_a_network(peer: str, place: str) -> None:
    assert place_of(peer) == place


@given(st.lists(st.tuples(st.integers(0, 40), st.booleans()), max_size=300), st.randoms(use_true_random=False))
def test_never_more_than_the_limits_and_nobody_ends_without_need(steps: list[tuple[int, bool]], random: object) -> None:
    unfinished = Unfinished(random.randrange)  # type: ignore[attr-defined]
    waiting: list[Caller] = []
    for number, stays in steps:
        one = Caller(f"192.0.2.{number}:1000")
        before = sum(other.peer == one.peer for other in waiting)
        was_full = before >= MAX_OF_ONE_PLACE or len(waiting) >= MAX_UNFINISHED
        unfinished.begins(one)  # type: ignore[arg-type]
        waiting.append(one)
        ended = [other for other in waiting if other.why]
        assert len(ended) == was_full
        if before >= MAX_OF_ONE_PLACE:
            assert ended[0].peer == one.peer, "a place that has too many pays for it itself"
        waiting = [other for other in waiting if not other.why]
        if not stays and one in waiting:
            unfinished.done(one)  # type: ignore[arg-type]
            waiting.remove(one)


@pytest.mark.anyio
@pytest.mark.parametrize(
    ("peer", "insecure", "admitted"),
    [("192.0.2.7:1", False, False), ("192.0.2.7:1", True, True), ("127.0.0.1:1", False, True)],
)
async def test_before_the_lock_only_an_insecure_node_is_open_to_other_machines(tmp_path, peer, insecure, admitted):
    trust, keys = cluster("a", plain=True)
    hello = framed(ClientHello(PROTOCOL_MIN, PROTOCOL_MAX))
    connection, clients = Mock(peer=peer, receive=AsyncMock(return_value=hello)), AsyncMock()
    membership = Membership(tmp_path, "a", Identity(tmp_path, keys["a"], trust))
    await Reception(membership, Mock(), clients, insecure=insecure).receive(connection)
    assert clients.serve.await_args.args[-1].is_known == admitted


@pytest.fixture
def logged(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """The addresses in the lines that a node logs by default."""
    addresses: list[str] = []
    handler, log = logging.Handler(), logging.getLoggerClass()("reception", logging.INFO)
    monkeypatch.setattr(handler, "emit", lambda record: addresses.append(record.address))
    log.addHandler(handler)
    monkeypatch.setattr("kvnode.node.reception._log", log)
    return addresses


@pytest.mark.anyio
@pytest.mark.parametrize(("sent", "lines"), [([], 0), ([b"GET / HTTP/1.1\r\n\r\n"] * 2, 1), ([b"\0"] * 2, 1)])
async def test_probes_do_not_fill_the_log(logged: list[str], sent: list[bytes], lines: int) -> None:
    reception = Reception(Membership(None, "a", None), Mock(), Mock())
    for port in range(1, 20):
        receive = AsyncMock(side_effect=[*sent, ConnectionClosed("closed by the other side")])
        await reception.receive(Mock(peer=f"192.0.2.7:{port}", receive=receive, finish=AsyncMock()))
    assert len(logged) == lines


def test_failed_greetings_are_logged_for_a_few_places_in_each_period(logged: list[str]) -> None:
    failures, peers = FailureLog(), [f"192.0.2.{number}:1" for number in range(2 * MAX_LOGGED_PLACES)]
    for now_s in (0, LOG_PERIOD_S - 1, LOG_PERIOD_S):
        for peer in peers:
            failures.add("connection refused", peer, ValueError("garbage"), now_s)
    assert logged == 2 * peers[:MAX_LOGGED_PLACES]


def test_each_reason_of_a_place_is_logged_once_up_to_a_limit(logged: list[str]) -> None:
    failures = FailureLog()
    for number in range(100):
        failures.add("connection refused", f"192.0.2.7:{number}", f"reason {number // 2}", 0)
    assert logged == [f"192.0.2.7:{2 * number}" for number in range(MAX_LOGGED_REASONS)]
