"""The function calls that a message costs, from the publisher's bytes to the subscriber's, without sockets."""

import pytest
from msgspec.structs import replace

from bench.calls import Calls
from kvagents.mqtt.codec import Publish, Subscription, encode
from kvagents.mqtt.tree.paths import path_of
from kvagents.mqtt.tree.view import RETAINED
from kvnode.client import EventItem, Uptodate
from tests.agents.mqtt.test_replay import begin_replay, change, started

COUNT = 200
IN_0_9 = {
    ("live", 0): 78,
    ("live", 1): 91,
    ("retained", 0): 152,
    ("retained", 1): 169,
    ("remote", 0): 47,
    ("remote", 1): 57,
    ("replayed", 0): 44.8,
}
"""The calls in release 0.9.0, on Python 3.11."""


def calls_per_message(way: str, qos: int) -> float:
    topics = [f"sensors/{number}" for number in range(COUNT)]
    upstream, peer = started(*(change(topic, "old") for topic in topics), Uptodate())
    calls = Calls()
    with calls.counted():
        begin_replay(peer, Subscription("#", qos))
        while upstream.broker.replay(0):
            pass
    if way == "replayed":
        return calls.count / COUNT
    for _ in range(2):  # the first round fills the caches
        calls = Calls()
        peer.messages()
        for topic in topics:
            data = encode(Publish(topic, b"21", qos, way == "retained", packet_id=qos), 5)
            event = EventItem(path_of(topic), "21", "mqtt" if qos else "mqtt [at most once]", "cellar", 1)
            echo = change(topic, "21")
            if qos:
                upstream.apply([replace(echo, path=RETAINED / echo.path[1:], value={"qos": qos})])
            with calls.counted():
                if way != "remote":
                    peer.connection.received(data, 0)
                if way != "live":
                    upstream.apply([event if way == "remote" else echo])
    assert peer.payloads() == ["21"] * COUNT
    return calls.count / COUNT


@pytest.mark.parametrize(("way", "qos"), IN_0_9)
def test_a_message_costs_at_most_a_twentieth_more_than_in_0_9(way, qos):
    assert calls_per_message(way, qos) <= 1.05 * IN_0_9[way, qos]
