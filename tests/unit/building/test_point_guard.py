"""The node refuses a plain write that would not act, from whichever call it comes."""

from __future__ import annotations

from contextlib import asynccontextmanager

import anyio
import pytest

from kvnode.client import Put, Refused
from kvnode.core.path import Path
from kvnode.model.sources import PartOf, Source
from tests.harness.inprocess import eventually
from tests.harness.served import served_client
from tests.unit.client.test_saved_watch import copy

pytestmark = [pytest.mark.anyio, pytest.mark.parametrize("anyio_backend", ["asyncio"])]

P = Path.parse
AGENT = "knx/house"


def source(path, *, is_output=False, **fields):
    fields.setdefault("set", P(f"{path}.set") if is_output else None)
    return Put(f"@.sources.{path}", Source(AGENT, P("agent.knx.house"), **fields).value())


LAMP = PartOf(P("home.lamp"), "light")
HOUSE = [
    source("home.heater", is_output=True, kind="switch"),
    source("home.leak", kind="leak"),
    source("home.attic.temp", kind="temperature"),
    source("home.lamp.switch", is_output=True, kind="light", device=LAMP),
    source("home.garage.relay", is_output=True, kind="switch"),
    source("home.garage.contact", kind="open"),
    source("home.garage.position", is_output=True, kind="cover", relay=P("home.garage.relay")),
    source("home.gate", is_output=True, kind="switch"),
    source("home.gate.contact", kind="open"),
    source("home.gate.position", is_output=True, kind="cover", relay=P("home.gate")),
    source("home.wall_switch", kind="switch"),
    source("home.fan", kind="switch", set=P("home.wall_switch")),
    Put("@.about.home.garage", {"type": "door"}),
    Put("@.about.home.gate", {"type": "door"}),
    Put("@.about.home.all", {"members": [P("home.heater"), P("home.lamp")]}),
    Put("@.about.home.goal", {"kind": "setpoint", "min": 15, "max": 25}),
    Put("@.about.home.holiday", {"kind": "switch"}),
    Put("agent.knx.house.pump", {"dest": "home.pump", "src": True}),
    Put("agent.mqtt.house.bulb", {"dest": "home.bulb", "adopt_device": "bulb"}),
]


@asynccontextmanager
async def house():
    async with served_client() as (_, kv):
        await kv.batch(HOUSE)
        yield kv


async def values(kv):
    async with kv.tree("home") as rows:
        return {str(row.path): row.value async for row in rows}


@pytest.mark.parametrize(
    ("path", "value", "code", "advice"),
    [
        ("home.heater", True, "read_only", "command()"),
        ("home.leak", False, "read_only", "takes no commands"),
        ("home.lamp", {"on": True}, "read_only", "command()"),
        ("home.lamp.brightness", 40, "read_only", "has no brightness"),
        ("home.all", True, "read_only", "command()"),
        ("home.goal", 45, "bad_value", "at most 25"),
        ("home.holiday", "maybe", "bad_value", "on or off"),
        ("home.garage.position.set", False, "bad_value", "open or closed"),
        ("home.pump", True, "undeclared", "has not started"),
        ("home.bulb", True, "undeclared", "mqtt/house"),
        ("home.bulb.brightness", 40, "undeclared", "mqtt/house"),
    ],
)
async def test_a_write_that_would_not_act_is_refused_unless_it_is_raw(path, value, code, advice):
    async with house() as kv:
        for write in (
            lambda: kv.set(path, value),
            lambda: kv.batch([Put("home.note", 1), Put(path, value)]),
            lambda: kv.update(path, lambda _: value),
        ):
            with pytest.raises(Refused) as caught:
                await write()
            assert (caught.value.code, advice in caught.value.message) == (code, True)
        assert await values(kv) == {}
        await kv.set(path, value, raw=True)
        assert await values(kv) == {path: value}


@pytest.mark.parametrize(
    "declaration", [source("home.lamp.brightness", kind="brightness"), Put("@.about.home.lamp.brightness", {"min": 0})]
)
async def test_a_new_part_may_come_in_one_batch_with_its_first_value(declaration):
    async with house() as kv:
        with pytest.raises(Refused, match="has no brightness"):
            await kv.set("home.lamp.brightness", 40)
        await kv.batch([declaration, Put("home.lamp.brightness", 40)])
        assert await values(kv) == {"home.lamp.brightness": 40}


async def test_an_addition_is_judged_as_its_total():
    async with house() as kv:
        await kv.increment("home.goal", 20)
        for path in ("home.goal", "home.attic.temp"):
            with pytest.raises(Refused):
                await kv.increment(path, 20)
        assert await values(kv) == {"home.goal": 20}


@pytest.mark.parametrize("door", ["home.garage", "home.gate"])
async def test_a_door_with_a_relay_takes_only_its_ends(door):
    async with house() as kv:
        for value in (True, False, "on"):
            with pytest.raises(Refused, match="open or closed"):
                await kv.command(door, value, timeout=0)
        await kv.command(door, "closed", timeout=0)
        assert await values(kv) == {f"{door}.position.set": 0}


async def test_what_acts_or_belongs_to_no_device_is_written():
    plain = {"home.note": 1, "home.attic": "cold", "home.attic.note": 1, "home.goal": 20.5, "home.heater.set": True}
    async with house() as kv:
        await kv.batch([Put(path, value) for path, value in plain.items()])
        await kv.set("home.wall_switch", True)
        await kv.set("home.leak", True, author=AGENT)
        await kv.set("home.holiday", "on")
        assert await values(kv) == plain | {"home.wall_switch": True, "home.leak": True, "home.holiday": True}
        await kv.batch([Put("@.about.home.goal", {"max": 50}), Put("home.goal", 45)])
        await kv.delete("@.sources.home.heater")
        await kv.delete("agent.knx.house.pump")
        await kv.set(("@", "status", "agent", "knx", "house"), {"simulated": True})
        await kv.batch([Put("home.heater", True), Put("home.pump", True), Put("home.leak", False)])


async def test_a_conflict_of_readings_can_be_settled_only_with_one_of_them():
    async with house() as kv, served_client("b") as (_, other):
        await kv.set("home.attic.temp", 20.0, author=AGENT)
        await other.set("home.attic.temp", 21.0)
        await copy(other, kv)
        both = await kv.get("home.attic.temp")
        with pytest.raises(Refused):
            await kv.set("home.attic.temp", 22, expect=both)
        await kv.set("home.attic.temp", 20, expect=both)


async def test_a_command_waits_for_the_declaration_of_its_device():
    async with served_client() as (node, kv), anyio.create_task_group() as tasks:
        await kv.batch(HOUSE)
        tasks.start_soon(lambda: kv.command("home.pump", True, timeout=60))
        await eventually(lambda: node.driver.counters["refused"] > 0)
        await kv.batch([source("home.pump", is_output=True, kind="switch")])
        await kv.wait_for("home.pump.set", True, timeout=60)
        assert await values(kv) == {"home.pump.set": True}
        tasks.cancel_scope.cancel()
