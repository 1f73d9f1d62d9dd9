"""The expiry interval of MQTT 5 across hosts: real brokers and nodes, in virtual time."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import NamedTuple

import anyio
import pytest

from kvagents.mqtt.agent import Mqtt
from kvagents.mqtt.codec import Property, Puback, Publish, Reason, Will
from kvagents.mqtt.io.serve import Parts
from kvagents.mqtt.session.message import LONGEST_EXPIRY_S
from kvagents.mqtt.tree.view import LONGEST_LEASE_S
from kvagents.rules.agent import Rules
from kvnode.data.lateness import AGAIN
from tests.agents.mqtt.peer import Peer
from tests.agents.mqtt.test_node_outages import VALUES, broker, outage
from tests.support.virtual_node import VirtualNode, anyio_backend, running

__all__ = ["anyio_backend"]
pytestmark = [pytest.mark.anyio, pytest.mark.slow]

STAYS = {Property.SESSION_EXPIRY: 1_000}


class Host(NamedTuple):
    tree: VirtualNode
    parts: Parts

    def client(self, name: str, *filters: str, **more: object) -> Peer:
        self.parts.broker.now = anyio.current_time()
        peer = Peer(self.parts.broker)
        peer.connect(name, False, properties=STAYS, **more)
        if filters:
            peer.subscribe(*filters, qos=1)
        return peer

    def publish(self, topic: str, payload: str, expiry_s: int, *, retain: bool = False, qos: int = 1) -> Peer:
        peer = self.client(f"writer of {topic}")
        peer.publish(topic, payload, qos, retain, properties={Property.MESSAGE_EXPIRY: expiry_s})
        return peer


@asynccontextmanager
async def two_hosts() -> AsyncIterator[tuple[Host, Host]]:
    attic, cellar = VirtualNode(), VirtualNode()
    attic.join(cellar)
    async with broker(attic) as upstairs, broker(cellar) as downstairs:
        await anyio.sleep(15)
        yield Host(attic, upstairs), Host(cellar, downstairs)


def intervals(peer: Peer) -> list[tuple[str, int | None]]:
    return [(one.topic, one.properties.get(Property.MESSAGE_EXPIRY)) for one in peer.messages()]


def about(seconds: int) -> object:
    """The brokers' timers run once a second."""
    return pytest.approx(seconds, abs=2)


@pytest.mark.parametrize("qos", range(3))
@pytest.mark.parametrize("retain", [False, True])
async def test_the_interval_reaches_each_host(retain: bool, qos: int) -> None:
    async with two_hosts() as (attic, cellar):
        readers = [attic.client("near", "#"), cellar.client("far", "#")]
        for expiry_s in (60, LONGEST_EXPIRY_S):
            attic.publish("door", "open", expiry_s, retain=retain, qos=qos)
            await anyio.sleep(1)
            left_s = min(expiry_s, LONGEST_LEASE_S) if retain else expiry_s
            assert list(map(intervals, readers)) == [[("door", left_s)]] * 2


async def test_a_live_message_with_an_interval_of_0_reaches_those_who_are_connected() -> None:
    async with two_hosts() as (attic, cellar):
        readers = [attic.client("near", "#"), cellar.client("far", "#")]
        attic.publish("door", "open", 0)
        await anyio.sleep(1)
        assert list(map(intervals, readers)) == [[("door", 1)]] * 2


@pytest.mark.parametrize("retain", [False, True])
async def test_a_queued_message_counts_down_and_expires_on_another_host(retain: bool) -> None:
    async with two_hosts() as (attic, cellar):
        cellar.client("lock", "#").connection.end("asleep", will=False)
        attic.publish("short", "open", 5, retain=retain)
        attic.publish("long", "open", 60, retain=retain)
        await anyio.sleep(20)
        assert intervals(cellar.client("lock")) == [("long", 40)]


async def test_a_retained_message_counts_down_from_its_write_on_a_host_that_gets_it_late() -> None:
    async with two_hosts() as (attic, cellar):
        reader = cellar.client("far", "#")
        attic.tree.cut()
        attic.publish("door", "open", 60, retain=True)
        await anyio.sleep(20)
        attic.tree.join(cellar.tree)
        await anyio.sleep(1)
        assert intervals(reader) == [("door", about(40))]
        async with broker(cellar.tree) as restarted:
            await anyio.sleep(10)
            assert intervals(Host(cellar.tree, restarted).client("new", "door")) == [("door", about(28))]


async def test_a_retained_message_that_expires_in_a_split_is_not_passed_on_by_a_third_host() -> None:
    async with two_hosts() as (attic, cellar):
        reader, shed = cellar.client("far", "#"), VirtualNode()
        attic.tree.cut()
        attic.tree.join(shed)
        attic.publish("door", "open", 10, retain=True)
        await anyio.sleep(5)
        shed.cut()
        await anyio.sleep(15)
        shed.join(cellar.tree)
        await anyio.sleep(5)
        assert (cellar.tree.at("mqtt.door"), intervals(reader)) == ("open", [])


async def test_a_retained_message_expires_silently() -> None:
    async with two_hosts() as (attic, cellar):
        readers = [attic.client("near", "#"), cellar.client("far", "#")]
        attic.publish("door", "open", 5, retain=True)
        await anyio.sleep(10)
        assert [reader.payloads() for reader in readers] == [["open"]] * 2
        assert (cellar.tree.at("mqtt.door"), cellar.client("new", "#").messages()) == (None, [])


@pytest.mark.parametrize(("retain", "waits_s"), [(False, 10), (True, 21)])
async def test_the_wait_for_the_node_counts(retain: bool, waits_s: int) -> None:
    async with two_hosts() as (attic, cellar):
        reader = cellar.client("far", "#")
        async with outage(attic.tree, "restart", 10):
            attic.publish("short", "open", 5, retain=retain)
            attic.publish("long", "open", 60, retain=retain)
        assert intervals(reader) == [("long", about(60 - waits_s))]


async def test_a_live_message_does_not_bring_out_a_held_one_that_has_expired() -> None:
    async with two_hosts() as (attic, _):
        reader = attic.client("near", "#")
        async with outage(attic.tree, "restart", 0):
            attic.publish("door", "open", 5, retain=True)
            await anyio.sleep(10)
            attic.client("other").publish("door", "status")
        assert reader.payloads() == ["status"]


async def test_a_live_message_expires_behind_a_slow_retained_one() -> None:
    async with two_hosts() as (attic, cellar):
        readers = [attic.client("near", "#"), cellar.client("far", "#")]
        async with outage(attic.tree, "stall", 10):
            attic.publish("door", "closed", 600, retain=True)
            attic.publish("door", "open", 5)
        assert [reader.payloads() for reader in readers] == [["closed"]] * 2


@pytest.mark.parametrize("kind", ["stall", "restart"])
async def test_an_expired_message_is_a_reading_but_does_not_act(kind: str) -> None:
    tree = VirtualNode(VALUES | {"agent.rules.house.ring": {"when": "home.remote", "do": {"home.bell": True}}})
    async with running(Mqtt(), tree), running(Rules(), tree), broker(tree) as parts:
        host = Host(tree, parts)
        await anyio.sleep(30)
        for expiry_s, rings in ((5, []), (50, [True])):
            async with outage(tree, kind, 10):
                host.publish("remote", "single", expiry_s)
                host.publish("meter", str(expiry_s), expiry_s)
            assert (tree.written("home.bell"), tree.at("home.power")) == (rings, expiry_s)


async def test_an_expired_message_has_the_mark_that_older_hosts_obey() -> None:
    async with two_hosts() as (attic, cellar), cellar.tree.connect() as kv, kv.events("mqtt.door") as events:
        async with outage(attic.tree, "restart", 10):
            attic.publish("door", "open", 5)
        assert AGAIN in (await anext(events)).author


@pytest.mark.parametrize(("expiry_s", "commands"), [(5, 0), (50, 1)])
async def test_a_command_that_has_expired_is_refused(expiry_s: int, commands: int) -> None:
    gate = {"command_topic": "gate", "kind": "switch", "state": "home.gate", "src": True}
    tree = VirtualNode({"agent.mqtt.house.gate": gate})
    async with running(Mqtt(), tree), broker(tree) as parts:
        phone = Host(tree, parts).client("phone", "kv/home/gate")
        await anyio.sleep(1)
        async with outage(tree, "restart", 2):
            phone.send(Publish("kv/home/gate", b"ON", 1, packet_id=1, properties={Property.MESSAGE_EXPIRY: expiry_s}))
        assert len(tree.written("home.gate.set")) == commands
        assert phone.take(Puback) == Puback(1, 0 if commands else Reason.IMPLEMENTATION_ERROR)


@pytest.mark.parametrize("retain", [False, True])
@pytest.mark.parametrize("is_host_lost", [False, True])
async def test_the_interval_of_a_will_begins_when_it_is_published(is_host_lost: bool, retain: bool) -> None:
    async with two_hosts() as (attic, cellar):
        reader = cellar.client("far", "#")
        device = attic.client("device", will=Will("status", b"gone", 1, retain, {Property.MESSAGE_EXPIRY: 20}))
        await anyio.sleep(100)
        if is_host_lost:
            attic.tree.cut()
        else:
            device.connection.end("lost", will=True)
        await anyio.sleep(70)
        assert intervals(reader) == [("status", 20)]
        assert cellar.client("new", "#").messages() == []
