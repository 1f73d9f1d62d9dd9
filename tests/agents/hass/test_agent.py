"""The agent beside a real node: what it writes, and what it says to a Home Assistant that starts."""

from __future__ import annotations

import json
import re
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from datetime import UTC, datetime

import anyio
import pytest

from kvagents.framework.running.agent import Agent
from kvagents.framework.testing.contract import QUICK, until
from kvagents.framework.toolbox.topics import message_path
from kvagents.hass.agent import Hass
from kvnode.client import Client, Refused, connect
from kvnode.model.sources import STATUS, Computed, source_of
from kvnode.testing.processes import NodeProcess
from tests.agents.hass.house import P, source

pytestmark = [pytest.mark.anyio, pytest.mark.integration]


@pytest.fixture
def anyio_backend() -> str:
    return "trio"


@asynccontextmanager
async def running(node: NodeProcess, name: str) -> AsyncIterator[Client]:
    """An agent that shows what is below `name`, with a prefix of its own."""
    given = {"pattern": f"{name}.#", "prefix": name}
    async with (
        connect(node.address, author="test", patient=True) as kv,
        connect(node.address, author="hass", patient=True) as own,
        anyio.create_task_group() as tasks,
    ):
        tasks.start_soon(Agent(Hass(digest_s=0.05), name, own, overrides=given, policy=QUICK).run)
        yield kv
        tasks.cancel_scope.cancel()


def topic(name: str, key: str) -> tuple[str | int, ...]:
    return message_path(f"{name}/device/kv_{key}/config")


async def entities(kv: Client, name: str, key: str, *keys: str) -> None:
    """Wait until a device has just these entities."""

    def fits(payload):
        cmps = json.loads(payload or "{}").get("cmps", {})
        return {key for key, config in cmps.items() if len(config) > 1} == set(keys)

    await until(kv, topic(name, key), fits)


def status(state: str) -> dict[str, object]:
    return {"state": state, "seen": datetime.now(UTC), "every": 600}


async def test_values_come_and_go(node: NodeProcess):
    node.start()
    async with running(node, "one") as kv:
        await kv.set(source_of(P("one.a.temp")), source("temperature", stale_after=660).value())
        await kv.set(source_of(P("one.a.window")), source("open").value())
        await entities(kv, "one", "one_a", "temp", "window")
        await kv.delete(source_of(P("one.a.temp")))
        await entities(kv, "one", "one_a", "window")
        node.kill()
        node.start()
        await kv.set(source_of(P("one.a.temp")), source("temperature", stale_after=660).value(), idempotent=True)
        await entities(kv, "one", "one_a", "temp", "window")
        await kv.set("agent.hass.one", {"prefix": "one", "enabled": False})
        await until(kv, topic("one", "one_a"), lambda payload: payload is None)


async def test_what_went_while_the_agent_was_away_goes(node: NodeProcess):
    if not node.is_running:
        node.start()
    async with running(node, "two") as kv:
        await kv.set(source_of(P("two.a.temp")), source("temperature").value())
        await entities(kv, "two", "two_a", "temp")
    async with connect(node.address, author="test") as kv:
        await kv.delete(source_of(P("two.a.temp")))
    async with running(node, "two") as kv:
        await until(kv, topic("two", "two_a"), lambda payload: payload is None)


async def test_the_agents_fare_as_their_topics_say(node: NodeProcess):
    if not node.is_running:
        node.start()
    async with running(node, "three") as kv:
        await kv.set(source_of(P("three.lamp")), source("light", "three.set", agent="gpio/three").value())
        place, troubled = P("mqtt.kvnode.gpio.three"), P("mqtt.kvnode.troubled.gpio.three")
        await until(kv, place, lambda payload: payload == "offline")
        await kv.set(STATUS / ("gpio", "three"), status("running"))
        await until(kv, place, lambda payload: payload == "online")
        now = datetime.now(UTC)
        times = {"first": now, "opened": now, "last": now, "resolved": None}
        record = {"subsystem": "gpio/three", "code": "lost", "message": "gone", "severity": "error", "count": 1}
        error = {**record, **times, "path": P("agent.gpio.three.x")}
        await kv.set("@.errors.gpio.three.x", error)
        await until(kv, troubled, lambda payload: payload == '["x"]')
        await kv.set("@.errors.gpio.three", {**error, "path": P("agent.gpio.three")})
        await until(kv, place, lambda payload: payload == "offline")
        await kv.delete(source_of(P("three.lamp")))
        await kv.delete(STATUS / ("gpio", "three"))
        await until(kv, place, lambda payload: payload is None)


async def test_a_computed_value_is_available_with_its_rules(node: NodeProcess):
    if not node.is_running:
        node.start()
    async with running(node, "sums") as kv:
        await kv.set(source_of(P("sums.a.spare")), Computed("rules/sums", P("agent.rules.sums.x.spare")).value())
        await kv.set("@.about.sums.a.spare", {"kind": "power"})
        place = P("mqtt.kvnode.rules.sums")
        await until(kv, place, lambda payload: payload == "offline")
        await until(kv, topic("sums", "sums_a"), lambda text: "kvnode/rules/sums" in (text or ""))
        await kv.set(STATUS / ("rules", "sums"), status("running"))
        await until(kv, place, lambda payload: payload == "online")


async def test_home_assistant_is_told_what_it_missed(node: NodeProcess):
    """Live messages: values whose configuration changed, and once it starts what was removed."""
    if not node.is_running:
        node.start()
    async with running(node, "four") as kv, kv.events("four") as values, kv.events("mqtt.four") as messages:
        await kv.set("four.a.temp", 21.5)
        await kv.set(source_of(P("four.a.temp")), source("temperature", stale_after=660).value())
        await kv.set(source_of(P("four.a.window")), source("open").value())
        await entities(kv, "four", "four_a", "temp", "window")
        await kv.set("@.about.four.a", {"name": "Loft"})
        with anyio.fail_after(30):
            event = await anext(values)
            assert (event.path, event.value) == (P("four.a.temp"), 21.5)
            await kv.delete(source_of(P("four.a.window")))
            await entities(kv, "four", "four_a", "temp")
            await until(kv, P("mqtt.kvnode.removed.four.device.kv_four_a.window.binary_sensor"), bool)
            await kv.send("mqtt.homeassistant.status", {"payload": "online", "content_type": "text/plain"})
            again, gone = [await anext(messages) for _ in range(2)]
        assert again.path == gone.path
        assert again.path.is_below(message_path("four/binary_sensor/kvnode-removed"))
        assert json.loads(again.value)["uniq_id"] == "kv_four.a.window"
        assert gone.value == ""


async def test_what_the_node_refuses_is_an_error(monkeypatch: pytest.MonkeyPatch, node: NodeProcess):
    if not node.is_running:
        node.start()

    def refuse(*given: object, **options: object) -> None:
        raise Refused("denied", "hass may not read @.sources")

    monkeypatch.setattr(Client, "follow", refuse)
    async with running(node, "five") as kv:
        record = await until(kv, P("@.errors.hass.five"), bool)
        assert re.fullmatch("the node refuse.*: hass may not read @.sources", record["message"])
