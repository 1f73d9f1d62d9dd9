"""Adopted devices change: their announcements, their names and their owners' decisions, and gaps in their messages."""

from __future__ import annotations

import json
import os
import subprocess
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path as FilePath
from typing import Any

import anyio
import pytest

from kvagents.framework import Config, Failed, Link, value_at
from kvagents.framework.running.agent import Agent
from kvagents.framework.testing.contract import QUICK
from kvagents.framework.toolbox.adoption import element_of
from kvagents.mqtt.adoption.devices import devices_in
from kvagents.mqtt.adoption.entries import Adoption
from kvagents.mqtt.adoption.gateways import triggers
from kvagents.mqtt.adoption.lifecycle import Lifecycle, adopted_devices
from kvagents.mqtt.adoption.shelly import Interviews
from kvagents.mqtt.agent import Mqtt
from kvagents.mqtt.config import requests_in
from kvagents.mqtt.templates.renderer import Renderer
from kvagents.mqtt.tree.large import split
from kvagents.mqtt.tree.paths import path_of
from kvnode.client import ABSENT, Client, Del, Put, connect
from kvnode.core.path import Path
from kvnode.model.trial import TRIAL, HandOver
from kvnode.testing.processes import NodeProcess
from tests.agents.mqtt.test_adoption import HOME, ROOT, House, planned, renderer
from tests.agents.mqtt.test_contract import error_is, until, value_is
from tests.support.nodes import emptied
from tests.support.zigbee2mqtt import NEEDS, RADIO

__all__ = ["renderer"]
ADDRESS = "0x00158d0000000001"
ERRORS = Path(("@", "errors", "mqtt", "house", "discovering devices", "devices"))


def said(id: str, name: str, key: str = "energy", platform: str = "sensor", **more: Any) -> dict[str, str]:
    """Return an announcement in the manner of Zigbee2MQTT."""
    settings = {"unique_id": f"{id}_{key}", "device": {"identifiers": [f"zigbee2mqtt_{id}"], "name": name}}
    settings |= {"default_entity_id": f"{platform}.{element_of(name)}_{key}", "state_topic": f"z/{name}"}
    if platform == "sensor":
        settings |= {"device_class": "energy", "unit_of_measurement": "kWh"}
    return {f"homeassistant/{platform}/{id}/{key}/config": json.dumps(settings | more)}


def entries_for(messages: dict[str, str]) -> dict[Path, Any]:
    return {row.path: row.entry for row in planned(messages)}


def reviewed(known: dict[Path, Any], messages: dict[str, str]) -> dict[Path, Any]:
    """Return the agent's entries after it has followed the requests and the announcements."""
    devices, _ = devices_in(messages, "homeassistant")
    life = Lifecycle(ROOT, known, requests_in(Config(ROOT, known)), devices, lambda marks: "topic" in marks)
    writes = {path: value for _, some in life.changes() for path, value in some.items()}
    known = {path: value for path, value in (known | writes).items() if value is not ABSENT}
    adoption = Adoption(ROOT, known)
    rows = [row for one in devices for row in adoption.rows(one, [], adoption.dest(one, HOME))]
    return known | {row.path: row.entry for row in rows if row.entry}


def points(known: dict[Path, Any]) -> dict[str, str]:
    return {one["dest"]: one["entity"]["state_topic"] for one in known.values() if "entity" in one}


def test_a_device_moves_from_its_address_to_its_first_name_only() -> None:
    known = reviewed(entries_for(said(ADDRESS, ADDRESS)), said(ADDRESS, "Washer"))
    assert (list(known), points(known)) == ([ROOT / ("washer", "energy")], {"home.washer.energy": "z/Washer"})
    assert points(reviewed(known, said(ADDRESS, "Dryer"))) == {"home.washer.energy": "z/Dryer"}


def test_paths_and_entries_of_0_3_0_stay() -> None:
    ((path, entry),) = entries_for(said(ADDRESS, ADDRESS, "energy_b")).items()
    marks = {key: entry["announced"][key] for key in ("id", "checksum")}
    known = {path: {**entry, "dest": f"home.{ADDRESS}.energy_2", "announced": marks}}
    assert reviewed(known, said(ADDRESS, ADDRESS, "energy_b")) == known
    assert points(reviewed(known, said(ADDRESS, "Washer", "energy_b"))) == {f"home.{ADDRESS}.energy_2": "z/Washer"}


def test_a_name_that_is_taken_gets_a_number() -> None:
    other = said("0x2", "Washer")
    known = reviewed(entries_for(said(ADDRESS, ADDRESS) | other), said(ADDRESS, "Washer") | other)
    assert points(known).keys() == {"home.washer.energy", "home.washer_2.energy"}


def test_the_later_of_two_announcements_of_one_entity_counts() -> None:
    (old,), (new,) = said("0x1", "old").values(), said("0x1", "New").values()
    messages = {"homeassistant/sensor/old/x/config": old, "homeassistant/sensor/New/x/config": new}
    (device,), _ = devices_in(messages, "homeassistant", dict(zip(messages, (1, 2), strict=True)))
    assert (device.name, len(device.entities)) == ("New", 1)


def test_a_new_device_takes_over_paths_and_edits_and_leaves_no_twin() -> None:
    messages = said("0x1", "Washer") | said("0x1", "Washer", "alarm", "binary_sensor") | said("0x2", "New", "total")
    known = entries_for(messages)
    known[ROOT / ("washer", "energy")]["delta"] = 0.1
    known[ROOT / "washer"] = {"adopt_device": "zigbee2mqtt_0x2", "dest": "home.washer"}
    known = reviewed(known, messages)
    assert points(known) == {"home.washer.energy": "z/New"}
    assert known[ROOT / ("washer", "energy")]["delta"] == 0.1
    assert reviewed(known, messages) == known


def test_a_request_moves_and_removes_its_device_but_a_mistake_in_it_does_not() -> None:
    messages, request = said("0x1", "Washer"), {"adopt_device": "zigbee2mqtt_0x1", "dest": "cellar.washer"}
    known = reviewed(reviewed(entries_for(messages) | {ROOT / "it": request}, messages), messages)
    assert points(known) == {"cellar.washer.energy": "z/Washer"}
    assert points(reviewed(known | {ROOT / "it": {**request, "dest": 7}}, messages)) == points(known)
    assert not points(reviewed(known | {ROOT / "it": {**request, "enabled": False}}, messages))
    del known[ROOT / "it"]
    assert not reviewed(known, messages)


def test_kind_and_age_follow_the_announcement_unless_they_were_edited() -> None:
    known = entries_for(said("0x1", "Washer", expire_after=10))
    known[ROOT / ("washer", "energy")]["stale_after"] = 99
    changed = said("0x1", "Washer", device_class="power", unit_of_measurement="W", expire_after=20)
    (entry,) = reviewed(known, changed).values()
    assert (entry["kind"], entry["stale_after"]) == ("power", 99)


def test_stored_marks_keep_their_meaning() -> None:
    lines = (FilePath(__file__).parents[2] / "fixtures/house-entries/mqtt-devices.jsonl").read_text().splitlines()
    known = {Path.parse(row["path"]): row["value"] for row in map(json.loads, lines)}
    bindings = Mqtt().plan(Config(ROOT, known)).bindings
    assert bindings[ROOT / ("gone", "energy")].announcement.is_withdrawn
    assert bindings[ROOT / ("washer", "energy")].announcement.since == 1798285616.5
    assert adopted_devices(known)["zigbee2mqtt_0x2"].replaces == {"zigbee2mqtt_0x1"}
    del known[ROOT / "washer"]
    assert points(reviewed(known, said(ADDRESS, "Oven"))).keys() == {"home.oven.energy", "home.gone.energy"}


def test_a_stored_main_part_and_a_stored_action_keep_their_meaning() -> None:
    lines = (FilePath(__file__).parents[2] / "fixtures/house-entries/mqtt-main-parts.jsonl").read_text().splitlines()
    known = {Path.parse(row["path"]): row["value"] for row in map(json.loads, lines)}
    bindings = Mqtt().plan(Config(ROOT, known)).bindings
    assert bindings[ROOT / ("valve", "switch_l1")].input.details.main
    action = bindings[ROOT / ("remote", "action")].input
    assert (action.is_event, action.converter.pairs) == (True, (("off", "off"), ("on", "on")))


def test_names_tell_phases_and_settings_apart() -> None:
    messages = said("0x1", "A/b", "energy_l1") | said("0x1", "A/b", "contact", "binary_sensor", device_class="door")
    messages |= said("0x1", "A/b", "external_temperature", "number", device_class="temperature")
    assert points(entries_for(messages)).keys() == {
        f"home.a_b.{name}" for name in ("energy_l1", "door", "external_temperature")
    }


@pytest.mark.proof
@NEEDS
@pytest.mark.needs("npm:zigbee-herdsman-converters")
def test_in_the_whole_catalogue_a_plain_name_holds_the_plain_value(tmp_path) -> None:
    (tmp_path / "configuration.yaml").write_text('{"version": 5, "homeassistant": {"enabled": true}}')
    command = ["node", RADIO.with_name("zigbee_catalogue.cjs"), tmp_path / "models"]
    subprocess.run(command, env=os.environ | {"ZIGBEE2MQTT_DATA": str(tmp_path)}, check=True)
    models = [json.loads(line) for line in (tmp_path / "models").read_text().splitlines()]
    assert len(models) > 4000
    plain = {"temperature", "humidity", "pressure", "power", "energy", "voltage", "current", "battery", "illuminance"}
    for model in models:
        for device in devices_in(model["messages"], "homeassistant")[0]:
            names = [element_of(entity.name) for entity in device.entities]
            assert len(set(names)) == len(names), model["model"]
            for name, entity in zip(names, device.entities, strict=True):
                own_keys = (name, f"switch_{name}")  # some devices call their main switch power
                assert name not in plain or entity.key in own_keys, (model["model"], entity.key)


def test_a_garage_door_obeys_by_its_own_path(renderer: Renderer) -> None:
    house = House(said("0x1", "Yard", "door", "cover", command_topic="set"), renderer)
    assert house.command("home.yard.door", 0) == [("set", "CLOSE")]
    assert house.command("home.yard.door", 100) == [("set", "OPEN")]
    assert house.read("z/Yard", "closed")["home.yard.door"] == 0
    for status in ("opening", "stopped", "closing"):
        assert house.read("z/Yard", status)["home.yard.door"] == 50, "only a closed door reads 0"
    with pytest.raises(Failed, match="100 or 0"):
        house.command("home.yard.door", 40)


def shelly(status: dict[str, Any]) -> dict[str, str]:
    interviews = Interviews()
    interviews.hear("s/online", "true")
    (description,) = interviews.hear("s/kvnode/rpc", json.dumps({"id": 1, "result": status}))
    return {description.topic: description.payload}


def test_a_shellys_energy_leaves_out_what_it_has_returned(renderer: Renderer) -> None:
    meter = {"aenergy": {"total": 1500.5}, "ret_aenergy": {"total": 500.5}}
    house = House(shelly({"pm1:0": meter}), renderer)
    assert house.read("s/status/pm1:0", meter) == {"home.s.pm1_energy": 1, "home.s.pm1_returned_energy": 0.5005}
    assert house.read("s/status/pm1:0", {"aenergy": {"total": 1600}}) == {}
    assert house.read("s/status/pm1:0", meter | {"ret_aenergy": {"total": 0}})["home.s.pm1_energy"] == 1.5005


def test_a_sleeping_shelly_goes_stale_after_two_wake_ups() -> None:
    (entry,) = entries_for(shelly({"smoke:0": {"alarm": False}, "sys": {"wakeup_period": 1000}})).values()
    assert entry["stale_after"] == 2100


@pytest.mark.parametrize("payload", ["", "7", "[7]", '[{"definition": {"exposes": [{"property": "action"}]}}]', None])
def test_another_programs_list_of_devices_is_ignored(payload: Any) -> None:
    assert triggers("z/bridge/devices", payload, "homeassistant") == {}


# -- the running agent -----------------------------------------------------------------------------------------------


@asynccontextmanager
async def running(node: NodeProcess) -> AsyncIterator[None]:
    async with connect(node.address) as own, anyio.create_task_group() as tasks:
        tasks.start_soon(Agent(Mqtt(), "house", own, policy=QUICK).run)
        yield
        tasks.cancel_scope.cancel()


async def announce(kv: Client, messages: dict[str, str]) -> None:
    for topic, payload in messages.items():
        await kv.set(path_of(topic), payload)


async def quality_is(kv: Client, path: str, quality: str) -> bool:
    return (await kv.point(path)).verdict.quality == quality


@pytest.mark.integration
@pytest.mark.anyio
@pytest.mark.parametrize("anyio_backend", ["asyncio"])
async def test_units_gaps_and_withdrawal(node: NodeProcess, anyio_backend: str) -> None:
    node = await anyio.to_thread.run_sync(emptied, node)
    meter, window = said("0x1", "meter"), said("0x2", "window", "open", "binary_sensor")
    actions = {"exposes": [{"property": "action", "values": ["single", "recall_*"]}]}
    listed = [{"ieee_address": "0x2", "friendly_name": "window", "definition": actions}]
    parts, head = split(json.dumps(listed).encode(), "list")
    async with connect(node.address) as kv:
        await announce(kv, meter | window | {"z/meter": "502.6", "homeassistant/sensor/bad/config": "{"})
        for path, entry in entries_for(meter | window).items():
            await kv.set(path, entry)
        await kv.batch(parts)
        await kv.set("mqtt.z.bridge.devices", head)
        await kv.set("home.window.open", False)
        async with kv.events("mqtt.homeassistant.status") as births, running(node):
            assert (await anext(births)).value == "online"
            assert (await kv.point("home.window.open")).verdict.quality == "unknown"
            await kv.send("mqtt.z.window", "ON")
            await until(lambda: quality_is(kv, "home.window.open", "fresh"))
            await until(lambda: value_at(kv, Path.parse("@.sources.home.window.action_single")))
            assert await error_is(kv, ERRORS / "homeassistant_sensor_bad_config", "announcement")

            await until(lambda: value_is(kv, "home.meter.energy", 502.6))
            async with kv.watch("home.meter.energy") as readings:
                await announce(kv, said("0x1", "meter", unit_of_measurement="Wh") | {"z/meter": "502700"})
                async for item in readings:
                    if (value := getattr(item, "value", 502.6)) != 502.6:
                        break
                assert value == 502.7

        await announce(kv, said("0x1", "meter", unit_of_measurement="MWh"))  # the retained reading is in Wh
        await kv.delete(path_of(*window))
        async with running(node):
            await until(lambda: quality_is(kv, "home.window.open", "missing"))
            await until(lambda: error_is(kv, ERRORS / "window", "withdrawn"))
            await announce(kv, window)
            await until(lambda: error_is(kv, ERRORS / "window", None))
            assert await value_is(kv, "home.meter.energy", 502.7)
        assert await value_at(kv, Path.parse("mqtt.homeassistant.status")) is None


@pytest.mark.integration
@pytest.mark.anyio
@pytest.mark.parametrize("anyio_backend", ["asyncio"])
@pytest.mark.parametrize("is_removed", [True, False], ids=["removed", "edited"])
@pytest.mark.parametrize("name", ["meter", "Renamed"], ids=["marking", "renewing"])
async def test_the_agent_does_not_undo_a_change_that_it_has_yet_to_see(
    node: NodeProcess, anyio_backend: str, monkeypatch: pytest.MonkeyPatch, is_removed: bool, name: str
) -> None:
    node = await anyio.to_thread.run_sync(emptied, node)
    ((path, entry),) = entries_for(said("0x1", "meter")).items()
    if name != "meter":
        entry["announced"]["requested"] = True
    write, was_overtaken = Link.write, anyio.Event()

    async def overtaken(link: Link, values: Any, **options: Any) -> Any:
        if path not in values or was_overtaken.is_set():
            return await write(link, values, **options)
        await kv.batch([Del(path), Del(path.parent)] if is_removed else [Put(path, entry | {"delta": 0.1})])
        try:
            return await write(link, values, **options)
        finally:
            was_overtaken.set()

    async def is_up_to_date() -> bool:
        found = await value_at(kv, path)
        return found["announced"].get("requested") and found["device"]["name"] == name

    monkeypatch.setattr(Link, "write", overtaken)
    async with connect(node.address) as kv:
        await announce(kv, said("0x1", name))
        await kv.batch([Put(path, entry), Put(path.parent, {"adopt_device": "zigbee2mqtt_0x1", "dest": "home.meter"})])
        async with running(node):
            await was_overtaken.wait()
            if is_removed:
                assert await value_at(kv, path) is None
            else:
                await until(is_up_to_date)
                assert (await value_at(kv, path)).get("delta") == 0.1


@pytest.mark.integration
@pytest.mark.anyio
@pytest.mark.parametrize("anyio_backend", ["asyncio"])
async def test_a_trial_asks_a_plug_but_sends_no_birth_message_before_a_hand_over(
    node: NodeProcess, anyio_backend: str
) -> None:
    node = await anyio.to_thread.run_sync(emptied, node)
    devices = said("0x2", "window", "open", "binary_sensor")
    devices |= said("0x3", "plug", "on", "binary_sensor", refresh=[{"topic": "z/plug/get", "payload": "?"}])
    async with connect(node.address) as kv:
        await announce(kv, devices)
        for path, entry in entries_for(devices).items():
            await kv.set(path, entry)
        await kv.set("home.window.open", False)
        await kv.set("home.plug.on", False)
        await kv.set(TRIAL, True)
        async with kv.events("mqtt") as sent, running(node):
            assert (await anext(sent)).path == ("mqtt", "z", "plug", "get")
            await kv.send("mqtt.mark", "nothing was sent before this")
            assert (await anext(sent)).path == ("mqtt", "mark")
            await kv.set(TRIAL / "lamp", HandOver(Path.parse("home.lamp"), (Path.parse("home.lamp"),)).value())
            assert (await anext(sent)).value == "online"
        await kv.delete(TRIAL)
