"""Entities of Home Assistant as points, with a real node."""

from __future__ import annotations

import json
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from pathlib import Path as FilePath
from typing import Any

import anyio
import pytest

from kvagents.framework.errors import Failed
from kvagents.framework.machine import Machine
from kvagents.framework.planning.config import Config
from kvagents.framework.running.agent import Agent
from kvagents.framework.testing.contract import QUICK, until
from kvagents.hass.adopted.config import read_plan
from kvagents.hass.adopted.entries import Adoption, Entity, choose, entities_of
from kvagents.hass.adopted.parts import PARTS, EntityState
from kvagents.hass.agent import Hass
from kvagents.hass.values import read_values
from kvagents.rules.home_assistant.entities import TreeFacts
from kvnode.client import Client, Outcome, Put, Quality, connect
from kvnode.core.path import Path, Pattern
from kvnode.data.subtrees import SOURCES
from kvnode.model.holds import SafetyHold
from kvnode.model.sources import STATUS, Source
from kvnode.model.trial import TRIAL, HandOver
from kvnode.testing.processes import NodeProcess
from tests.agents.hass.fake_api import TOKEN, FakeApi
from tests.agents.hass.house import P
from tests.support.cables import PulledCable

ROOT = P("agent.hass.house.adopted")
KITCHEN = {"area_id": "kitchen", "name": "Kitchen"}
PLUG = {"id": "d1", "name": "Kitchen plug", "manufacturer": "Acme"}


@pytest.fixture
def anyio_backend() -> str:
    return "asyncio"


def adopted(*entities: Entity, old: dict[Path, Any] | None = None) -> Adoption:
    adoption = Adoption(ROOT, P("home"), "°F", old or {}, ())
    adoption.add_all(entities, {one.registered.get("id") for one in entities})
    return adoption


def plug(name: str, title: str, **attributes: Any) -> Entity:
    return Entity(name, EntityState("1", {"friendly_name": title, **attributes}), {"id": title}, PLUG, KITCHEN)


def test_a_temperature_that_is_not_a_measurement_has_no_age_limit():
    degrees = {"device_class": "temperature", "unit_of_measurement": "°C"}
    target = plug("sensor.target", "Target", **degrees)
    water = plug("sensor.water", "Water", state_class="measurement", **degrees)
    entries = adopted(target, water).entries
    assert entries[ROOT / ("sensor", "target")]["stale_after"] is None
    assert "stale_after" not in entries[ROOT / ("sensor", "water")]

    earlier = {path: {key: entry[key] for key in entry if key != "stale_after"} for path, entry in entries.items()}
    assert adopted(target, water, old=earlier).entries[ROOT / ("sensor", "target")]["stale_after"] is None


def test_paths_follow_rooms_and_devices_and_units_are_those_of_the_kind():
    power = plug("sensor.p", "Kitchen plug Power", device_class="power", unit_of_measurement="kW")
    found = adopted(plug("switch.s", "Kitchen plug"), power, plug("sensor.twin", "Kitchen Plug power"))
    assert {name: str(path) for name, path in found.paths.items()} == {
        "switch.s": "home.kitchen.plug",
        "sensor.p": "home.kitchen.plug.power",
        "sensor.twin": "home.kitchen.plug.power_2",
    }
    assert found.entries[ROOT / ("sensor", "p")].items() >= {"kind": "power", "unit": "W", "hass_unit": "kW"}.items()
    assert found.entries[P("@.about.home.kitchen")]["area"] == "Kitchen"


@pytest.mark.parametrize(
    ("name", "attributes", "kind"),
    [
        ("binary_sensor.a", {"device_class": "smoke"}, "smoke"),
        ("binary_sensor.a", {"device_class": "gas"}, "problem"),
        ("binary_sensor.a", {"device_class": "carbon_monoxide"}, "problem"),
        ("sensor.a", {"device_class": "energy", "unit_of_measurement": "Wh"}, "energy"),
        ("sensor.a", {"device_class": "energy_storage", "unit_of_measurement": "kWh"}, None),
        ("sensor.a", {"device_class": "energy", "unit_of_measurement": "kWh", "state_class": "measurement"}, None),
        ("sensor.a", {"device_class": "weight", "unit_of_measurement": "g"}, "weight"),
    ],
)
def test_alarms_and_stored_energy_get_their_own_kinds(name: str, attributes: dict, kind: str | None):
    entries = adopted(plug(name, "A", **attributes)).entries
    assert entries[ROOT / tuple(name.split("."))].get("kind") == kind


def test_adopting_a_renamed_entity_again_keeps_its_path():
    first = adopted(plug("switch.old", "Kitchen plug"))
    again = adopted(Entity("switch.new", EntityState("on"), {"id": "Kitchen plug"}), old=first.entries)
    assert again.paths == {"switch.new": P("home.kitchen.plug")}
    assert [entry["entity"] for entry in again.entries.values()] == ["switch.new"]


def test_adopting_again_adds_the_parts_that_an_entity_has_gained():
    first = adopted(plug("light.a", "Kitchen plug"))
    again = adopted(plug("light.a", "Kitchen plug", supported_features=32), old=first.entries)
    entries = {ROOT: {"url": "http://127.0.0.1:1"}, **first.entries, **again.entries}
    plan = read_plan(Config(ROOT, {path: entry for path, entry in entries.items() if path.is_below(ROOT)}))
    sources = [str(spec.output.src) for spec in plan.bindings.values() if hasattr(spec, "output")]
    assert (sorted(sources), plan.problems) == (["home.kitchen.plug.fade.set", "home.kitchen.plug.set"], ())


@pytest.mark.parametrize("value", [2, {}, {"seconds": -1}, {"seconds": 1, "speed": 2}, {"seconds": 1, "colour": "red"}])
def test_a_fade_is_checked(value: Any):
    call = PARTS["light"]["fade"].call
    assert call({"seconds": 1, "brightness": 0}, EntityState("on")) == ("turn_off", {"transition": 1})
    with pytest.raises(Failed, match=r"expected|must be|is not"):
        call(value, EntityState("on"))


def test_nothing_goes_round_in_a_circle():
    exported = Entity("light.x", EntityState("on"), {"id": "1", "platform": "mqtt", "unique_id": "kv_home.x"})
    assert adopted(exported).skipped == {"light.x": "it comes from kvnode"}
    assert read_values({P("home.y"): Source("hass/house", ROOT, kind="light")}, {}, [Pattern("#")]) == ({}, [])


def test_a_name_that_matches_nothing_is_refused():
    entities = [plug("switch.s", "Kitchen plug"), Entity("sensor.other", EntityState("1"))]
    assert choose(entities, ["kitchen"], [], []) == choose(entities, [], ["KITCHEN PLUG"], []) == entities[:1]
    with pytest.raises(Failed, match="the area Attic"):
        choose(entities, ["Attic"], [], [])


def test_turning_the_export_off_leaves_adopted_entities():
    entries = {ROOT.parent: {"enabled": False}, ROOT: {"url": "http://127.0.0.1:1"}}
    entries[ROOT / ("a",)] = {"entity": "switch.a", "part": "state", "dest": "home.a"}
    entries[ROOT / ("b",)] = {"entity": "sensor.b", "part": "state", "dest": "home.b", "src": True}
    plan = Hass().plan(Config(ROOT.parent, entries))
    assert ROOT / ("a",) in plan.bindings
    assert not any(ROOT.is_below(path) for path in plan.bindings), "its failure would cover the adopted points"
    assert [problem.message for problem in plan.problems] == ["the state of sensor.b cannot be set"]


def test_stored_entries_keep_their_meaning():
    lines = (FilePath(__file__).parents[2] / "fixtures/house-entries/hass-adopted.jsonl").read_text().splitlines()
    config = Config(ROOT, {P(row["path"]): row["versions"][0]["value"] for row in map(json.loads, lines)})
    plan, tree = read_plan(config), TreeFacts()
    tree.adopt(config)
    assert not plan.problems
    assert plan.bindings[ROOT / ("light", "den_lamp", "fade")].output.src == P("home.den.lamp.fade.set")
    assert plan.bindings[ROOT / "services"].triggers["remote_button_1_button_short_press"]["device_id"] == "d2"
    assert tree.places == {("area_id", "den"): ["light.den_lamp"], ("device_id", "d1"): ["light.den_lamp"]}
    assert (tree.titles, tree.registry) == ({"light.den_lamp": "Den lamp"}, {"e1": "light.den_lamp"})


def test_a_stored_group_and_a_stored_class_keep_their_meaning():
    lines = (FilePath(__file__).parents[2] / "fixtures/house-entries/hass-groups.jsonl").read_text().splitlines()
    plan = read_plan(Config(ROOT, {P(row["path"]): row["value"] for row in map(json.loads, lines)}))
    assert not plan.problems
    assert plan.bindings[ROOT / ("switch", "all")].input.details.device.members == (P("home.kitchen.kettle"),)
    assert plan.bindings[ROOT / ("switch", "kettle")].input.details.device_class == "outlet"


def write_token(folder: FilePath, url: str, token: str) -> None:
    (folder / "secrets.yaml").touch(0o600)
    (folder / "secrets.yaml").write_text(f'"{url}": {{token: {token}}}')


@asynccontextmanager
async def following(api: FakeApi, node: NodeProcess, name: str, folder: FilePath, token: str) -> AsyncIterator[Client]:
    """Adopt all entities below `name`, start the agent, and wait until it has declared their points."""
    if not node.is_running:
        node.start()
    root = P(f"agent.hass.{name}.adopted")
    states = {entity: EntityState(one["s"], one["a"]) for entity, one in api.states.items()}
    adoption = Adoption(root, P(name), "°F", {}, ())
    adoption.add_all(entities_of(states, list(api.registry.values()), [], []), ())
    async with (
        api.serving(),
        connect(node.address, author="test", patient=True) as kv,
        connect(node.address, author=f"hass/{name}", patient=True) as own,
        anyio.create_task_group() as tasks,
    ):
        write_token(folder, api.url, token)
        entries = {root: {"url": api.url, "events": ["knock"]}, **adoption.entries}
        await kv.batch([Put(path, value) for path, value in entries.items()])
        machine, export = Machine(folder, options={"allow": ("notify.*",)}), {"prefix": name, "enabled": False}
        tasks.start_soon(Agent(Hass(), name, own, overrides=export, policy=QUICK, machine=machine).run)
        for entry in adoption.entries.values():  # a point's first value may come before its declaration
            if point := entry.get("dest") or entry.get("state"):
                await until(kv, SOURCES / P(point), bool)
        yield kv
        tasks.cancel_scope.cancel()


async def eventually(holds: Callable[[], Any]) -> None:
    with anyio.fail_after(30):
        while not holds():  # noqa: ASYNC110  # no event tells
            await anyio.sleep(0.02)


async def has_quality(kv: Client, path: str, quality: Quality) -> None:
    with anyio.fail_after(30):
        while (await kv.point(path)).verdict.quality != quality:  # noqa: ASYNC110  # no event tells
            await anyio.sleep(0.05)


@pytest.mark.anyio
@pytest.mark.integration
async def test_readings_commands_and_renames(node: NodeProcess, tmp_path: FilePath):
    api = FakeApi()
    api.add("sensor.mains", "0.6", device_class="power", unit_of_measurement="kW")
    api.add("climate.den", "heat", temperature=68, supported_features=1)
    async with following(api, node, "first", tmp_path, TOKEN) as kv:
        await until(kv, P("first.mains"), lambda value: value == 600)
        await until(kv, P("first.den.setpoint"), lambda value: value == 20)
        await api.rename("climate.den", "climate.study")
        await api.change("climate.study", "cool")
        await until(kv, P("first.den.mode"), lambda value: value == "cool")

        async def obey() -> None:
            await eventually(lambda: api.calls)
            await api.change("climate.study", "cool", temperature=77)

        async with anyio.create_task_group() as tasks:
            tasks.start_soon(obey)
            assert (await kv.command("first.den.setpoint", 25)).outcome is Outcome.DONE
        assert api.calls == [("climate.set_temperature", {"temperature": 77, "entity_id": "climate.study"})]
        await kv.send("home.hass.call.notify.about", {"entity_id": ["climate.den", "climate.other"]})
        await eventually(lambda: len(api.calls) > 1)
        assert api.calls[1][1] == {"entity_id": ["climate.study", "climate.other"]}
        await api.change("sensor.mains", "700", unit_of_measurement="W")
        await until(kv, P("first.mains"), lambda value: value == 700)
        await api.change("sensor.mains", "unavailable")
        await has_quality(kv, "first.mains", Quality.LOST)


@pytest.mark.anyio
@pytest.mark.integration
async def test_a_restart_does_not_renew_the_last_state_of_a_thermometer(node: NodeProcess, tmp_path: FilePath):
    writes = []
    for watts in (1, 2):
        api = FakeApi()
        api.add("sensor.attic", "20", device_class="temperature", unit_of_measurement="°C", state_class="measurement")
        api.add("sensor.mains", "0", device_class="power", unit_of_measurement="W")
        async with following(api, node, "frozen", tmp_path, TOKEN) as kv:
            await until(kv, P("frozen.mains"), lambda value: value == 0)
            await api.change("sensor.mains", str(watts))
            await until(kv, P("frozen.mains"), bool)
            assert (await kv.get(SOURCES / P("frozen.attic"))).value["stale_after"] == 25 * 3600
            writes.append((await kv.get("frozen.attic")).dot)
    assert writes[0] == writes[1]


@pytest.mark.anyio
@pytest.mark.integration
async def test_an_outage_loses_the_points_and_presses_nothing(node: NodeProcess, tmp_path: FilePath):
    api = FakeApi()
    api.add("event.bell", "2026-01-01T00:00:00Z", event_type="old")
    api.add("switch.pump", "on")
    async with following(api, node, "second", tmp_path, TOKEN) as kv:
        await has_quality(kv, "second.pump", Quality.FRESH)
        await api.go_down()
        await has_quality(kv, "second.pump", Quality.LOST)
        api.is_down = False
        await has_quality(kv, "second.pump", Quality.FRESH)
        await api.change("event.bell", "unavailable")
        await api.change("event.bell", "2026-01-01T00:00:00Z")
        await api.change("switch.pump", "off")
        await until(kv, P("second.pump"), lambda value: value is False)
        assert (await kv.point("second.bell")).reading is None
        await api.change("event.bell", "2026-01-02T00:00:00Z", event_type="ring")
        await until(kv, P("second.bell"), lambda value: value == "ring")


@pytest.mark.anyio
@pytest.mark.integration
async def test_no_call_is_left_for_tcp_to_deliver(node: NodeProcess, tmp_path: FilePath):
    api = FakeApi()
    api.add("switch.pump", "on")
    async with following(api, node, "pulled", tmp_path, TOKEN) as kv:
        await has_quality(kv, "pulled.pump", Quality.FRESH)
        cable = PulledCable(int(api.url.rpartition(":")[2]))
    await cable.given_up()


@pytest.mark.anyio
@pytest.mark.integration
async def test_a_wrong_token_is_sent_once_and_only_allowed_services_are_called(node: NodeProcess, tmp_path: FilePath):
    api = FakeApi()
    async with following(api, node, "third", tmp_path, "wrong") as kv:
        error = await until(kv, P("@.errors.hass.third.adopted"), lambda found: found and found["count"] > 2)
        assert (error["code"], api.logins) == ("token", 1)
        write_token(tmp_path, api.url, TOKEN)
        await until(kv, STATUS / ("hass", "third"), lambda status: "allows" in status)
        with anyio.fail_after(30):
            while not api.calls:  # events are not stored, and the agent may not be listening yet
                await kv.send("home.hass.call.lock.unlock", {"entity_id": "lock.door"})
                await kv.send("home.hass.call.notify.phone", {"message": "hello"})
                await anyio.sleep(0.05)
        assert {service for service, _ in api.calls} == {"notify.phone"}
        await kv.send("home.hass.call.lock.unlock", {"entity_id": "lock.door"})
        await until(kv, P("@.errors.hass.third.adopted.services") / ("lock.unlock",), lambda one: one is not None)
        with anyio.fail_after(30):
            async with kv.follow([Pattern("home.hass.event.knock")]) as items:
                await anext(items)
                await api.push("knock", {"data": {"times": 3}})
                assert (await anext(items)).value == {"times": 3}


@pytest.mark.anyio
@pytest.mark.integration
async def test_a_slow_service_delays_only_its_own_rule_and_not_for_good(node: NodeProcess, tmp_path, monkeypatch):
    monkeypatch.setattr("kvagents.hass.adopted.bindings.TURN_S", 3.0)
    api = FakeApi()
    api.endless.add("notify.slow")
    async with following(api, node, "turns", tmp_path, TOKEN) as kv:
        with anyio.fail_after(20):
            while not api.calls:  # the agent may not be listening yet
                await kv.send("home.hass.call.notify.probe", {})
                await anyio.sleep(0.05)
            for rule, service in (("a", "slow"), ("a", "next"), ("b", "other")):
                await kv.send(f"home.hass.call.notify.{service}", {}, author=f"rules/house.{rule}")
            await api.until_called("notify.next")
    called = [service for service, _ in api.calls if service != "notify.probe"]
    assert called == ["notify.slow", "notify.other", "notify.next"]


@pytest.mark.anyio
@pytest.mark.integration
async def test_a_fade_obeys_the_holds_on_its_light(node: NodeProcess, tmp_path: FilePath):
    api, out = FakeApi(), {"seconds": 2, "switch": False}
    api.add("light.den", "on", supported_features=32)
    async with following(api, node, "fourth", tmp_path, TOKEN) as kv:
        await has_quality(kv, "fourth.den", Quality.FRESH)
        await kv.hold("fourth.den", True, 600)
        assert (await kv.command("fourth.den.fade", out, author="rules/house.night")).outcome is Outcome.OVERRULED
        assert (await kv.command("fourth.den.fade", out)).outcome is Outcome.SENT, "a person may choose again"
        hold = SafetyHold(P("fourth.den.set"), "rules/house.fire", True)
        await kv.set(hold.path, hold.entry())
        await until(kv, P("@.commands.hass.fourth.fourth.den.set"), lambda record: record.get("safety"))
        assert (await kv.command("fourth.den.fade", out)).message == hold.refusal
        assert [service for service, _ in api.calls].count("light.turn_off") == 1


@pytest.mark.anyio
@pytest.mark.integration
@pytest.mark.proof
async def test_only_entities_that_report_over_a_radio_are_called_again(node: NodeProcess, tmp_path: FilePath):
    api = FakeApi()
    for entity, platform in (("switch.pulse", "template"), ("light.blind", "mqtt"), ("switch.plug", "zha")):
        api.add(entity, "off", assumed_state=entity == "light.blind")
        api.registry[entity]["platform"] = platform

    def calls(entity: str) -> int:
        return sum(data["entity_id"] == entity for _, data in api.calls)

    async with following(api, node, "silent", tmp_path, TOKEN) as kv:
        for name in ("pulse", "blind", "plug"):
            await has_quality(kv, f"silent.{name}", Quality.FRESH)
            await kv.set(f"silent.{name}.set", True)
            await eventually(lambda name=name: any(data["entity_id"].endswith(name) for _, data in api.calls))
        await eventually(lambda: calls("switch.plug") > 1)
        assert (calls("switch.pulse"), calls("light.blind")) == (1, 1)


@pytest.mark.anyio
@pytest.mark.integration
async def test_a_held_member_of_a_group_is_left_out(node: NodeProcess, tmp_path: FilePath):
    api = FakeApi()
    api.add("light.cot", "off")
    api.add("light.hall", "off")
    api.add("light.upstairs", "off", entity_id=["light.cot", "light.hall"])
    async with following(api, node, "group", tmp_path, TOKEN) as kv:
        await has_quality(kv, "group.upstairs", Quality.FRESH)
        await kv.hold("group.cot", False, 3600)
        await has_quality(kv, "group.hall", Quality.FRESH)
        await kv.set("group.upstairs.set", True)
        await eventually(lambda: any(service == "light.turn_on" for service, _ in api.calls))
        assert {data["entity_id"] for service, data in api.calls if service == "light.turn_on"} == {"light.hall"}


@pytest.mark.anyio
@pytest.mark.integration
async def test_a_replaced_automation_is_kept_off_also_after_the_trial(node: NodeProcess, tmp_path: FilePath):
    api = FakeApi()
    api.add("automation.hall", "on")
    api.add("automation.stairs", "on")
    rule, errors = P("agent.rules.house.hall"), P("@.errors.hass.kept.adopted.services.automations") / "automation.hall"
    async with following(api, node, "kept", tmp_path, TOKEN) as kv:
        await kv.set(TRIAL / rule, HandOver(rule, (), "automation.hall").value())
        await api.until_called("automation.turn_off")
        await api.change("automation.hall", "off")
        await api.change("automation.hall", "on")
        await until(kv, errors, lambda error: "its rule acts too" in str(error))
        assert {data["entity_id"] for _, data in api.calls} == {"automation.hall"}
        await kv.delete(TRIAL / rule)
        await until(kv, errors, lambda error: error is None or "resolved" in error)
