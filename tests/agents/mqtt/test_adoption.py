"""Announced devices become points: their values, their commands, their entries, and the agent that serves them."""

from __future__ import annotations

import json
from collections.abc import Iterator
from typing import Any

import anyio
import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from kvagents.framework.errors import Failed
from kvagents.framework.planning.config import Config
from kvagents.framework.running.agent import Agent
from kvagents.framework.running.survey import survey
from kvagents.framework.testing.contract import QUICK
from kvagents.framework.toolbox.moved_in import Awaited
from kvagents.framework.tree.reads import value_at
from kvagents.mqtt.adoption.devices import devices_in
from kvagents.mqtt.adoption.entries import Adoption
from kvagents.mqtt.adoption.shelly import Interviews
from kvagents.mqtt.agent import Mqtt
from kvagents.mqtt.config import Adopted
from kvagents.mqtt.fields import NOTHING
from kvagents.mqtt.platforms import Context
from kvagents.mqtt.platforms.availability import Availability
from kvagents.mqtt.templates.additions import environment
from kvagents.mqtt.templates.plain import render_plain
from kvagents.mqtt.templates.renderer import NeedsWorker, Renderer, TemplateFailed, render_at_once
from kvagents.mqtt.tree.paths import path_of
from kvnode.client import connect
from kvnode.core.path import Path
from kvnode.testing.processes import NodeProcess
from tests.agents.mqtt.announcements import ENTITIES, announcement, text_of
from tests.agents.mqtt.test_contract import until, value_is
from tests.support.adopted import announce

ROOT, HOME = Path.parse("agent.mqtt.house"), Path(("home",))


@pytest.fixture(scope="module")
def renderer() -> Iterator[Renderer]:
    made = Renderer()
    with made.in_use():
        yield made


def planned(messages: dict[str, str], known: dict[Path, Any] | None = None) -> list[Any]:
    devices, problems = devices_in(messages, "homeassistant")
    assert not problems
    adoption = Adoption(ROOT, known or {})
    return [row for one in devices for row in adoption.rows(one, one.entities, adoption.dest(one, HOME))]


class House:
    """The points that the agent plans for these announcements."""

    def __init__(self, messages: dict[str, str], renderer: Renderer) -> None:
        plan = Mqtt().plan(Config(ROOT, {row.path: row.entry for row in planned(messages) if row.entry}))
        assert not plan.problems
        specs = [spec for spec in plan.bindings.values() if isinstance(spec, Adopted)]
        self.points = {str(spec.input.dest if spec.input else spec.output.state): spec for spec in specs}
        self._context = Context(renderer.render)

    def read(self, topic: str, payload: Any) -> dict[str, Any]:
        readers = [
            (path, one) for path, spec in self.points.items() for one in spec.part.readers if one.filter == topic
        ]
        found = {path: reader.read(text_of(payload), self._context) for path, reader in readers}
        return {path: value for path, value in found.items() if value is not NOTHING}

    def command(self, path: str, value: Any) -> list[tuple[str, str]]:
        return self.points[path].part.write(value, self._context)


@pytest.mark.parametrize("name", ENTITIES)
def test_values(name: str, renderer: Renderer) -> None:
    house, (*_, state, expected) = House(dict([announcement(name)]), renderer), ENTITIES[name]
    found = house.read(f"things/{name}", state)
    assert {house.points[path].part_name: value for path, value in found.items()} == expected


@pytest.mark.parametrize(
    ("point", "value", "topic", "payload"),
    [
        ("relay.switch", False, "set", '{"on":false}'),
        ("bulb.light.brightness", 50, "set", '{"state":"ON","brightness":127}'),
        ("bulb.light.brightness", 0, "set", '{"state":"OFF"}'),
        ("bulb.light.colour", "#ff0000", "set", '{"state":"ON","color":{"x":0.701,"y":0.299}}'),
        ("spot.light.brightness", 20, "set", "on 51"),
        ("dimmer.light", True, "b", "100"),
        ("blind.cover", 25, "p", "150"),
        ("blind.cover.move", True, "set", "CLOSE"),
        ("radiator.climate.setpoint", 20, "goal", '{"set": 20.0 }'),
        ("vent.fan.speed", 50, "n", "2"),
        ("door.lock", True, "set", "LOCK"),
        ("horn.siren", True, "set", '{"state":"ON"}'),
        ("limit.power", 2500, "set", '{"set": 2.5 }'),
        ("tune.select", 1, "set", "1"),
        ("gate.button", True, "set", "go"),
    ],
)
def test_commands(point: str, value: Any, topic: str, payload: str, renderer: Renderer) -> None:
    name = point.partition(".")[0]
    house = House(dict([announcement(name)]), renderer)
    assert house.command(f"home.{point}", value) == [(f"things/{name}/{topic}", payload)]
    if not house.points[f"home.{point}"].part.is_action or point.endswith("move"):
        with pytest.raises(Failed):
            house.command(f"home.{point}", "nonsense")


@pytest.mark.parametrize(
    ("template", "why"),
    [
        ("{% for a in range(9999) %}{% for b in range(9999) %}{% endfor %}{% endfor %}", "too long"),
        ("{{ (value * 10 ** 9) | length }}", "memory"),
        ("{{ value * 10 ** 5 }}", "result is too long"),
        ("{{ value | float }}", "could not convert"),
        ("{{ value ", "unexpected"),
    ],
)
def test_a_template_that_fails_does_not_affect_the_next(template: str, why: str, renderer: Renderer) -> None:
    for _ in range(2):
        with pytest.raises(TemplateFailed, match=why):
            renderer.render(template, {}, "text")
    assert renderer.render("{{ value_json.a | float(0) | round }}", {}, '{"a": 1.6}') == "2"


_NAMES = st.sampled_from(["a", "b_1", "items", "get", "two words"])
_JSON = st.recursive(
    st.none() | st.booleans() | st.integers() | st.floats() | st.text(max_size=3),
    lambda inner: st.lists(inner, max_size=2) | st.dictionaries(_NAMES, inner, min_size=1),
)


@pytest.mark.slow
@given(st.lists(st.tuples(st.sampled_from([".{}", "['{}']", '["{}"]']), _NAMES), min_size=1, max_size=2), _JSON)
@example([(".{}", "a")], {"a": " x "})
@example([(".{}", "items")], {"items": 1})
def test_a_plain_template_gives_what_jinja_gives(steps: list[tuple[str, str]], message: Any) -> None:
    template = "{{ value_json" + "".join(form.format(name) for form, name in steps) + " }}"
    text = render_plain(template, json.dumps(message))
    assert text is None or text == environment().from_string(template).render(value_json=message).strip()


def test_a_field_needs_no_worker() -> None:
    assert render_at_once("{{value_json.state['power']}}", {}, '{"state": {"power": 1.50}}') == "1.5"
    with pytest.raises(NeedsWorker):
        render_at_once("{{ value_json.power | int }}", {}, '{"power": 1}')


@pytest.mark.parametrize(("mode", "offline"), [("all", "gateway"), ("any", None), ("latest", None)])
def test_availability(mode: str, offline: str | None) -> None:
    availability = Availability(mode)
    availability.note("device", True, 2)
    availability.note("gateway", False, 1)
    assert availability.offline == offline
    availability.note("device", False, 3)
    assert availability.offline == "device"


def test_adopting_again_keeps_edits() -> None:
    entries = {row.path: row.entry for row in planned(dict([announcement("relay"), announcement("door")]))}
    assert not planned(dict([announcement("relay")]), entries)
    entries[ROOT / "pump"] = {**entries.pop(ROOT / ("relay", "switch")), "dest": "garden.pump", "fail_safe": False}
    entries[ROOT / ("door", "lock")]["entity"]["payload_lock"] = "SHUT"
    rows = planned(dict(announcement(name, cmd_t="new") for name in ("relay", "door")), entries)
    found = {str(row.path[3:][-1]): row.entry for row in rows}
    assert found["lock"] is None
    assert (found["pump"]["dest"], found["pump"]["fail_safe"]) == ("garden.pump", False)
    assert found["pump"]["entity"]["command_topic"] == "new"


def test_an_older_entry_is_kept_and_gets_the_missing_parts() -> None:
    old = {ROOT / "old": {"topic": "things/strip", "field": "state", "dest": "home.shelf"}}
    rows = planned(dict([announcement("strip")]), old)
    assert [row.entry["dest"] for row in rows] == ["home.shelf.brightness", "home.shelf.colour", "home.shelf.fade"]


def test_meanings() -> None:
    (cell,) = planned(dict([announcement("cell")]))
    assert (cell.entry["dest"], cell.entry["kind"]) == ("home.cell.battery_low", "problem")
    (link,) = planned(dict([announcement("version", name="Linkquality", json_attr_t="~")]))
    assert (link.entry["category"], link.entry["entity_id"]) == ("diagnostic", "sensor.version_linkquality")
    assert "attributes" in link.note


def test_tasmota(renderer: Renderer) -> None:
    config = {"dn": "Tank", "fn": ["Pump", None], "mac": "020000000001", "t": "tank", "ft": "%prefix%/%topic%/"}
    config |= {"tp": ["cmnd", "stat", "tele"], "rl": [1, 2, 3, 3], "lt_st": 5, "btn": [1], "state": ["OFF", "ON"]}
    sensors = {"Time": "x", "ENERGY": {"Power": [1, 2]}, "DS18B20": {"Id": "a", "Temperature": 50}, "TempUnit": "F"}
    messages = {
        "tasmota/discovery/1/config": json.dumps(config),
        "tasmota/discovery/1/sensors": json.dumps({"sn": sensors}),
    }
    house = House(messages, renderer)
    assert house.read("stat/tank/POWER1", "ON") == {"home.tank.pump": True}
    assert house.read("stat/tank/RESULT", {"POWER2": "OFF", "Dimmer": 30, "Button1": {"Action": "HOLD"}}) == {
        "home.tank.light_2": False,
        "home.tank.light_2.brightness": 30,
        "home.tank.button1_action": "HOLD",
    }
    assert house.read("stat/tank/STATUS10", {"StatusSNS": sensors | {"Shutter1": {"Position": 0}}}) == {
        "home.tank.energy_power_1": 1,
        "home.tank.energy_power_2": 2,
        "home.tank.ds18b20_temperature": 10,
        "home.tank.shutter_1": 0,
    }
    assert house.command("home.tank.pump", False) == [("cmnd/tank/Power1", "OFF")]


def tasmota(renderer: Renderer, sensors: dict[str, Any] | None = None, **more: Any) -> House:
    config = {"dn": "T", "mac": "020000000001", "t": "t", "ft": "%prefix%/%topic%/", "tp": ["cmnd", "stat", "tele"]}
    messages = {"config": config | more, "sensors": {"sn": sensors or {}}}
    return House({f"tasmota/discovery/1/{end}": json.dumps(one) for end, one in messages.items()}, renderer)


def test_tasmota_with_colour_and_white_apart(renderer: Renderer) -> None:
    house = tasmota(renderer, rl=[2, 2], lt_st=5, lk=0)
    assert house.read("stat/t/RESULT", {"Dimmer": 70, "Dimmer1": 20, "Dimmer2": 70, "CT": 250}) == {
        "home.t.light_1.brightness": 20,
        "home.t.light_2.brightness": 70,
        "home.t.light_2.colour_temp": 4000,
    }
    assert ("cmnd/t/Dimmer1", "40") in house.command("home.t.light_1.brightness", 40)


def test_tasmota_on_a_tuya_dimmer(renderer: Renderer) -> None:
    house = tasmota(renderer, rl=[2], lt_st=1, ty=1)
    assert ("cmnd/t/Dimmer3", "40") in house.command("home.t.light_1.brightness", 40)


def test_tasmota_with_an_inverted_blind(renderer: Renderer) -> None:
    house = tasmota(renderer, rl=[3, 3], sho=[1], sht=[[-90, 90, 24]])
    found = house.read("stat/t/RESULT", {"Shutter1": {"Position": 30, "Tilt": 45}})
    assert found == {"home.t.shutter_1": 70, "home.t.shutter_1.tilt": 75}
    assert house.command("home.t.shutter_1.tilt", 0) == [("cmnd/t/ShutterTilt1", "-90")]


def test_tasmota_switches_report_at_once(renderer: Renderer) -> None:
    house = tasmota(renderer, {"Door": "OFF"}, swc=[1, 11], swn=["Door", "Key"], state=["OFF", "ON"])
    assert house.read("stat/t/RESULT", {"Door": {"Action": "ON"}})["home.t.door"] is True
    assert house.read("tele/t/SENSOR", {"Door": "OFF"}) == {"home.t.door": False}
    assert house.read("stat/t/RESULT", {"Key": {"Action": "INC_DEC"}}) == {"home.t.key_action": "INC_DEC"}


def test_tasmota_sensors(renderer: Renderer) -> None:
    sample = {"ENERGY": {"Power": [1, 2], "ExportTariff": [3]}, "TX23": {"Speed": {"Act": 0}}, "SpeedUnit": "km/h"}
    house = tasmota(renderer, sample)
    assert house.points["home.t.energy_exporttariff_1"].part.kind == "energy"
    found = house.read("tele/t/SENSOR", {"ENERGY": {"Power": 0}, "TX23": {"Speed": {"Act": 36}}})
    assert found == {"home.t.energy_power_1": 0, "home.t.tx23_speed_act": pytest.approx(10)}


def test_the_thermometers_of_tasmota_and_shelly_have_an_age_limit(renderer: Renderer) -> None:
    house = tasmota(renderer, {"SHT3X": {"Temperature": 20, "Humidity": 50}})
    assert [point.input.stale_after_s for point in house.points.values() if point.input.kind != "signal"] == [
        90_000
    ] * 2

    interviews = Interviews()
    status = {"temperature:0": {"id": 0, "tC": 20}, "humidity:0": {"id": 0, "rh": 50}}
    questions = interviews.hear("s/online", "true")
    *_, (description,) = (interviews.hear("s/kvnode/rpc", shelly_answer(one.payload, status)) for one in questions)
    house = House({description.topic: description.payload}, renderer)
    assert [point.input.stale_after_s for point in house.points.values()] == [90_000] * 2


@pytest.mark.parametrize("sleeps", [0, 1])
def test_tasmota_in_deep_sleep_is_not_lost(sleeps: int) -> None:
    config = {"mac": "020000000001", "t": "t", "ft": "%prefix%/%topic%/", "tp": ["c", "s", "t"], "dslp": sleeps}
    (row,) = planned({"tasmota/discovery/1/config": json.dumps(config)})
    assert row.entry["entity"].get("availability_topic") == (None if sleeps else "t/t/LWT")


SHELLY = {
    "switch:0": {"id": 0, "output": False, "apower": 0, "aenergy": {"total": 1500}},
    "light:0": {"id": 0, "output": True, "brightness": 37},
    "cover:0": {"id": 0, "state": "open", "current_pos": 100},
    "input:0": {"id": 0, "state": None},
    "thermostat:0": {"id": 0},
}


def shelly_answer(call: str, status: dict[str, Any] = SHELLY) -> str:
    asked = json.loads(call)
    results = {"GetStatus": status, "GetConfig": {"sys": {"device": {"name": "Shed"}}}, "GetDeviceInfo": {"id": "s-1"}}
    return json.dumps({"id": asked["id"], "src": "s-1", "result": results[asked["method"].removeprefix("Shelly.")]})


def test_shelly(renderer: Renderer) -> None:
    interviews = Interviews()
    *_, (description,) = (
        interviews.hear("s/kvnode/rpc", shelly_answer(one.payload)) for one in interviews.hear("s/online", "true")
    )
    messages = {description.topic: description.payload}
    assert ["thermostat" in row.note for row in planned(messages) if not row.entry] == [True]
    house = House(messages, renderer)
    assert house.read("s/status/switch:0", SHELLY["switch:0"])["home.shed.switch_energy"] == 1.5
    params = {"light:0": {"brightness": 37}, "events": [{"component": "input:0", "event": "long_push"}]}
    assert house.read("s/events/rpc", {"src": "s-1", "params": params}) == {
        "home.shed.light.brightness": 37,
        "home.shed.input": "long_push",
    }
    for point, value, method, expected in (
        ("switch", True, "Switch.Set", {"on": True}),
        ("light.brightness", 37, "Light.Set", {"on": True, "brightness": 37}),
        ("cover", 40, "Cover.GoToPosition", {"pos": 40}),
    ):
        ((topic, call),) = house.command(f"home.shed.{point}", value)
        assert (topic, json.loads(call)["method"], json.loads(call)["params"]) == (
            "s/rpc",
            method,
            {"id": 0, **expected},
        )


def test_a_shelly_bulb_changes_its_mode_and_has_its_own_range(renderer: Renderer) -> None:
    interviews = Interviews()
    interviews.hear("s/online", "true")
    status = {"rgbcct:0": {"output": True, "brightness": 5, "ct": 3000, "rgb": [1, 2, 3]}, "ui": {}}
    interviews.hear("s/kvnode/rpc", json.dumps({"id": 2, "result": {"rgbcct:0": {"ct_range": [2200, 4000]}}}))
    (description,) = interviews.hear("s/kvnode/rpc", json.dumps({"id": 1, "result": status}))
    messages = {description.topic: description.payload}
    assert all(row.entry for row in planned(messages))
    house = House(messages, renderer)
    for part, value, expected in (
        ("colour_temp", 2200, {"ct": 2200, "mode": "cct"}),
        ("colour", "#ff0000", {"rgb": [255, 0, 0], "mode": "rgb"}),
    ):
        ((_, call),) = house.command(f"home.s.rgbcct.{part}", value)
        assert json.loads(call)["params"] == {"id": 0, "on": True, **expected}


@pytest.mark.parametrize(
    ("device_class", "unit", "kind"), [("power_factor", "%", "percent"), ("temperature", "K", None)]
)
def test_a_boilers_percentages_and_differences_keep_their_values(
    device_class: str, unit: str, kind: str | None, renderer: Renderer
) -> None:
    said = {"name": "x", "stat_t": "b", "cmd_t": "b/set", "dev_cla": device_class, "unit_of_meas": unit}
    house = House({"homeassistant/number/boiler/x/config": json.dumps(said)}, renderer)
    assert house.points["home.boiler.x"].part.kind == kind
    assert house.read("b", 5) == {"home.boiler.x": 5}
    assert house.command("home.boiler.x", 7) == [("b/set", "7")]


@pytest.mark.integration
@pytest.mark.anyio
@pytest.mark.parametrize("anyio_backend", ["asyncio"])
async def test_the_agent_discovers_adopts_and_serves(node: NodeProcess, anyio_backend: str) -> None:
    if not node.is_running:
        node.start()

    async def is_listed(name: str, wanted: bool) -> bool:
        return wanted == bool(await value_at(kv, Path(("@", "mqtt", "discovered", "house", name))))

    async def be_a_shelly() -> None:
        async with kv.events("mqtt.s.rpc") as calls:
            await kv.set("mqtt.s.online", "true")
            async for call in calls:
                await kv.send("mqtt.s.kvnode.rpc", shelly_answer(call.value))

    async with connect(node.address) as kv, connect(node.address) as own, anyio.create_task_group() as tasks:
        await kv.set("agent.mqtt.house.shellies", {"adopt": "s/#", "dest": "garden"})
        tasks.start_soon(be_a_shelly)
        tasks.start_soon(Agent(Mqtt(), "house", own, policy=QUICK).run)
        topic, payload = announcement("bulb", avty=[{"t": "gateway"}, {"t": "~/there"}], avty_mode="all")
        await kv.set(path_of(topic), payload)
        await kv.set("mqtt.things.bulb", text_of(ENTITIES["bulb"][2]))
        await until(lambda: is_listed("bulb", True))
        offer = (await kv.get("@.mqtt.discovered.house.bulb")).value["adopt"]
        await kv.set(offer["path"], offer["value"])
        await until(lambda: value_is(kv, "home.bulb.light.brightness", 50))
        await until(lambda: is_listed("bulb", False))
        await until(lambda: value_is(kv, "garden.shed.switch_energy", 1.5))
        device = (await kv.get("@.sources.home.bulb.light.brightness")).value["device"]
        assert device == {
            "path": HOME / ("bulb", "light"),
            "type": "light",
            "name": "bulb",
            "maker": "Maker",
            "model": "M1",
            "whole": HOME / "bulb",
        }
        assert (await kv.get("@.about.home.bulb")).value["area"] == "Hall"
        async with kv.events("mqtt.things.bulb.set") as commands:
            await kv.set("home.bulb.light.set", False)
            assert (await anext(commands)).value == '{"state":"OFF"}'
        await kv.set("mqtt.gateway", "offline")
        await kv.set("mqtt.things.bulb.there", "online")

        async def is_shown(errors: int) -> bool:
            qualities = {
                (await kv.point(path)).verdict.quality for path in ("home.bulb.light", "home.bulb.light.brightness")
            }
            async with kv.tree("@.errors.mqtt.house.bulb") as rows:
                codes = [row.value["code"] async for row in rows if row.value["resolved"] is None]
            return (qualities == {"lost"} if errors else "lost" not in qualities) and codes == ["offline"] * errors

        await until(lambda: is_shown(1))
        await kv.set("mqtt.gateway", "online")
        await until(lambda: is_shown(0))
        tasks.cancel_scope.cancel()


def test_a_new_device_takes_over_the_paths_that_imported_rules_await():
    entities = {
        "blind": ("cover", {"name": None, "command_topic": "set", "position_topic": "at", "set_position_topic": "to"}),
        "power": ("sensor", {"name": "Power", "device_class": "power", "unit_of_measurement": "kW"}),
        "door": ("lock", {"name": "Door", "default_entity_id": "lock.front_door", "command_topic": "lock"}),
    }
    (device,), _ = devices_in(announce("Den", entities), "homeassistant")
    awaited = Awaited(
        {Path.parse(f"home.{name}") for name in ("cover.den.position", "sensor.den_power", "lock.front_door")}
    )
    adoption = Adoption(
        ROOT, {}, awaited={device.id: awaited.named_after({"adopt_device": device.id, "dest": "home.den"})}
    )
    entries = {row.path: row.entry for row in adoption.rows(device, device.entities, HOME / "den")}
    points = {str(path): source for path, source in survey(entries).points.items()}
    assert points["home.sensor.den_power"].unit == "kW"
    assert {points[f"home.cover.den.{part}"].device.path for part in ("position", "move")} == {HOME / ("cover", "den")}
    assert "home.lock.front_door" not in points


@pytest.mark.parametrize("names", [("Lamp", "0x00158d0000000002"), ("0x00158d0000000002", "Lamp")])
def test_the_parts_of_a_device_that_is_being_renamed_get_their_usual_names(names: tuple[str, str]) -> None:
    def message(component: str, device: str, suffix: str) -> str:
        own = f"{device.lower()}{suffix}"
        ids = {"name": None, "object_id": own, "default_entity_id": f"{component}.{own}", "unique_id": component}
        return json.dumps({**ids, "device": {"identifiers": ["zigbee2mqtt_2"], "name": device}})

    messages = {
        "homeassistant/light/2/light/config": message("light", names[0], ""),
        "homeassistant/sensor/2/power/config": message("sensor", names[1], "_power"),
    }
    (device,), _ = devices_in(messages, "homeassistant")
    assert [entity.name for entity in device.entities] == ["light", "power"]


@pytest.mark.parametrize(("step", "payload"), [({}, "71.0"), ({"temp_step": 0.1}, "70.9")])
def test_a_thermostat_in_fahrenheit_gets_its_own_steps(
    step: dict[str, float], payload: str, renderer: Renderer
) -> None:
    thermostat = {"temperature_unit": "F", "temperature_command_topic": "goal", **step}
    house = House(announce("Hall", {"climate": ("climate", thermostat)}), renderer)
    assert [sent for _, sent in house.command("home.hall.climate.setpoint", 21.611111)] == [payload]
