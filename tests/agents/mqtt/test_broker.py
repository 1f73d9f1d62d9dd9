"""What a broker has to do for its clients, packet by packet. The upstream is in memory."""

from __future__ import annotations

import pytest

from kvagents.mqtt.codec import (
    Connack,
    Connect,
    Disconnect,
    Pingreq,
    Pingresp,
    Property,
    Puback,
    Publish,
    Pubrec,
    Reason,
    Subscribe,
    Subscription,
    Unsuback,
    Unsubscribe,
    Will,
    encode,
)
from kvagents.mqtt.session import Limits
from kvagents.mqtt.tree.paths import how_to_allow
from tests.agents.mqtt.peer import Peer, memory_broker


def test_one_copy_with_all_identifiers_and_the_highest_qos() -> None:
    broker, _ = memory_broker()
    reader = Peer(broker)
    reader.connect("home-assistant")
    reader.subscribe("a/#", qos=0, properties={Property.SUBSCRIPTION_ID: (1,)})
    reader.subscribe("a/+", "b", qos=1, properties={Property.SUBSCRIPTION_ID: (300,)})
    Peer(broker).connect("other")
    reader.publish("a/b", "x", 2)
    (message,) = reader.messages()
    assert message.qos == 1
    assert sorted(message.properties[Property.SUBSCRIPTION_ID]) == [1, 300]


@pytest.mark.parametrize(("handling", "first", "again"), [(0, ["x"], ["x"]), (1, ["x"], []), (2, [], [])])
def test_retain_handling(handling: int, first: list[str], again: list[str]) -> None:
    broker, _ = memory_broker()
    peer = Peer(broker)
    peer.connect()
    peer.publish("a", "x", retain=True)
    wanted = Subscription("a", retain_handling=handling)
    for expected in (first, again):
        peer.subscribe(wanted)
        assert peer.payloads() == expected


def test_the_retain_flag_says_whether_a_message_is_old_unless_asked_otherwise() -> None:
    broker, _ = memory_broker()
    plain, bridge = Peer(broker), Peer(broker)
    for peer in (plain, bridge):
        peer.connect()
    plain.subscribe("a")
    bridge.subscribe(Subscription("a", retain_as_published=True))
    plain.publish("a", "x", retain=True)
    assert [message.retain for message in plain.messages()] == [False]
    assert [message.retain for message in bridge.messages()] == [True]
    plain.subscribe("a")
    assert [message.retain for message in plain.messages()] == [True]


def test_no_local_leaves_out_ones_own_messages_only() -> None:
    broker, _ = memory_broker()
    one, other = Peer(broker), Peer(broker)
    one.connect("one")
    other.connect("other")
    one.subscribe(Subscription("a", no_local=True))
    one.publish("a", "own")
    other.publish("a", "foreign")
    assert one.payloads() == ["foreign"]
    one.subscribe("+")
    one.publish("a", "own")
    assert one.payloads() == ["own"], "the other subscription wants it"


def test_wildcards_do_not_reach_topics_with_a_dollar() -> None:
    broker, _ = memory_broker()
    peer = Peer(broker)
    peer.connect()
    peer.subscribe("#", "+/x")
    peer.publish("$SYS/x", "no")
    peer.subscribe("$SYS/#")
    peer.publish("$SYS/x", "yes")
    assert peer.payloads() == ["yes"]


def test_a_message_is_acknowledged_once_it_is_safe() -> None:
    broker, upstream = memory_broker()
    peer = Peer(broker)
    peer.connect()
    upstream.holds = True
    peer.send(Publish("a", b"x", 1, packet_id=4), Publish("a", b"x", 2, packet_id=5))
    assert peer.read() == []
    peer.send(Publish("a", b"x", 2, dup=True, packet_id=5))
    upstream.settle()
    assert peer.read() == [Puback(4), Pubrec(5)]


def test_a_refusal_has_a_reason_where_the_protocol_has_room_for_it() -> None:
    for level, reason in ((4, 0), (5, Reason.TOPIC_NAME_INVALID)):
        broker, upstream = memory_broker()
        peer = Peer(broker, level)
        peer.connect()
        upstream.holds = True
        peer.send(Publish("a", b"x", 1, packet_id=4))
        upstream.settle(Reason.TOPIC_NAME_INVALID)
        assert peer.read() == [Puback(4, reason)]


def test_topic_aliases() -> None:
    broker, _ = memory_broker()
    peer = Peer(broker)
    assert peer.connect().properties[Property.TOPIC_ALIAS_MAXIMUM] == 100
    peer.subscribe("#")
    peer.send(Publish("a/b", b"1", properties={Property.TOPIC_ALIAS: 3}))
    peer.send(Publish("", b"2", properties={Property.TOPIC_ALIAS: 3}))
    assert [message.topic for message in peer.messages()] == ["a/b", "a/b"]
    peer.send(Publish("", b"3", properties={Property.TOPIC_ALIAS: 4}))
    assert peer.take(Disconnect).reason == Reason.TOPIC_ALIAS_INVALID


def test_messages_and_their_properties_end_in_time() -> None:
    broker, _ = memory_broker()
    writer, reader = Peer(broker), Peer(broker)
    writer.connect()
    session = {Property.SESSION_EXPIRY: 100}
    reader.connect("r", properties=session)
    reader.subscribe("a", qos=1)
    reader.send(Disconnect())
    more = {Property.CONTENT_TYPE: "text/plain", Property.USER_PROPERTY: (("k", "v"),)}
    writer.publish("a", "short", 1, properties={Property.MESSAGE_EXPIRY: 5})
    writer.publish("a", "long", 1, properties={Property.MESSAGE_EXPIRY: 50, **more})
    broker.tick(20)
    reader = Peer(broker)
    assert reader.connect("r", False, properties=session).session_present
    (message,) = reader.messages()
    assert message.payload == b"long"
    assert message.properties == {Property.MESSAGE_EXPIRY: 30, **more}


def test_sessions_end_when_they_said_they_would() -> None:
    broker, _ = memory_broker()
    Peer(broker).connect("r", properties={Property.SESSION_EXPIRY: 10})
    broker.sessions["r"].connection.end("lost", will=True)  # type: ignore[union-attr]
    broker.tick(9)
    assert "r" in broker.sessions
    broker.tick(10)
    assert "r" not in broker.sessions


def test_a_client_that_is_silent_is_dropped_with_its_will() -> None:
    broker, upstream = memory_broker()
    peer = Peer(broker)
    peer.connect("r", keep_alive=10, will=Will("a", b"gone"))
    broker.tick(14)
    peer.send(Pingreq())
    assert peer.take(Pingresp)
    broker.tick(28)
    assert not upstream.ends
    broker.tick(30)
    assert peer.take(Disconnect).reason == Reason.KEEP_ALIVE_TIMEOUT
    assert upstream.ends == [("r", True)]


def test_a_shared_subscription_gives_each_message_to_one() -> None:
    broker, _ = memory_broker()
    peers = [Peer(broker) for _ in range(3)]
    for peer in peers:
        peer.connect()
        peer.subscribe("$share/g/a/+")
    for number in range(6):
        peers[0].publish("a/b", str(number))
    assert [len(peer.payloads()) for peer in peers] == [2, 2, 2]
    peers[1].send(Unsubscribe(1, ("$share/g/a/+", "b")))
    assert peers[1].take(Unsuback).reasons == (0, Reason.NO_SUBSCRIPTION_EXISTED)
    peers[0].publish("a/b", "x")
    assert sorted(len(peer.payloads()) for peer in peers) == [0, 0, 1]


def test_filters_that_are_none_are_refused_one_by_one() -> None:
    for level, reason in ((5, Reason.TOPIC_FILTER_INVALID), (4, 0x80)):
        broker, _ = memory_broker(Limits(subscriptions=2))
        peer = Peer(broker, level)
        peer.connect()
        assert peer.subscribe("a/#/b", "a", qos=1) == (reason, 1)
        more = peer.subscribe("b", "c")
        assert more == (0, Reason.QUOTA_EXCEEDED if level == 5 else 0x80)


def test_a_client_that_takes_small_packets_only() -> None:
    broker, _ = memory_broker()
    peer = Peer(broker)
    peer.connect(properties={Property.MAXIMUM_PACKET_SIZE: 50})
    peer.subscribe("a", qos=1)
    for qos in (0, 1):
        peer.publish("a", "x" * 60, qos)
        peer.publish("a", "short", qos)
    assert peer.payloads() == ["short", "short"]


# -- bad input: the offender alone is dropped ------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("stream", "reason"),
    [
        (encode(Pingreq(), 5), None),
        (b"GET / HTTP/1.1\r\n\r\n", None),
        (b"\x10\xff\xff\xff\x7f\0\4MQTT", None),
        (b"\x10\x0c\0\4MQTT\6\2\0\0\0\0", 0x01),
    ],
)
def test_what_is_no_connect(stream: bytes, reason: int | None) -> None:
    broker, _ = memory_broker()
    peer = Peer(broker, 4)
    peer.raw(stream)
    assert peer.connection.over
    answers = [packet for packet in peer.got if isinstance(packet, Connack)]
    assert [answer.reason for answer in answers] == ([] if reason is None else [Reason.UNSUPPORTED_VERSION])
    assert not broker.connections


def test_who_does_not_connect_in_time() -> None:
    broker, _ = memory_broker()
    peer = Peer(broker)
    broker.tick(9)
    assert not peer.connection.over
    broker.tick(11)
    assert peer.connection.over


def test_a_client_that_never_reads_is_dropped_and_others_notice_nothing() -> None:
    broker, _ = memory_broker(Limits(queued=50, window=10, unread_bytes=1_000))
    lazy, quick, writer = Peer(broker, 4), Peer(broker, 4), Peer(broker)
    for peer in (lazy, quick, writer):
        peer.connect()
    lazy.subscribe("a", qos=1)
    quick.subscribe("a", qos=1)
    for number in range(100):
        writer.publish("a", str(number), 1)
        quick.read()
        lazy.connection.written(congested=True)  # the driver could not get rid of it
    assert lazy.connection.over.startswith("quota exceeded")
    assert quick.payloads() == [str(number) for number in range(100)]


def test_a_subscription_to_much_that_is_retained_comes_in_portions() -> None:
    broker, _ = memory_broker(Limits(replay=100))
    peer, other = Peer(broker), Peer(broker)
    peer.connect()
    other.connect()
    for number in range(1_000):
        peer.publish(f"a/{number}", "x", retain=True)
    peer.connection.received(encode(Subscribe(1, (Subscription("#"),)), 5), 0)
    assert broker.replay(0)
    assert len(peer.connection.out) <= 102
    assert len(peer.messages()) == 1_000


def test_large_retained_messages_do_not_overflow_a_subscribers_queue() -> None:
    broker, _ = memory_broker(Limits(window=20, queued_bytes=1_000))
    peer = Peer(broker)
    peer.connect()
    for number in range(40):
        peer.publish(f"camera/{number}", "x" * 100, qos=1, retain=True)
    peer.subscribe("#", qos=1)
    assert len(peer.messages()) == 40


def test_a_connection_that_starts_twice() -> None:
    broker, _ = memory_broker()
    peer = Peer(broker)
    peer.connect()
    with pytest.raises(StopIteration):
        peer.connect()
    assert peer.take(Disconnect).reason == Reason.PROTOCOL_ERROR


class Rights:
    """Users read the topics that begin with their names."""

    def may(self, user: str, topic: str, *, write: bool) -> bool:
        return topic.startswith(user)


def let_in(peer: Peer, packet: Connect, user: str) -> None:
    """What the driver does after it has checked the password."""
    peer.send(packet)
    assert peer.connection.login == packet
    peer.connection.admit(packet, user, 0)


def test_users_hear_what_they_may_in_all_ways() -> None:
    broker, _ = memory_broker(wants_login=True)
    broker.access = Rights()
    one, two, other = (Peer(broker) for _ in range(3))
    for peer, user in ((one, "a"), (two, "a"), (other, "b")):
        let_in(peer, Connect(5, ""), user)
        peer.subscribe("#", "$share/g/#")
        peer.read()
    other.publish("a/kept", "x", retain=True)
    for number in range(4):
        other.publish("a/b", str(number))
    other.publish("b", "own")
    assert [len(peer.payloads()) for peer in (one, two, other)] == [5 + 3, 5 + 2, 2]
    for peer, expected in ((one, ["x"]), (other, [])):
        peer.subscribe("a/kept")
        assert peer.payloads() == expected


def test_a_subscription_without_the_right_is_reported_until_that_is_granted() -> None:
    broker, _ = memory_broker(wants_login=True)
    broker.access = Rights()
    said: list[str] = []
    broker.on_denied = lambda client, why: said.append(why)
    broker.on_allowed = said.append
    broker.how_to_allow = how_to_allow
    plug, sender = Peer(broker), Peer(broker)
    let_in(plug, Connect(5, "fan"), "plug")
    let_in(sender, Connect(5, ""), "cmnd")
    plug.subscribe("#", "$share/g/cmnd/plug.1/#")
    for topic in ("cmnd/plug.1/POWER", "cmnd/plug.1/POWER", "cmnd/other"):
        sender.publish(topic, "on")
    denial = "plug may not read all of cmnd/plug.1/#"
    remedy = "; to allow it: kv grant plug read 'mqtt.cmnd.plug:.1.#'"
    assert said == [denial + remedy, f"{denial}, so it did not get a message to cmnd/plug.1/POWER{remedy}"]
    said.clear()
    broker.access = None
    broker.review(lambda user: False)
    broker.access = Rights()
    broker.review(lambda user: False)
    assert said == ["fan", denial + remedy]


def test_a_session_is_for_its_user_only() -> None:
    broker, _ = memory_broker(wants_login=True)
    first, second, third = (Peer(broker) for _ in range(3))
    stays = Connect(5, "c", False, properties={Property.SESSION_EXPIRY: 100})
    let_in(first, stays, "anna")
    let_in(second, stays, "bert")
    assert second.connection.over.startswith("not authorized")
    assert not first.connection.over
    first.send(Disconnect())
    let_in(third, stays, "bert")
    assert not third.take(Connack).session_present, "what waited for anna is not for bert"


def test_all_unacknowledged_messages_are_resent_through_a_smaller_window() -> None:
    broker, _ = memory_broker()
    first = Peer(broker, acks=False)
    first.connect("r", properties={Property.SESSION_EXPIRY: 100})
    first.subscribe("a", qos=1)
    for payload in "123":
        first.publish("a", payload, 1)
    second = Peer(broker)
    second.connect("r", False, properties={Property.RECEIVE_MAXIMUM: 1})
    assert second.payloads() == ["1", "2", "3"]


def test_no_suback_follows_a_disconnect() -> None:
    peer = Peer(memory_broker()[0])
    peer.connect()
    peer.send(Subscribe(1, (Subscription("$share/g/a", no_local=True),)))
    assert peer.read() == [Disconnect(Reason.PROTOCOL_ERROR)]
