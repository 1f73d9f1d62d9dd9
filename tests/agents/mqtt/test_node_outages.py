"""Live messages while a broker's node is stalled or away: a real broker, node and agents, in virtual time."""

from __future__ import annotations

import json
import shutil
import sqlite3
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, closing
from itertools import groupby, product
from pathlib import Path as FilePath
from typing import Any

import anyio
import pytest

from kvagents.framework.link import OVERFLOW_S
from kvagents.framework.tree import writer
from kvagents.mqtt.agent import Mqtt
from kvagents.mqtt.codec import Puback
from kvagents.mqtt.io.serve import CLIENT_OPTIONS, Options, Parts
from kvagents.mqtt.io.unsent_file import MESSAGES, UnsentFile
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
                unsent = UnsentFile(folder, parts.upstream)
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


LEAK_RULE = {"agent.rules.house.leak": {"while": "home.leak", "do": {"home.log": "wet"}, "else": {"home.log": "dry"}}}


def changes(values: list[Any]) -> list[Any]:
    return [value for value, _ in groupby(values)]


async def flood(sensor: Device, ways: tuple[bool, bool]) -> None:
    """Report a leak and its end in one burst. `ways` says which of them are retained."""
    sensor.broker.now = anyio.current_time()
    for payload, retain in zip(("true", "false"), ways, strict=True):
        sensor.publish("cellar/leak", payload, 1, retain)
    await anyio.sleep(0.5)


WAYS = list(product([False, True], repeat=2))


@pytest.mark.parametrize("ways", WAYS)
@pytest.mark.parametrize("is_adopted", [False, True])
@pytest.mark.parametrize("kind", ["none", "agent", *OUTAGES])
async def test_a_leak_that_ends_at_once_is_read_once(kind: str, is_adopted: bool, ways: tuple[bool, bool]) -> None:
    tree = VirtualNode(adopted_leak() if is_adopted else VALUES)
    async with broker(tree) as parts:
        sensor = Device(parts)
        async with running(Mqtt(), tree, wait_s=5):
            await sensor.says("cellar/leak", "false", retain=ways[1])
            await anyio.sleep(100)
            (leak,) = [str(path) for path, value in tree.entries.items() if path[0] == "home" and value is False]
            if kind == "none":
                await flood(sensor, ways)
            elif kind != "agent":
                async with outage(tree, kind, 5):
                    await flood(sensor, ways)
            if kind != "agent":
                assert (changes(tree.written(leak)), tree.errors()) == ([False, True, False], [])
                return
        await anyio.sleep(1)
        await flood(sensor, ways)
        async with running(Mqtt(), tree, wait_s=SETTLED_S):
            assert (changes(tree.written(leak)), tree.errors()) == ([False, True, False], [])


@pytest.mark.parametrize("ways", WAYS)
@pytest.mark.parametrize("kind", OUTAGES)
@pytest.mark.parametrize("remote", ["rules", "rules and agent"])
async def test_a_leak_reaches_a_host_that_links_later(remote: str, kind: str, ways: tuple[bool, bool]) -> None:
    near = VirtualNode(VALUES | LEAK_RULE)
    far = VirtualNode()
    near.join(far)
    await anyio.sleep(1)
    async with running(Mqtt(), near if remote == "rules" else far), running(Rules(), far), broker(near) as parts:
        sensor = Device(parts)
        await sensor.says("cellar/leak", "false")
        await anyio.sleep(100)
        before = len(far.written("home.log"))

        async def link_again() -> None:
            await anyio.sleep(10.6 + 12)
            near.join(far)

        async with anyio.create_task_group() as tasks, outage(near, kind, 10):
            near.cut()
            tasks.start_soon(link_again)
            await flood(sensor, ways)
        assert (far.written("home.log")[before:], far.at("home.leak")) == (["wet", "dry"], False)


async def test_another_broker_gets_a_kept_message_once() -> None:
    near = VirtualNode()
    far = VirtualNode()
    near.join(far)
    async with broker(near) as parts, broker(far) as other:
        sensor, local, remote = Device(parts), Device(parts, "local"), Device(other, "remote")
        local.subscribe("#")
        remote.subscribe("#")
        await anyio.sleep(100)
        with near.stalled():
            near.cut()
            await sensor.says("cellar/leak", "true")
            await anyio.sleep(10)
        for _ in range(2):
            await anyio.sleep(2)
            near.cut()
            await anyio.sleep(1)
            near.join(far)
        await anyio.sleep(SETTLED_S)
        assert (local.payloads(), remote.payloads()) == (["true"], ["true"])


async def test_on_off_values_below_kv_are_all_written() -> None:
    tree = VirtualNode({"home.leak": False})
    async with broker(tree) as parts:
        sensor = Device(parts)
        await sensor.says("kv/home/level", "1")
        async with outage(tree, "restart", 5):
            for leak, level in [("true", "2"), ("false", "3")]:
                await sensor.says("kv/home/leak", leak)
                await sensor.says("kv/home/level", level)
        assert (tree.written("home.leak"), tree.written("home.level")) == ([True, False], [1, 3])


async def test_a_retained_meter_overflows_without_an_error(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(backlog, "MAX_BACKLOG", 5)
    tree = VirtualNode(VALUES)
    async with running(Mqtt(), tree), broker(tree) as parts:
        sensor = Device(parts)
        async with outage(tree, "restart", 0):
            await flood(sensor, (True, True))
            for watts in range(10, 30):
                await sensor.says("meter", str(watts), retain=True)
        assert (changes(tree.written("home.leak")), tree.at("home.power"), tree.errors()) == ([True, False], 29, [])


@pytest.mark.parametrize("ways", WAYS)
@pytest.mark.parametrize("is_crash", [False, True])
async def test_a_backlog_outlasts_a_stop_of_all(tmp_path: FilePath, is_crash: bool, ways: tuple[bool, bool]) -> None:
    """The rules start last."""
    tree = VirtualNode(VALUES | LEAK_RULE)
    first, second = tmp_path / "first", tmp_path / "second"
    first.mkdir()
    async with broker(tree, first) as parts:
        sensor = Device(parts)
        async with running(Mqtt(), tree), running(Rules(), tree):
            await sensor.says("cellar/leak", "false")
            await anyio.sleep(100)
        before = len(tree.written("home.log"))
        await anyio.sleep(1)
        tree.away = True
        await anyio.sleep(0.1)
        await flood(sensor, ways)
        shutil.copytree(first, second)
    tree.away = False
    folder = second if is_crash else first
    async with broker(tree, folder), running(Mqtt(), tree, wait_s=15), running(Rules(), tree, wait_s=SETTLED_S):
        assert (tree.written("home.log")[before:], tree.at("home.leak")) == (["wet", "dry"], False)
        assert (tree.errors(), list(folder.iterdir())) == ([], [])


async def test_a_restored_message_does_not_replace_a_newer_retained_one(tmp_path: FilePath) -> None:
    tree = VirtualNode()
    async with broker(tree, tmp_path) as parts:
        tree.away = True
        await anyio.sleep(0.1)
        await Device(parts).says("cellar/leak", "false", retain=True)
    tree.away = False
    tree.put("mqtt.cellar.leak", "true")
    async with broker(tree, tmp_path):
        await anyio.sleep(SETTLED_S)
        assert tree.at("mqtt.cellar.leak") == "true"
        assert ["messages to cellar/leak are lost" in error for error in tree.errors()] == [True]


async def test_a_damaged_backlog_is_reported(tmp_path: FilePath) -> None:
    (tmp_path / MESSAGES).write_text("damaged" * 100)
    tree = VirtualNode()
    async with broker(tree, tmp_path):
        await anyio.sleep(SETTLED_S)
        assert ["messages to some topics are lost" in error for error in tree.errors()] == [True]


async def test_the_first_format_of_the_backlog_is_handed_on(tmp_path: FilePath) -> None:
    with closing(sqlite3.connect(tmp_path / MESSAGES)) as db:
        db.executescript(FilePath(__file__).with_name("unsent-1.sql").read_text())
    tree = VirtualNode(VALUES)
    async with running(Mqtt(), tree), broker(tree, tmp_path):
        await anyio.sleep(SETTLED_S)
        assert (changes(tree.written("home.leak")), tree.at("mqtt.cellar.leak")) == ([True, False], "false")


async def test_a_script_that_reconnects_after_the_broker_gets_its_backlog() -> None:
    tree = VirtualNode()
    async with broker(tree) as parts, tree.connect(random=lambda: 1.0) as kv, kv.events("mqtt") as events:
        await anyio.sleep(30)
        async with outage(tree, "restart", 10):
            await Device(parts).says("cellar/leak", "true")
        with anyio.fail_after(1):
            assert (await anext(events)).value == "true"


async def test_an_overflow_of_the_agents_queue_is_an_error_for_an_hour(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(writer, "MOST_FLIPS", 4)
    tree = VirtualNode(VALUES)
    async with running(Mqtt(), tree), broker(tree) as parts:
        sensor = Device(parts)
        async with outage(tree, "restart", 5):
            for _ in range(20):
                await flood(sensor, (False, False))
        for _ in range(2):
            assert ["changes of home.leak are lost" in error for error in tree.errors()] == [True]
            assert await verdict(tree, "home.leak") == "fresh"
            await anyio.sleep(OVERFLOW_S * 0.6)
            await flood(sensor, (False, False))
        await anyio.sleep(SETTLED_S)
        assert tree.errors() == []


async def test_a_message_after_the_agent_has_stopped_outlasts_the_stop_of_the_house(tmp_path: FilePath) -> None:
    tree = VirtualNode(VALUES)
    async with broker(tree, tmp_path) as parts:
        sensor = Device(parts)
        async with tree.connect() as kv:
            await kv.set("@.status.agent.mqtt.house", {"agent": "mqtt/house", "state": "stopped"})
        await anyio.sleep(1)
        await sensor.says("cellar/leak", "true")
    restarted = VirtualNode(VALUES)
    async with running(Mqtt(), restarted), broker(restarted, tmp_path):
        await anyio.sleep(SETTLED_S)
        assert (restarted.at("home.leak"), restarted.errors()) == (True, [])
        assert not (tmp_path / MESSAGES).exists()
