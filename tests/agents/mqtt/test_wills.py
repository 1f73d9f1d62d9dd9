"""Wills, held and large messages, and bounds on memory, with the real broker on simulated nodes in virtual time."""

from __future__ import annotations

import random
from typing import Any

import pytest

from kvagents.mqtt.codec import Disconnect, Property, Publish, Will
from kvagents.mqtt.session import Broker, Limits
from kvagents.mqtt.tree import TreeUpstream, TreeView, TypedValues
from kvagents.mqtt.tree.large import PARTS
from kvagents.mqtt.tree.node import WriteResult
from kvnode.client import Put, Uptodate
from kvnode.core.path import Path
from tests.agents.mqtt.histories import World
from tests.agents.mqtt.peer import Peer, memory_broker
from tests.agents.mqtt.sim_nodes import Time, meshed


class Host:
    """A broker whose node answers at :meth:`wait`."""

    def __init__(self, grace_s: float = 0.0) -> None:
        self.node = meshed(Time(0), "A")[0]["A"]
        self.node.reader = self
        self.problems: list[str] = []
        self._writes: list[Any] = []
        view = TreeView(TypedValues(lambda kind: None, lambda: None), lambda: self.broker.now)
        self.upstream = TreeUpstream(view, "run", 0.0, lambda _, code, why: self.problems.append(code), grace_s=grace_s)
        self.broker = self.upstream.broker = Broker(self.upstream, Limits(), lambda: "assigned")
        self.upstream.node_connected(self, "A", 0.0)
        self.upstream.apply([Uptodate()])
        self.watcher = self.client("watcher")
        self.watcher.subscribe("#")
        self.wait(1)

    def write(self, writes, author, then):
        self._writes.append((writes, author, then))

    def send(self, path, value, author, then):
        self._writes.append(([], author, then))

    def tell(self, item):
        self.upstream.apply([item])

    def wait(self, seconds: int = 0) -> None:
        for _ in range(seconds):
            self.wait()
            self.broker.tick(self.broker.now + 1)
        while self._writes:
            writes, author, then = self._writes.pop(0)
            then(WriteResult.DONE if self.node.write(writes, author) else WriteResult.CHANGED, "")

    def client(self, name: str, clean: bool = True, **more: Any) -> Peer:
        peer = Peer(self.broker)
        peer.connect(name, clean, **more)
        return peer

    def heard(self, seconds: int = 0) -> list[str]:
        self.wait(seconds)
        return self.watcher.payloads()


def test_a_metered_broker_sends_frequent_heartbeats_only_while_it_has_clients():
    host = Host()
    host.upstream.is_metered = lambda path: True
    heartbeats = []
    host.upstream.presence.host_seen = lambda name, now: heartbeats.append(now)
    host.watcher.connection.end("gone", will=False)
    host.wait(200)
    assert len(heartbeats) == 1
    host.client("device", will=will(retain=True))
    host.wait(30)
    assert len(heartbeats) == 4


def will(retain: bool, delay_s: int = 0) -> Will:
    return Will("status", b"offline", 0, retain, {Property.WILL_DELAY: delay_s} if delay_s else {})


@pytest.mark.parametrize("retain", [False, True])
@pytest.mark.parametrize(("delay_s", "expiry_s", "after_s"), [(0, 0, 0), (3, 60, 3), (9, 2, 2), (9, 0, 0)])
def test_a_will_comes_once_after_its_delay(retain, delay_s, expiry_s, after_s):
    host = Host()
    device = host.client("device", will=will(retain, delay_s), properties={Property.SESSION_EXPIRY: expiry_s})
    device.connection.end("lost", will=True)
    if after_s:
        assert host.heard(after_s - 1) == []
    assert host.heard(min(after_s, 1)) == ["offline"]
    assert host.heard(60) == []
    assert "device" not in host.upstream.presence.entries


@pytest.mark.parametrize("retain", [False, True])
def test_a_will_precedes_the_birth_of_a_restarted_program(retain):
    host = Host()
    first = host.client("hub-1", will=will(retain))
    host.wait()
    first.connection.end("lost", will=True)
    host.client("hub-2", will=will(retain)).publish("status", "online", retain=retain)
    assert host.heard(60) == ["offline", "online"]


@pytest.mark.parametrize(
    ("grace_s", "delay_s", "clean", "heard"), [(10, 0, True, []), (0, 9, False, []), (0, 9, True, ["offline"])]
)
def test_a_client_that_returns_in_time(grace_s, delay_s, clean, heard):
    host, session = Host(grace_s), {Property.SESSION_EXPIRY: 60}
    host.client("device", will=will(False, delay_s), properties=session).connection.end("lost", will=True)
    host.wait(5)
    host.client("device", clean, properties=session)
    assert host.heard(60) == heard


@pytest.mark.slow
@pytest.mark.parametrize("silent", [False, True])
def test_a_device_that_moves_between_hosts_ends_up_online(silent):
    for seed in range(8):
        world = World(seed, hosts=3, devices=1)
        (device,) = world.devices
        for step, pause_s in enumerate((0.01, 0.5, 3)):
            world.run(20 + 8 * step)
            device.leave(silent=silent)
            world.after(pause_s, device.connect)
        world.run(200)
        assert {one.last["d0/avail"] for host in world.hosts.values() for one in host.subscribers} == {b"online"}


@pytest.mark.parametrize(("is_lost", "heard"), [(False, ["open"]), (True, ["open", "offline"])])
def test_a_visit_while_the_node_is_away_is_kept(is_lost, heard):
    host = Host()
    host.upstream.node_lost()
    sensor = host.client("door", will=will(True))
    sensor.publish("door", "open", retain=True)
    sensor.connection.end("lost", will=True) if is_lost else sensor.send(Disconnect())
    host.wait(3)
    host.upstream.node_connected(host, "A", host.broker.now)
    assert host.heard(60) == heard


def test_clearing_retained_messages_spares_other_values():
    host = Host()
    host.node.write([Put(Path.parse("home.target"), 21)], "anna")
    cleaner = host.client("cleaner")
    cleaner.publish("kv/home/own", "1")
    host.wait()
    for topic in ("kv/home/target", "kv/home/own"):
        cleaner.publish(topic, "", retain=True)
    host.wait()
    cleaner.subscribe("#")
    assert cleaner.payloads() == ["21"]
    assert host.problems == ["not_cleared"]


def test_a_large_message_is_stored_in_parts_that_go_with_it():
    host, payload = Host(), random.Random(1).randbytes(3_000_000)
    gateway = host.client("gateway")
    gateway.send(Publish("devices", payload, 0, True))
    host.wait(2)
    assert [message.payload for message in host.watcher.messages()] == [payload]
    parts = [path for path in host.node.tree if path.is_below(PARTS)]
    assert all(len(host.node.shown(path).value) < 1 << 20 for path in parts)
    gateway.publish("devices", "", retain=True)
    host.wait(2)
    assert parts
    assert all(host.node.change(path).deleted for path in parts)


@pytest.mark.parametrize(("retain", "stall_s"), [(False, 2), (True, 4)])
def test_a_slow_node_holds_publishers_back(retain, stall_s):
    host = Host()
    camera = host.client("camera", keep_alive=1)
    for _ in range(20):
        camera.send(Publish("picture", bytes(1_000_000), 0, retain))
    assert host.upstream.is_full
    for _ in range(stall_s):
        host.broker.tick(host.broker.now + 1)
    assert not camera.connection.over
    host.wait()
    assert not host.upstream.is_full


def test_a_client_that_never_acknowledges_is_disconnected():
    broker, _ = memory_broker(Limits(queued_bytes=1_000))
    deaf, sender = Peer(broker, acks=False), Peer(broker)
    deaf.connect("deaf")
    sender.connect("sender")
    deaf.subscribe("#", qos=1)
    for _ in range(30):
        sender.publish("a", "x" * 100, qos=1)
    assert deaf.connection.over


def test_a_client_of_mqtt_3_1():
    broker, _ = memory_broker()
    old = Peer(broker, 3)
    assert old.connect("boiler").reason == 0
    old.subscribe("#")
    old.publish("flow", "48.5", qos=2)
    assert old.payloads() == ["48.5"]
