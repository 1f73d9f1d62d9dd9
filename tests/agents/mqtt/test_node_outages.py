"""Live messages while a broker's node is stalled or away: a real broker, node and agents, in virtual time."""

from __future__ import annotations

import json
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path as FilePath
from typing import Any

import anyio
import pytest

from kvagents.mqtt.agent import Mqtt
from kvagents.mqtt.codec import Puback
from kvagents.mqtt.io.serve import CLIENT_OPTIONS, Options, Parts
from kvagents.mqtt.io.unsent_file import NAME, UnsentFile
from kvagents.mqtt.report_times import MAY_BE_LOST
from kvagents.mqtt.tree import backlog, losses
from kvagents.rules.agent import Rules
from kvnode.client import FollowStream
from kvnode.codec.client_messages import EventRows
from kvnode.data.clock import Clock, running_on
from tests.agents.mqtt.peer import Peer
from tests.agents.mqtt.test_lifecycle import entries_for
from tests.support.virtual_node import VirtualNode, anyio_backend, running, wall

__all__ = ["anyio_backend"]
pytestmark = [pytest.mark.anyio, pytest.mark.slow]

SETTLED_S = 20
VALUES = {
    "agent.mqtt.house.leak": {"topic": "cellar/leak", "kind": "problem", "dest": "home.leak"},
    "agent.mqtt.house.power": {"topic": "meter", "dest": "home.power"},
    "agent.mqtt.house.remote": {"topic": "remote", "kind": "button", "dest": "home.remote"},
}
OUTAGES = ["stall", "restart", "stall, then restart"]


@asynccontextmanager
async def broker(tree: VirtualNode, folder: FilePath | None = None) -> AsyncIterator[Parts]:
    with running_on(Clock(lambda: wall().timestamp())):
        async with tree.connect("mqtt", options=CLIENT_OPTIONS) as kv, anyio.create_task_group() as tasks:
            parts = Parts(Options([], []), kv, None, wants_login=False)
            if folder is not None:
                unsent = UnsentFile(folder, parts.outbox)
                await unsent.load()
                tasks.start_soon(unsent.run)
            tasks.start_soon(parts.link.run)
            tasks.start_soon(parts.report.run, kv, "", {})
            tasks.start_soon(parts.server.run, [], 1)
            await anyio.sleep(1)
            yield parts
            tasks.cancel_scope.cancel()


class Device(Peer):
    def __init__(self, parts: Parts, name: str = "sensor") -> None:
        super().__init__(parts.broker)
        self.connect(name)

    async def says(self, topic: str, payload: str, qos: int = 1, *, retain: bool = False) -> None:
        self.broker.now = anyio.current_time()
        self.publish(topic, payload, qos, retain)
        await anyio.sleep(0.5)


@asynccontextmanager
async def outage(tree: VirtualNode, kind: str, seconds: float) -> AsyncIterator[None]:
    """The block runs at the beginning of the outage."""
    if kind == "restart":
        tree.away = True
        await anyio.sleep(0.1)
        yield
        await anyio.sleep(seconds)
    else:
        with tree.stalled():
            yield
            await anyio.sleep(seconds)
            tree.away = kind != "stall"
    tree.away = False
    await anyio.sleep(SETTLED_S)


async def verdict(tree: VirtualNode, path: str) -> str:
    async with tree.connect() as kv:
        with running_on(Clock(lambda: wall().timestamp())):
            return str((await kv.point(path)).verdict)


@pytest.mark.parametrize("seconds", [10, 100])
@pytest.mark.parametrize("qos", [0, 1])
@pytest.mark.parametrize("kind", OUTAGES)
async def test_a_report_arrives_after_the_outage(kind: str, qos: int, seconds: int) -> None:
    tree = VirtualNode(VALUES)
    async with running(Mqtt(), tree), broker(tree) as parts:
        sensor = Device(parts)
        await sensor.says("cellar/leak", "false")
        async with outage(tree, kind, seconds):
            await sensor.says("cellar/leak", "true", qos)
        assert (tree.at("home.leak"), await verdict(tree, "home.leak"), tree.errors()) == (True, "fresh", [])
        assert sensor.read() == [Puback(7)] * (1 + qos)


@pytest.mark.parametrize("kind", OUTAGES)
async def test_the_broker_serves_its_clients_meanwhile(kind: str) -> None:
    tree = VirtualNode()
    async with broker(tree) as parts:
        camera, screen = Device(parts), Device(parts, "screen")
        screen.subscribe("#")
        async with outage(tree, kind, 0):
            await camera.says("picture", "first")
            await anyio.sleep(4)
            for _ in range(6):
                await camera.says("picture", "x" * 900_000)
                assert screen.messages()
            assert camera.read() == [Puback(7)] * 7
        assert screen.messages() == []


@pytest.mark.parametrize("retain", [False, True])
@pytest.mark.parametrize(
    ("kind", "seconds", "command_age", "moves"),
    [
        ("stall", 10, 60, True),
        ("stall", 10, 5, False),
        ("stall", 100, 60, False),
        ("restart", 10, 60, True),
        ("restart", 10, 5, False),
        ("restart", 100, 60, False),
    ],
)
async def test_a_late_press_moves_no_door(kind: str, seconds: int, command_age: int, moves: bool, retain: bool) -> None:
    if retain and kind == "stall" and seconds < 30:
        command_age, moves = 60, True  # a write in the node's socket has only its deadline
    gate = {"command_topic": "gate", "kind": "switch", "state": "home.gate", "src": True, "command_age": command_age}
    rule = {"when": "home.remote", "do": {"home.gate": True}}
    door = {"agent.mqtt.house.gate": gate, "@.about.home.gate": {"type": "door"}, "agent.rules.house.open": rule}
    tree = VirtualNode(VALUES | door)
    async with running(Mqtt(), tree), running(Rules(), tree), broker(tree) as parts:
        remote = Device(parts)
        await anyio.sleep(700)
        async with outage(tree, kind, seconds):
            await remote.says("remote", "single", retain=retain)
        assert [path for path, _ in tree.sent if path == "mqtt.gate"] == ["mqtt.gate"] * moves


@pytest.mark.parametrize(("seconds", "heard"), [(10, ["single"]), (100, [])])
async def test_other_listeners_get_a_message_only_while_it_may_act(seconds: int, heard: list[str]) -> None:
    tree = VirtualNode({"agent.rules.house.ring": {"when": "mqtt.remote", "do": {"home.bell": "single"}}})
    async with running(Rules(), tree), broker(tree) as parts, broker(tree) as other:
        remote, listener = Device(parts), Device(other, "listener")
        listener.subscribe("remote")
        await anyio.sleep(30)
        async with outage(tree, "restart", seconds):
            await remote.says("remote", "single")
        assert (listener.payloads(), tree.written("home.bell")) == (heard, heard)


async def test_a_press_that_may_have_arrived_does_not_act_twice() -> None:
    tree = VirtualNode(VALUES)
    async with running(Mqtt(), tree), broker(tree) as parts:
        remote = Device(parts)
        await anyio.sleep(0.2)
        await remote.says("remote", "single", qos=0)
        async with outage(tree, "restart", 2):
            assert tree.written("home.remote") == ["single"]
        assert [path for path, _ in tree.sent].count("mqtt.remote") == 2
        assert tree.written("home.remote") == ["single"]


@pytest.mark.parametrize(("seconds", "commands"), [(10, 1), (100, 0)])
async def test_a_held_command_expires_but_a_value_does_not(seconds: int, commands: int) -> None:
    fan = {"command_topic": "fan", "kind": "switch", "state": "home.fan", "src": True}
    tree = VirtualNode({"agent.mqtt.house.fan": fan})
    async with running(Mqtt(), tree), broker(tree) as parts:
        phone = Device(parts)
        await phone.says("kv/home/level", "1")
        async with outage(tree, "restart", seconds):
            await phone.says("kv/home/fan", "ON")
            await phone.says("kv/home/level", "2")
        assert (len(tree.written("home.fan.set")), tree.at("home.level")) == (commands, 2)
        assert ["it is a command" in error for error in tree.errors()] == [True] * (1 - commands)


async def test_a_new_message_takes_the_backlog_of_its_topic_along() -> None:
    tree = VirtualNode()
    async with broker(tree) as parts:
        sensor = Device(parts)
        tree.away = True
        await anyio.sleep(0.1)
        await sensor.says("a", "old")
        tree.away = False
        await anyio.sleep(1)
        await sensor.says("a", "new")
        assert tree.sent == [("mqtt.a", "old"), ("mqtt.a", "new")]


async def test_a_late_report_does_not_replace_a_newer_one() -> None:
    tree = VirtualNode(VALUES)
    async with running(Mqtt(), tree), broker(tree) as parts:
        sensor = Device(parts)
        async with outage(tree, "restart", 10):
            await sensor.says("cellar/leak", "true", retain=True)
            await sensor.says("cellar/leak", "false")
        assert (tree.at("home.leak"), await verdict(tree, "home.leak")) == (False, "fresh")


async def test_a_meter_does_not_push_out_a_single_report(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(backlog, "MAX_BACKLOG", 5)
    tree = VirtualNode(VALUES)
    async with running(Mqtt(), tree), broker(tree) as parts:
        sensor = Device(parts)
        async with outage(tree, "restart", 0):
            await sensor.says("cellar/leak", "true")
            for watts in range(20):
                await sensor.says("meter", str(watts))
        assert (tree.at("home.leak"), tree.at("home.power")) == (True, 19)
        assert [await verdict(tree, path) for path in ("home.leak", "home.power")] == ["fresh", "fresh"]
        assert ["messages to meter are lost" in error for error in tree.errors()] == [True]


def adopted_leak() -> dict[str, Any]:
    entity = {"name": None, "unique_id": "leak", "state_topic": "cellar/leak", "device_class": "moisture"}
    entity |= {"payload_on": "true", "payload_off": "false", "expire_after": 86400}
    entity |= {"device": {"identifiers": ["cellar"], "name": "cellar"}}
    messages = {"homeassistant/binary_sensor/leak/config": json.dumps(entity)}
    return {"mqtt.homeassistant.binary_sensor.leak.config": json.dumps(entity), **entries_for(messages)}


@pytest.mark.parametrize("record_bytes", [losses.MAX_RECORD_BYTES, 0])
@pytest.mark.parametrize("is_adopted", [False, True])
async def test_a_value_whose_report_is_lost_is_unknown_until_the_next(
    is_adopted: bool, record_bytes: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(backlog, "MAX_BACKLOG", 5)
    monkeypatch.setattr(losses, "MAX_RECORD_BYTES", record_bytes)
    tree = VirtualNode(adopted_leak() if is_adopted else VALUES)
    async with broker(tree) as parts:
        sensor = Device(parts)
        async with running(Mqtt(), tree, wait_s=5):
            await sensor.says("cellar/leak", "false")
            await anyio.sleep(2)
            (leak,) = [str(path) for path, value in tree.entries.items() if path[0] == "home" and value is False]
            async with outage(tree, "restart", 0):
                for topic in ("cellar/leak", *"abcde"):
                    await sensor.says(topic, "true")
            assert await verdict(tree, leak) == f"unknown: {MAY_BE_LOST}"
        async with running(Mqtt(), tree, wait_s=SETTLED_S):
            assert await verdict(tree, leak) == f"unknown: {MAY_BE_LOST}"
            await sensor.says("cellar/leak", "false")
            assert await verdict(tree, leak) == "fresh"
        async with running(Mqtt(), tree, wait_s=SETTLED_S):
            assert await verdict(tree, leak) == "fresh"


async def test_a_value_is_unknown_when_the_node_has_dropped_events_for_a_slow_agent() -> None:
    tree = VirtualNode(VALUES)
    async with running(Mqtt(), tree) as agent:
        await tree.send("mqtt.cellar.leak", "false")
        await anyio.sleep(SETTLED_S)
        (stream,) = [one for one in agent._kv._session._streams.values() if isinstance(one, FollowStream)]
        stream.feed(EventRows(0, (), lost=1), 0)
        await anyio.sleep(1)
        assert await verdict(tree, "home.leak") == f"unknown: {MAY_BE_LOST}"


async def test_a_broker_that_stops_with_a_backlog_reports_the_loss_at_its_next_start(tmp_path: FilePath) -> None:
    tree = VirtualNode(VALUES)
    async with running(Mqtt(), tree):
        async with broker(tree, tmp_path) as parts:
            sensor = Device(parts)
            await sensor.says("cellar/leak", "false")
            await sensor.says("meter", "5")
            tree.away = True
            await anyio.sleep(0.1)
            await sensor.says("cellar/leak", "true")
        assert (tmp_path / NAME).read_text() == '["cellar/leak"]'
        tree.away = False
        async with broker(tree, tmp_path):
            await anyio.sleep(SETTLED_S)
        assert await verdict(tree, "home.leak") == f"unknown: {MAY_BE_LOST}"
        assert await verdict(tree, "home.power") == "fresh"
        assert not (tmp_path / NAME).exists()
