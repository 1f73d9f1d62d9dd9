"""Reports that arrive while a real node stands still or restarts, with paho-mqtt as the device."""

from __future__ import annotations

import os
import signal
import sys
import time
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from kvagents.mqtt.io.unsent_file import MESSAGES
from kvagents.mqtt.report_times import MAY_BE_LOST
from kvagents.mqtt.tree.backlog import MAX_BACKLOG
from kvnode.client import sync
from kvnode.testing.processes import NodeProcess, environment
from tests.agents.mqtt.brokers import BrokerProcess
from tests.agents.mqtt.test_two_hosts import WAIT_S, Client
from tests.integration.points.lamps import spawn
from tests.support.nodes import wait_for

pytestmark = [pytest.mark.integration, pytest.mark.proof, pytest.mark.timeout(300)]

STALL_S = 10
ENTRIES = {
    "agent.mqtt.house.leak": {"topic": "cellar/leak", "kind": "leak", "dest": "home.leak"},
    "agent.mqtt.house.last": {"topic": "cellar/last", "dest": "home.last"},
}


@pytest.fixture
def node(tmp_path: Path) -> Iterator[NodeProcess]:
    """A node with an mqtt agent. In a house, the node would stand still only together with its broker."""
    with ExitStack() as stack:
        node = stack.enter_context(NodeProcess("a", tmp_path))
        with sync.connect(node.address) as kv:
            for path, entry in ENTRIES.items():
                kv.set(path, entry)
            words = ("agent", "run", "mqtt", "house", "--node", node.address, "--data", str(tmp_path / "agent"))
            spawn(stack, sys.executable, "-m", "kvnode", *words, env=environment())
            kv.wait_for("@.sources.home.last", timeout=WAIT_S)
        yield node


def test_no_report_is_lost_in_silence(node: NodeProcess, tmp_path: Path) -> None:
    def says(*words: str) -> str:
        return " ".join(node.kv(*words, check=False).stdout.split())

    def until(path: str, value: str) -> None:
        wait_for(lambda: says("get", path) == value, f"{path} to be {value}")

    with BrokerProcess(node, tmp_path) as broker, Client(broker) as sensor:
        sensor.subscribe("cellar/last")
        sensor.publish("cellar/leak", "false")
        until("home.leak", "false")

        os.kill(node.pid, signal.SIGSTOP)
        sensor.publish("cellar/leak", "true")
        time.sleep(STALL_S)
        sensor.publish("cellar/last", "1")
        assert sensor.next() == ("cellar/last", b"1", False)
        os.kill(node.pid, signal.SIGCONT)
        until("home.leak", "true")
        until("home.last", "1")

        node.kill()
        sensor.publish("cellar/leak", "false", qos=0)
        node.start()
        until("home.leak", "false")
        assert MAY_BE_LOST not in says("why", "home.leak")

        os.kill(node.pid, signal.SIGSTOP)
        sensor.publish("cellar/first", "waits until the broker has noticed the stall")
        sensor.publish("cellar/leak", "true")
        for number in range(MAX_BACKLOG):
            sensor.paho.publish(f"cellar/{number}", "1", qos=0)
        sensor.publish("cellar/last", "2")
        os.kill(node.pid, signal.SIGCONT)
        until("home.last", "2")
        wait_for(lambda: MAY_BE_LOST in says("why", "home.leak"), "the doubt")
        assert "messages to cellar/leak and other topics are lost" in says("errors")


def test_another_host_gets_a_message_that_has_waited_for_a_restart(tmp_path: Path) -> None:
    with (
        NodeProcess("a", tmp_path) as near,
        NodeProcess("b", tmp_path, peers=[near.address]) as far,
        BrokerProcess(near, tmp_path) as near_broker,
        BrokerProcess(far, tmp_path) as far_broker,
        Client(near_broker) as sensor,
        Client(far_broker) as listener,
    ):
        listener.subscribe("cellar/leak")
        with sync.connect(far.address) as kv:
            kv.wait_for("@.mqtt.brokers.a", timeout=WAIT_S)
        near.terminate()
        wait_for(lambda: "unreachable" in near_broker.log.read_text(), "the broker's notice")
        sensor.publish("cellar/leak", "true")
        near.start()
        assert listener.next() == ("cellar/leak", b"true", False)


@pytest.mark.parametrize("retain", [False, True])
def test_a_broker_that_is_restarted_without_its_node_loses_nothing(tmp_path: Path, retain: bool) -> None:
    data = tmp_path / "broker"
    with (
        NodeProcess("a", tmp_path) as node,
        BrokerProcess(node, tmp_path, "--data", str(data)) as broker,
        BrokerProcess(node, tmp_path, "--name", "other") as other,
        Client(other) as listener,
    ):
        listener.subscribe("cellar/leak")
        with Client(broker) as sensor:
            node.terminate()
            wait_for(lambda: "unreachable" in broker.log.read_text(), "the broker's notice")
            sensor.paho.publish("cellar/leak", "true", qos=0, retain=retain)
            wait_for((data / MESSAGES).exists, "the backlog's file")
            assert broker.stop() == 0
        broker.start()
        node.start()
        assert listener.next()[:2] == ("cellar/leak", b"true")
        wait_for(lambda: not (data / MESSAGES).exists(), "the end of the backlog")


def test_a_stall_hides_no_message_from_another_host(tmp_path: Path) -> None:
    with (
        NodeProcess("a", tmp_path) as near,
        NodeProcess("b", tmp_path, peers=[near.address]) as far,
        BrokerProcess(near, tmp_path) as near_broker,
        BrokerProcess(far, tmp_path) as far_broker,
        Client(near_broker) as sensor,
        Client(far_broker) as listener,
        sync.connect(far.address) as kv,
    ):
        listener.subscribe("cellar/leak")
        kv.wait_for("@.mqtt.brokers.a", timeout=WAIT_S)
        os.kill(near.pid, signal.SIGSTOP)
        wait_for(lambda: kv.status()["members_away"], "the end of the link")
        for payload in ("true", "false"):
            sensor.publish("cellar/leak", payload)
        os.kill(near.pid, signal.SIGCONT)
        assert [listener.next()[1] for _ in range(2)] == [b"true", b"false"]
