"""The first use of a topic below ``kv/``, at a broker that does not follow the tree's values yet."""

from contextlib import asynccontextmanager

import anyio
import pytest

from kvagents.mqtt.codec import Publish
from kvagents.mqtt.io.serve import Options, Parts
from kvnode.core.path import Path
from kvnode.model.sources import Source
from tests.agents.mqtt.peer import Peer
from tests.support.virtual_node import VirtualNode, anyio_backend

__all__ = ["anyio_backend"]
pytestmark = pytest.mark.anyio
LAMP = Source("gpio/house", Path.parse("agent.gpio.house.lamp"), None, "light", None, Path.parse("home.lamp.set"))


@asynccontextmanager
async def served():
    node = VirtualNode({"home.temp": 21.5, "home.name": "x", "mqtt.old": "1", "@.sources.home.lamp": LAMP.value()})
    async with node.connect("mqtt") as kv, anyio.create_task_group() as tasks:
        parts = Parts(Options((), ()), kv, None, wants_login=False)
        tasks.start_soon(parts.link.run)
        await anyio.sleep(1)
        peer = Peer(parts.broker)
        peer.connect()
        yield node, parts, peer
        tasks.cancel_scope.cancel()


async def heard(peer):
    """Return all messages so far, after waiting a second."""
    peer.read()
    await anyio.sleep(1)
    return [(one.topic, one.payload, one.retain) for one in peer.read() if isinstance(one, Publish)]


async def test_devices_alone_need_no_values():
    async with served() as (node, parts, peer):
        peer.subscribe("old")
        peer.send(Publish("live", b"2", 0, False))
        await anyio.sleep(1)
        assert node.sent == [("mqtt.live", "2")]
        assert [message.topic for message in parts.broker.upstream.retained(("#",)) if message] == ["old"]


@pytest.mark.parametrize("filter", ["kv/home/temp", "+/home/temp"])
async def test_the_first_subscriber_gets_the_value_once_and_then_its_changes(filter):
    async with served() as (node, _, peer):
        peer.subscribe(filter)
        assert await heard(peer) == [("kv/home/temp", b"21.5", True)]
        node.put("home.temp", 22)
        assert (await heard(peer))[1:] == [("kv/home/temp", b"22", False)]


async def test_the_first_message_has_the_type_of_the_present_value():
    async with served() as (node, _, peer):
        peer.send(Publish("kv/home/name", b"12", 0, False))
        await anyio.sleep(1)
        assert node.at("home.name") == "12"


async def test_the_first_use_without_a_node_still_commands_and_subscribes():
    async with served() as (node, parts, peer):
        node.away = True
        await anyio.sleep(1)
        peer.subscribe("kv/home/temp")
        peer.send(Publish("kv/home/lamp", b"ON", 0, False))
        assert not parts.broker.upstream.is_full
        node.away = False
        assert await heard(peer) == [("kv/home/temp", b"21.5", False)]
        parts.broker.upstream.tick(parts.broker.now + 60)
        await anyio.sleep(1)
        assert (node.at("home.lamp"), node.at("home.lamp.set")) == (None, True)


async def test_a_refused_message_with_qos_0_is_reported(caplog):
    async with served() as (node, _, peer):
        node.refuses.add(Path.parse("mqtt.live"))
        await anyio.sleep(1)
        peer.send(Publish("live", b"2", 0, False))
        await anyio.sleep(1)
    assert "refused: a message to live" in caplog.text
