"""Messages that are retained while a new subscriber is still getting the older ones."""

from datetime import UTC, datetime
from itertools import count

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kvagents.mqtt.codec import Property, Subscribe, Subscription, encode
from kvagents.mqtt.session import Broker, Limits
from kvagents.mqtt.tree import TreeUpstream, TreeView, TypedValues
from kvagents.mqtt.tree.paths import path_of
from kvnode.client import Change, Uptodate
from kvnode.core.ticks import Dot
from tests.agents.mqtt.peer import Peer
from tests.agents.mqtt.test_held_messages import AcceptingNode

TICKS = count(1)


def change(topic, value):
    tick = next(TICKS)
    return Change(path_of(topic), value, Dot("attic", tick), tick, "mqtt", None, None)


def started(*items):
    """Return a broker's upstream that has read `items`, and a client. Replays advance one step at a time."""
    view = TreeView(TypedValues(lambda kind: None, lambda: datetime.now(UTC)), lambda: 0.0)
    upstream = TreeUpstream(view, "run", 0.0, lambda client, code, why: pytest.fail(why))
    upstream.broker = Broker(upstream, Limits(replay=1), lambda: "assigned")
    upstream.node_connected(AcceptingNode(), "attic", 0.0)
    upstream.apply(items)
    peer = Peer(upstream.broker)
    peer.connect()
    return upstream, peer


def begin_replay(peer, subscription, **more):
    peer.connection.received(encode(Subscribe(1, (subscription,), **more), 5), 0)


def heard(peer):
    return [(one.topic, one.payload.decode(), one.retain) for one in peer.messages()]


@pytest.mark.parametrize("topic", ["gate/set", "kv/home/mode"])
def test_a_message_just_after_the_start_arrives_once(topic):
    upstream, peer = started()
    peer.subscribe("#")
    upstream.apply([change("config", "old"), Uptodate(), change(topic, "new")])
    assert heard(peer) == [(topic, "new", False), ("config", "old", True)]


@given(st.lists(st.sampled_from(["a", "a/b", "c", "new", "replay"])), st.sampled_from([0, 1]))
def test_each_message_arrives_once_and_in_order_however_far_the_replay_is(steps, qos):
    old = ["a", "a/b", "c"]
    upstream, peer = started(*(change(topic, "old") for topic in old), Uptodate())
    begin_replay(peer, Subscription("#", qos))
    for number, step in enumerate(steps):
        if step == "replay":
            upstream.broker.replay(0)
        else:
            upstream.apply([change(step, str(number))])
    messages = heard(peer)
    assert {message[0] for message in messages} >= set(old)
    for topic in [*old, "new"]:
        live = [(topic, str(number), False) for number, step in enumerate(steps) if step == topic]
        assert [message for message in messages if message[0] == topic] in (live, [(topic, "old", True), *live])


def test_a_message_that_a_slow_client_has_missed_is_still_replayed():
    upstream, peer = started(Uptodate())
    begin_replay(peer, Subscription("#", 0))
    upstream.apply([change("a", "1"), change("b", "1")])
    peer.connection.congested = True
    upstream.apply([change("b", "2")])
    peer.connection.drained(0)
    assert heard(peer) == [("a", "1", False), ("b", "1", False), ("b", "2", True)]


def test_a_later_subscription_gets_its_own_copy():
    upstream, peer = started(Uptodate())
    begin_replay(peer, Subscription("#"), properties={Property.SUBSCRIPTION_ID: (1,)})
    upstream.apply([change("a", "1")])
    begin_replay(peer, Subscription("a"), properties={Property.SUBSCRIPTION_ID: (2,)})
    copies = [(one.retain, *one.properties[Property.SUBSCRIPTION_ID]) for one in peer.messages()]
    assert copies == [(False, 1), (True, 2)]


def test_a_replay_does_not_return_a_new_message_to_a_sender_with_no_local():
    upstream, peer = started(Uptodate())
    peer.publish("a", "1", retain=True)
    begin_replay(peer, Subscription("#", no_local=True))
    upstream.apply([change("a", "1")])
    assert heard(peer) == []
