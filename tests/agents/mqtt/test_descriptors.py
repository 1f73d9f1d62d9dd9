"""A broker under a low limit on open files."""

from __future__ import annotations

import socket
from contextlib import ExitStack
from pathlib import Path

import pytest

from kvnode.client import sync
from kvnode.testing.processes import NodeProcess
from tests.agents.mqtt.brokers import BrokerProcess

pytestmark = [pytest.mark.integration, pytest.mark.slow]

CLIENTS = 150
WAIT_S = 30
CONNECT = b"\x10\x0c\x00\x04MQTT\x04\x02\x00\x00\x00\x00"


def count_admitted(broker: BrokerProcess) -> int:
    """Connect the clients. Each must be either admitted or turned away."""
    admitted = 0
    with ExitStack() as stack:
        for _ in range(CLIENTS):
            client = stack.enter_context(socket.create_connection(("127.0.0.1", broker.port), WAIT_S))
            try:
                client.sendall(CONNECT)
                admitted += bool(client.recv(4))
            except ConnectionError:
                pass
    return admitted


def test_the_broker_raises_its_limit(tmp_path: Path) -> None:
    with NodeProcess("a", tmp_path) as node, BrokerProcess(node, tmp_path, ulimit="-Sn 100") as broker:
        assert count_admitted(broker) == CLIENTS


def test_clients_beyond_the_systems_limit_are_turned_away_with_an_error(tmp_path: Path) -> None:
    with (
        NodeProcess("a", tmp_path) as node,
        BrokerProcess(node, tmp_path, ulimit="-n 100") as broker,
        sync.connect(node.address) as kv,
    ):
        kv.wait_for("@.status.agent.broker.a", timeout=WAIT_S)
        assert 50 < count_admitted(broker) < 100
        error = kv.wait_for("@.errors.broker.a.client.too_many_clients", timeout=WAIT_S)
        assert "LimitNOFILE" in error.value["message"]
