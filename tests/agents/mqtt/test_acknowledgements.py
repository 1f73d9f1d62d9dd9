"""A publisher gets its acknowledgements in the order of its packets, whichever the upstream accepts first."""

from __future__ import annotations

import queue
from pathlib import Path
from typing import Any

import anyio
import paho.mqtt.client as paho
import pytest
from hypothesis import given
from hypothesis import strategies as st
from paho.mqtt.enums import CallbackAPIVersion, MQTTProtocolVersion

from kvagents.mqtt.codec import Disconnect, Pingreq, Pingresp, Puback, Pubcomp, Publish, Pubrec, Pubrel, Reason
from kvagents.mqtt.session import connection
from kvagents.mqtt.tree.node import WriteResult
from kvagents.mqtt.tree.presence import GRACE_S, WILLS
from kvnode.client import Put
from kvnode.testing.processes import NodeProcess, free_port
from tests.agents.mqtt.brokers import BrokerProcess
from tests.agents.mqtt.peer import Peer, memory_broker
from tests.agents.mqtt.test_node_outages import OUTAGES, Device, broker, outage
from tests.agents.mqtt.test_wills import Host
from tests.support.virtual_node import VirtualNode, anyio_backend

__all__ = ["anyio_backend"]
WAIT_S = 60
ANSWERS = {1: Puback, 2: Pubrec}


@given(st.lists(st.tuples(st.sampled_from([1, 2]), st.sampled_from([0, Reason.NOT_AUTHORIZED]))), st.data())
def test_each_acknowledgement_leaves_as_soon_as_all_earlier_ones_have(messages, data):
    level = data.draw(st.sampled_from([4, 5]))
    server, upstream = memory_broker()
    peer = Peer(server, level)
    peer.connect()
    upstream.holds = True
    expected = []
    for packet_id, (qos, reason) in enumerate(messages, 1):
        peer.send(Publish("a", b"x", qos, packet_id=packet_id))
        expected.append(ANSWERS[qos](packet_id, reason if level == 5 else 0))
    unanswered = set(range(len(messages)))
    for number in data.draw(st.permutations(range(len(messages)))):
        upstream.open[number](messages[number][1])
        unanswered.remove(number)
        assert peer.read() == expected[: min(unanswered, default=len(messages))]


def test_a_release_is_answered_in_its_turn_and_once():
    host = Host()
    door = host.client("door")
    door.send(Publish("ring", b"1", 2, packet_id=1))
    host.wait()
    assert door.take(Pubrec) == Pubrec(1)
    door.send(Publish("state", b"on", 1, True, packet_id=2), Pubrel(1), Pubrel(1), Pubrel(9))
    assert door.read() == []
    host.wait()
    assert door.read() == [Puback(2), Pubcomp(1), Pubcomp(9, Reason.PACKET_ID_NOT_FOUND)]


def test_a_slow_write_holds_back_nothing_but_acknowledgements():
    host = Host()
    door = host.client("door")
    door.send(Publish("state", b"on", 1, True, packet_id=1))
    door.send(Publish("$bad", b"x", 1, packet_id=2), Publish("ring", b"ding", 1, packet_id=3), Pingreq())
    assert (door.read(), host.watcher.payloads()) == ([Pingresp()], ["ding"])
    host.wait()
    assert door.read()[1:] == [Puback(1), Puback(2, Reason.TOPIC_NAME_INVALID), Puback(3)]


@pytest.mark.parametrize("is_accepted_first", [False, True])
def test_a_copy_with_qos_2_keeps_its_turn_on_the_next_connection(is_accepted_first):
    server, upstream = memory_broker()
    upstream.holds = True
    first, second = Peer(server, 4), Peer(server, 4)
    first.connect("door", False)
    first.send(Publish("a", b"x", 1, packet_id=1), Publish("b", b"x", 2, packet_id=2))
    second.connect("door", False)
    if is_accepted_first:
        upstream.settle()
    second.send(Publish("a", b"x", 1, dup=True, packet_id=1), Publish("b", b"x", 2, dup=True, packet_id=2))
    assert second.read() == []
    upstream.settle()
    assert second.read() == [Puback(1), Pubrec(2)]


@pytest.mark.parametrize("qos", [1, 2])
def test_the_acknowledgements_that_wait_are_bounded(monkeypatch, qos):
    monkeypatch.setattr(connection, "MAX_OWED", 3)
    server, upstream = memory_broker()
    upstream.holds = True
    peer = Peer(server)
    peer.connect()
    peer.send(*(Publish("a", b"x", qos, packet_id=number) for number in range(1, 6)))
    assert (peer.read(), len(upstream.open)) == ([Disconnect(Reason.RECEIVE_MAXIMUM_EXCEEDED)], 3)


@pytest.mark.parametrize("is_dropped_by_node", [False, True])
def test_a_held_message_that_is_dropped_does_not_block_the_later_ones(is_dropped_by_node):
    host = Host()
    door = host.client("door")
    host.wait()
    host.upstream.node_lost()
    door.send(Publish("state", b"old", 1, True, packet_id=1), Publish("ring", b"ding", 1, packet_id=2))
    host.upstream.node_connected(host, "A", host.broker.now)
    host.wait(int(GRACE_S))
    if not is_dropped_by_node:
        host.node.write([Put(("mqtt", "state"), "new"), Put(WILLS / "door", {"host": "A"})], "mqtt")
    host.write = lambda writes, author, then: then(WriteResult.CHANGED, "")
    host.broker.tick(host.broker.now + 1)
    assert door.read() == [Puback(1, Reason.UNSPECIFIED_ERROR), Puback(2)]


@pytest.mark.anyio
@pytest.mark.slow
@pytest.mark.parametrize("qos", [1, 2])
@pytest.mark.parametrize("kind", OUTAGES)
async def test_a_bell_that_repeats_its_open_messages_during_an_outage_rings_once(kind: str, qos: int) -> None:
    tree = VirtualNode()
    async with broker(tree) as parts:
        door, chime = Device(parts), Device(parts, "chime")
        chime.subscribe("ring")
        async with outage(tree, kind, 0):
            for is_repeat in (False, True, True):
                parts.broker.now = anyio.current_time()
                door.send(Publish("state", b"on", qos, True, is_repeat, 1))
                door.send(Publish("ring", b"ding", qos, False, is_repeat, 2))
                await anyio.sleep(4)
            assert (door.read(), chime.payloads()) == ([], ["ding"])
        assert (door.read(), chime.payloads()) == ([ANSWERS[qos](1), ANSWERS[qos](2)], [])


def acknowledged_by_paho(port: int, transport: Any, protocol: MQTTProtocolVersion) -> tuple[list[int], list[int]]:
    """Publish a burst. Return its packet ids as sent, and as acknowledged."""
    sent: list[int] = []
    acknowledged: queue.Queue[int] = queue.Queue()
    messages = [("state", True), ("ring", False), ("kv/home/level", False), ("$refused", False)] * 4

    def publish(client: paho.Client, *args: object) -> None:
        sent.extend(client.publish(topic, b"1", 1, retain).mid for topic, retain in messages)

    client = paho.Client(CallbackAPIVersion.VERSION2, transport=transport, protocol=protocol)
    client.on_connect = publish
    client.on_publish = lambda client, data, mid, *args: acknowledged.put(mid)
    client.connect("127.0.0.1", port)
    client.loop_start()
    try:
        return sent, [acknowledged.get(timeout=WAIT_S) for _ in messages]
    finally:
        client.disconnect()
        client.loop_stop()


@pytest.mark.slow
@pytest.mark.integration
def test_a_real_client_sees_that_order_on_each_transport(node: NodeProcess, tmp_path: Path) -> None:
    ports = {"tcp": free_port(), "websockets": free_port()}
    listen = ("--listen", f"127.0.0.1:{ports['tcp']}", "--websocket", f"127.0.0.1:{ports['websockets']}")
    node.start()
    with BrokerProcess(node, tmp_path, *listen):
        for transport, port in ports.items():
            for protocol in (paho.MQTTv311, paho.MQTTv5):
                sent, acknowledged = acknowledged_by_paho(port, transport, protocol)
                assert acknowledged == sent, (transport, protocol)
