"""Brokers of the last release beside today's, and the upgrade of a folder."""

from contextlib import ExitStack, closing
from itertools import product

import pytest

from kvagents.mqtt.codec import Connect, Property, Publish, Subscribe, Subscription, Will
from kvnode.testing.processes import NodeProcess
from tests.agents.mqtt.brokers import BrokerProcess
from tests.agents.mqtt.comparison.wire import Wire, drain
from tests.support.releases import LAST_RELEASE, environment_of, unpacked

pytestmark = [pytest.mark.slow, pytest.mark.integration, pytest.mark.needs("git:history")]


def next_message(wire: Wire) -> Publish:
    wire.read_until(lambda: bool(wire.messages))
    return wire.messages.pop(0)


def subscriber(broker: BrokerProcess, connect: Connect, topic: str) -> Wire:
    wire = Wire(broker.port, connect)
    wire.request(Subscribe(0, (Subscription(topic, 2),)))
    drain(wire)
    return wire


def check_exchange(source: BrokerProcess, target: BrokerProcess, topic: str) -> None:
    writer = Wire(source.port, Connect(5, topic, will=Will(topic, b"offline", 1, True)))
    with closing(writer), closing(subscriber(target, Connect(5, ""), topic)) as reader:
        cases = product((True, False), range(3), (b"on", b""), ({}, {Property.RESPONSE_TOPIC: "reply"}))
        for retain, qos, payload, properties in cases:
            if properties and not payload:
                continue
            writer.request(Publish(topic, payload, qos, retain, properties=properties))
            drain(writer)
            message = next_message(reader)
            assert (message.payload, dict(message.properties)) == (payload, properties)
            if not properties:
                assert message.qos <= qos
        writer.vanish()
        assert next_message(reader).payload == b"offline"


def test_messages_wills_and_sessions_pass_between_releases(tmp_path):
    release = environment_of(unpacked(LAST_RELEASE, tmp_path))
    with ExitStack() as stack:
        attic = stack.enter_context(NodeProcess("attic", tmp_path, env=release))
        cellar = stack.enter_context(NodeProcess("cellar", tmp_path, peers=[attic.address]))
        old = stack.enter_context(BrokerProcess(attic, tmp_path, "--data", f"{tmp_path}/broker", env=release))
        new = stack.enter_context(BrokerProcess(cellar, tmp_path))
        check_exchange(new, old, "down")
        check_exchange(old, new, "up")

        resume = Connect(4, "gate", clean_start=False)
        gate = subscriber(old, resume, "gate/#")
        sender = stack.enter_context(closing(Wire(new.port, Connect(4, ""))))
        sender.request(Publish("gate/set", b"open", 1, True))
        assert next_message(gate).payload == b"open"
        gate.leave()
        old.stop()
        sender.request(Publish("gate/mode", b"night", 1, True))
        attic.kv("wait", "mqtt.gate.mode", "--timeout", "30")
        old.env = None
        old.start()
        gate = Wire(old.port, resume)
        gate.read_until(lambda: bool(gate.messages))
        drain(gate)
        gate.leave()
        assert [message.payload for message in gate.messages] == [b"night"]

        old.stop()
        old.env = release
        old.start()
        with closing(Wire(old.port, resume)) as gate:
            assert gate.answers == ["connected 0, session True"]


def test_messages_and_wills_with_an_expiry_interval_pass_the_last_release(tmp_path):
    """The old host lies between two new ones. Its own subscribers get each payload as before."""
    release = environment_of(unpacked(LAST_RELEASE, tmp_path))
    expiry = {Property.MESSAGE_EXPIRY: 86_400}
    with ExitStack() as stack:
        hall = stack.enter_context(NodeProcess("hall", tmp_path, env=release))
        brokers = [stack.enter_context(BrokerProcess(hall, tmp_path, env=release))]
        for name in ("attic", "cellar"):
            node = stack.enter_context(NodeProcess(name, tmp_path, peers=[hall.address], args=["--no-discover"]))
            brokers.append(stack.enter_context(BrokerProcess(node, tmp_path)))
        old, source, new = brokers
        readers = [stack.enter_context(closing(subscriber(one, Connect(5, ""), "gate"))) for one in (old, new)]
        will = Will("gate", b"offline", 1, False, expiry)
        writer = stack.enter_context(closing(Wire(source.port, Connect(5, "gate", will=will))))
        for retain, qos in product((True, False), range(3)):
            writer.request(Publish("gate", b"open", qos, retain, properties=expiry))
            drain(writer)
            at_old, at_new = map(next_message, readers)
            assert [(one.payload, one.qos) for one in (at_old, at_new)] == [(b"open", qos)] * 2
            assert Property.MESSAGE_EXPIRY in at_new.properties
        writer.vanish()
        at_old, at_new = map(next_message, readers)
        assert (at_old.payload, at_new.payload) == (b"offline", b"offline")
        assert Property.MESSAGE_EXPIRY in at_new.properties
        check_exchange(old, new, "up")
