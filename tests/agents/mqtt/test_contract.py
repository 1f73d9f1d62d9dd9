"""The agent ``mqtt``: the contract of agents, values of messages, and bridges."""

from __future__ import annotations

import json
import zlib
from collections.abc import Awaitable, Callable
from contextlib import ExitStack

import anyio
import pytest
from anyio.abc import TaskStatus
from anyio.from_thread import start_blocking_portal

from kvagents.framework.running.agent import Agent
from kvagents.framework.testing.contract import CONTRACT, QUICK, of_two_agents_on_one_bus_one_drives
from kvagents.framework.testing.freshness import DEVICE_CONTRACT, DEVICE_OUTPUT_CONTRACT
from kvagents.framework.tree.reads import reading_at, value_at, values_below
from kvagents.mqtt.agent import Mqtt
from kvagents.mqtt.codec import Connect, Subscription
from kvagents.mqtt.io.client import connected
from kvagents.mqtt.session import Message
from kvagents.mqtt.tree.records import named
from kvhouse.testing import HouseNode
from kvnode.client import Address, Client, EventItem, Put, connect, sync
from kvnode.core.path import Path
from kvnode.testing.processes import NodeProcess
from tests.agents.mqtt.other_broker import OtherBroker
from tests.support.agents import AgentBench, AgentContract


class DeviceBench(AgentBench):
    """A device whose messages a broker has put into the tree: the retained one, and whether it is there."""

    bad_key = "topic"
    is_device = False

    def __init__(self, node: NodeProcess, name: str) -> None:
        super().__init__(node, name)
        self.kind = Mqtt()
        self.reading = Path(("home", name))
        self._count = 0
        self._later: dict[str, str] = {}

    def open(self, stack: ExitStack) -> None:
        topics = {"topic": f"{self.name}/value", "available": f"{self.name}/there"}
        self.good = {**topics, "field": "n", "dest": str(self.reading)}
        self.bad = {**self.good, "topic": "a/#"}
        self.prompt = {"stale_after": 3}

    def start_node(self) -> None:
        super().start_node()
        for what, payload in self._later.items():
            self._say(what, payload)
        self._later.clear()

    def _say(self, what: str, payload: str) -> None:
        """As a device does: it keeps what it has to say until a broker takes it."""
        if not self._node.is_running:
            self._later[what] = payload
            return
        with sync.connect(self.address) as kv:
            kv.set(Path(("mqtt", self.name, what)), payload)

    def on_off(self):
        return {"expr": "value % 2 >= 1"}

    def change(self) -> int:
        self._count += 1
        self._say("value", json.dumps({"n": self._count}))
        return self._count

    def truth(self) -> int:
        return self._count

    def override(self, command: int) -> None:
        self._count = command
        self._say("value", json.dumps({"n": command}))

    def power_on(self) -> None:
        """Its will, its birth, a state before its sensor is ready, one that is cut off, and its first real one."""
        self.lose_bus()
        self.restore_bus()
        self._say("value", json.dumps({"n": None}))
        self._say("value", '{"n": 9')
        self.override(0)

    def fall_silent(self) -> None:
        """A sensor with an empty battery leaves its retained message, and its gateway stays online."""

    def normal_states(self):
        self.restore_bus()
        for state, message in (("measuring", {"n": 1}), ("without a value", {"n": None}), ("partial", {"battery": 9})):
            self._say("value", json.dumps(message))
            yield state

    def lose_bus(self) -> None:
        self._say("there", "offline")

    def restore_bus(self) -> None:
        self._say("there", "online")


class DimmerBench(DeviceBench):
    """Such a device that also takes commands. It listens in a thread, so its node must stay up."""

    commands = (70, 30)
    obeyed = DeviceBench.truth
    on_off = None

    def open(self, stack: ExitStack) -> None:
        super().open(stack)
        self.output = {"command_topic": f"{self.name}/set", "src": f"set.{self.name}"}
        self.start_node()
        listening, _ = stack.enter_context(start_blocking_portal()).start_task(self._obey)
        stack.callback(listening.cancel)

    async def _obey(self, *, task_status: TaskStatus[None]) -> None:
        async with connect(self.address) as kv, kv.events(Path(("mqtt", self.name, "set"))) as commands:
            task_status.started()
            async for command in commands:
                if isinstance(command, EventItem):
                    await anyio.to_thread.run_sync(self.override, json.loads(command.value))

    def obey_late(self, delay_s: float) -> None:
        self.delay(self, "override", delay_s)

    @property
    def bindings(self):
        return [{**self.good, **self.output}]


class TestOutputs(AgentContract):
    bench_type = DimmerBench
    backend = ("asyncio", {"use_uvloop": True})
    checks = DEVICE_OUTPUT_CONTRACT


class TestContract(AgentContract):
    bench_type = DeviceBench
    backend = ("asyncio", {"use_uvloop": True})
    checks = tuple(check for check in (*CONTRACT, *DEVICE_CONTRACT) if check is not of_two_agents_on_one_bus_one_drives)

    async def test_a_bridge_brings_both_sides_together(self, node: HouseNode, caplog: pytest.LogCaptureFixture) -> None:
        if not node.is_running:
            node.start()
        broker = OtherBroker()
        broker.publish("bridge/typed", "refused by its type, without stopping the bridge")
        broker.publish("bridge/there", "x")
        broker.start()
        try:
            async with connect(node.address, author="test") as kv, anyio.create_task_group() as tasks:
                await kv.set("@.types.typed", {"pattern": "mqtt.bridge.typed", "max": 1})
                meta = {"content_type": "text/plain", "user_properties": [["kvnode", "stale"], ["room", "attic"]]}
                await kv.set("@.mqtt.retained.bridge.here", meta)
                await kv.set("mqtt.bridge.here", "y")
                bridge = {"bridge": f"127.0.0.1:{broker.port}", "topics": ["bridge/# both 1"]}
                plug = {"topic": "bridge/live", "dest": "home.plug", "command_topic": "bridge/set", "src": "home.set"}
                await kv.set("agent.mqtt.bridge.plug", plug)
                async with connect(await node.apply(Mqtt(), "bridge", bridge)) as own:
                    tasks.start_soon(Agent(Mqtt(), "bridge", own, policy=QUICK).run)
                    await _exchanged(kv, broker)
                    tasks.cancel_scope.cancel()
        finally:
            broker.stop()
        assert not [record for record in caplog.records if record.exc_info], "a lost broker is an ordinary failure"

    async def test_a_bridged_press_just_after_the_start_counts_once(self, node: HouseNode) -> None:
        if not node.is_running:
            node.start()
        broker = OtherBroker()
        broker.publish("once/ready", "x")
        broker.start()
        bridge = {"bridge": f"127.0.0.1:{broker.port}", "topics": ["once/# in 1"]}
        try:
            async with connect(node.address) as kv:
                await kv.set("agent.mqtt.once.key", {"topic": "once/key", "kind": "button", "dest": "home.key"})
                async with connect(await node.apply(Mqtt(), "once", bridge)) as own, anyio.create_task_group() as tasks:
                    tasks.start_soon(Agent(Mqtt(), "once", own, policy=QUICK).run)
                    await until(lambda: value_is(kv, "mqtt.once.ready", "x"))
                    async with kv.watch("home.key") as changes:
                        await anext(changes)
                        for press in ("single", "double", "long"):
                            broker.publish("once/key", press, retain=False)
                            assert (await anext(changes)).value == press
                    tasks.cancel_scope.cancel()
        finally:
            broker.stop()

    async def test_a_bridge_passes_on_deletions_made_while_it_was_down(self, node: HouseNode) -> None:
        if not node.is_running:
            node.start()
        broker, topics = OtherBroker(), ("kept", "here", "there")
        for name in topics:
            broker.publish(f"down/{name}", "x")
        broker.start()
        try:
            entry = {"bridge": f"127.0.0.1:{broker.port}", "topics": ["down/# both 1"]}
            async with connect(node.address) as kv, connect(await node.apply(Mqtt(), "down", entry)) as own:
                await kv.set("mqtt.down.own", "y")
                async with anyio.create_task_group() as tasks:
                    tasks.start_soon(Agent(Mqtt(), "down", own, policy=QUICK).run)
                    await until(lambda: _shares(kv, 4))
                    tasks.cancel_scope.cancel()
                await kv.delete("mqtt.down.here")
                for name in ("there", "own"):
                    broker.publish(f"down/{name}", "")
                async with anyio.create_task_group() as tasks:
                    tasks.start_soon(Agent(Mqtt(), "down", own, policy=QUICK).run)
                    await until(lambda: _shares(kv, 1))
                    tasks.cancel_scope.cancel()
                assert list(await values_below(kv, Path.parse("mqtt.down"))) == [Path.parse("mqtt.down.kept")]
                assert [broker.retained(f"down/{name}") for name in (*topics, "own")] == ["x", None, None, None]
        finally:
            broker.stop()

    @pytest.mark.parametrize("fate", ["kept", "dropped"])
    async def test_a_bridge_keeps_what_it_has_sent(
        self, node: HouseNode, fate: str, monkeypatch: pytest.MonkeyPatch
    ) -> None:
        if not node.is_running:
            node.start()
        broker = OtherBroker()
        take, arrived = broker.upstream.take, []

        def take_or_drop(message: Message) -> None:
            arrived.append(message.topic)
            if message.topic != "dropped/own":
                take(message)

        async def has_arrived(topic: str) -> bool:
            return topic in arrived

        monkeypatch.setattr(broker.upstream, "take", take_or_drop)
        broker.publish(f"{fate}/theirs", "x")
        broker.start()
        try:
            entry = {"bridge": f"127.0.0.1:{broker.port}", "topics": [f"{fate}/# both 1"]}
            async with connect(node.address) as kv, connect(await node.apply(Mqtt(), fate, entry)) as own:
                await kv.set(f"mqtt.{fate}.own", "y")
                async with anyio.create_task_group() as tasks:
                    tasks.start_soon(Agent(Mqtt(), fate, own, policy=QUICK).run)
                    await until(lambda: _shares(kv, 2, fate))
                    tasks.cancel_scope.cancel()
                await kv.set(f"mqtt.{fate}.later", "z")
                async with anyio.create_task_group() as tasks:
                    tasks.start_soon(Agent(Mqtt(), fate, own, policy=QUICK).run)
                    await until(lambda: has_arrived(f"{fate}/later"))
                    tasks.cancel_scope.cancel()
                assert await value_at(kv, Path(("mqtt", fate, "own"))) == "y"
        finally:
            broker.stop()

    async def test_values_of_messages(self, node: HouseNode) -> None:
        if not node.is_running:
            node.start()
        entries = {
            "agent.mqtt.house": {"dest": "home", "topic": "z2m/attic"},
            "agent.mqtt.house.temp": {"field": "temperature", "kind": "temperature"},
            "agent.mqtt.house.window": {"topic": "window", "kind": "open"},
            "agent.mqtt.house.lamp": {
                "topic": "z2m/lamp",
                "field": "state",
                "table": {"ON": True, "OFF": False},
                "src": "home.lamp_set",
                "command_topic": "z2m/lamp/set",
                "command_field": "state",
                "available": "z2m/lamp/availability",
            },
        }
        async with connect(node.address) as kv:
            await kv.batch([Put(path, value) for path, value in entries.items()])
        async with (
            connect(node.address, author="test") as kv,
            connect(await node.apply(Mqtt(), "house", entries["agent.mqtt.house"])) as own,
            anyio.create_task_group() as tasks,
        ):
            await kv.set("mqtt.z2m.attic", json.dumps({"temperature": 21.5, "battery": 90}))
            tasks.start_soon(Agent(Mqtt(), "house", own, policy=QUICK).run)
            await until(lambda: value_is(kv, "home.temp", 21.5))
            await kv.send("mqtt.window", "ON")
            await until(lambda: value_is(kv, "home.window", True))
            async with connect(node.address) as other, other.events("mqtt.z2m.lamp.set") as commands:
                await kv.set("home.lamp_set", True)
                command = await anext(commands)
                assert isinstance(command, EventItem)
                assert json.loads(command.value) == {"state": "ON"}
                await other.send("mqtt.z2m.lamp", '{"state": "ON"}')
                await until(lambda: value_is(kv, "home.lamp", True))
                await other.send("mqtt.z2m.lamp.availability", '{"state": "offline"}')
                await until(lambda: error_is(kv, "@.errors.mqtt.house.lamp", "offline"))
                await other.send("mqtt.z2m.lamp.availability", "online")
                await until(lambda: error_is(kv, "@.errors.mqtt.house.lamp", None))
            tasks.cancel_scope.cancel()


async def _exchanged(kv: Client, broker: OtherBroker) -> None:
    await until(lambda: value_is(kv, "mqtt.bridge.there", "x"))
    await until(lambda: said(broker.retained("bridge/here") == "y"))
    await until(lambda: _is_reconciled(kv))
    sent = named(broker.upstream.kept["bridge/here"].properties)
    assert (sent.get("content_type"), list(sent["user_properties"][:-1])) == ("text/plain", [("room", "attic")])
    broker.stop()
    await kv.delete("@.mqtt.retained.bridge.here")
    await kv.set("mqtt.bridge.here", "z")
    broker.publish("bridge/there", "w")
    broker.start()
    await until(lambda: value_is(kv, "mqtt.bridge.there", "w"))
    await until(lambda: said(broker.retained("bridge/here") == "z"))
    assert "content_type" not in named(broker.upstream.kept["bridge/here"].properties)
    async with kv.events("mqtt.bridge") as events:
        broker.publish("bridge/live", "1", retain=False)
        assert (await anext(events)).value == "1"
    await until(lambda: value_is(kv, "home.plug", 1))
    async with connected(Address("tcp", "127.0.0.1", broker.port), Connect(5, "plug")) as plug:
        await plug.subscribe([Subscription("bridge/set")])
        await kv.set("home.set", 2)
        with anyio.fail_after(30):
            assert (await plug.messages.receive()).payload == b"2"
    await kv.delete("mqtt.bridge.here")
    await until(lambda: said(broker.retained("bridge/here") is None))


async def _shares(kv: Client, count: int, bridge: str = "down") -> bool:
    record = await value_at(kv, Path(("@", "mqtt", "bridges", bridge, "shared topics")))
    return record is not None and len(json.loads(zlib.decompress(record["topics"]))) == count


async def _is_reconciled(kv: Client) -> bool:
    return await reading_at(kv, Path.parse("@.mqtt.bridges.bridge")) is not None


async def until(check: Callable[[], Awaitable[bool]]) -> None:
    with anyio.fail_after(30):
        while not await check():  # noqa: ASYNC110  # nobody announces what is looked at
            await anyio.sleep(0.02)


async def said(what: bool) -> bool:
    return what


async def value_is(kv: Client, path: str, value: object) -> bool:
    async with kv.tree(path) as rows:
        return [row.value async for row in rows if row.path == Path.parse(path)] == [value]


async def error_is(kv: Client, path: str, code: str | None) -> bool:
    async with kv.tree(path) as rows:
        found = [row.value async for row in rows]
    return bool(found) and (found[0]["code"] == code if code else found[0]["resolved"] is not None)
