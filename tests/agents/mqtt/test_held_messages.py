"""Retained messages that a broker holds while its node is unreachable."""

from datetime import UTC, datetime

import pytest

from kvagents.mqtt.codec import Puback, Publish
from kvagents.mqtt.session import Broker, Limits
from kvagents.mqtt.tree import TreeUpstream, TreeView, TypedValues
from kvagents.mqtt.tree.node import LazyWrites, WriteResult
from kvnode.client import Change, Uptodate
from kvnode.core.path import Path
from kvnode.core.ticks import Dot
from tests.agents.mqtt.peer import Peer


class AcceptingNode:
    def write(self, writes, author, then):
        then(WriteResult.DONE, "")

    def send(self, path, value, author, then):
        then(WriteResult.DONE, "")


@pytest.mark.parametrize("newer", [b"new", b""])
def test_a_held_message_is_acknowledged_when_a_newer_one_replaces_it(newer):
    view = TreeView(TypedValues(lambda kind: None, lambda: datetime.now(UTC)), lambda: 0.0)
    upstream = TreeUpstream(view, "run", 0.0, lambda client, code, why: pytest.fail(why))
    upstream.broker = Broker(upstream, Limits(), lambda: "assigned")
    peer = Peer(upstream.broker)
    peer.connect()
    peer.send(Publish("a", b"old", 1, True, packet_id=1))
    assert peer.read() == []
    upstream.node_connected(AcceptingNode(), "attic", 0.0)
    peer.send(Publish("a", newer, 1, True, packet_id=2))
    assert peer.read() == [Puback(1), Puback(2)]


@pytest.mark.parametrize(
    ("topic", "payload", "qos", "after_s", "is_lazy"),
    [
        ("a", b"2", 0, 60, True),
        ("a", b"2", 1, 60, False),
        ("a", b"2", 0, 600, False),
        ("a", b"", 0, 60, False),
        ("new", b"2", 0, 60, False),
    ],
)
def test_only_frequent_messages_with_qos_0_wait_for_the_disk(topic, payload, qos, after_s, is_lazy):
    now, node, written = 0.0, AcceptingNode(), []
    view = TreeView(TypedValues(lambda kind: None, lambda: datetime.now(UTC)), lambda: now)
    upstream = TreeUpstream(view, "run", 0.0, lambda client, code, why: pytest.fail(why))
    upstream.broker = Broker(upstream, Limits(), lambda: "assigned")
    upstream.node_connected(node, "attic", 0.0)
    peer = Peer(upstream.broker)
    peer.connect()
    upstream.apply([Change(Path(("mqtt", "a")), "1", Dot("attic", 1), 1, "mqtt", None, None), Uptodate()])
    now, node.write = after_s, lambda writes, author, then: written.append(writes)
    peer.send(Publish(topic, payload, qos, True, packet_id=qos))
    assert [isinstance(writes, LazyWrites) for writes in written] == [is_lazy]
