"""A house that has moved in from Home Assistant: its rules keep their meaning, and adoption fills its gaps."""

from __future__ import annotations

import json
import re
import shlex
from pathlib import Path as FilePath
from typing import Any

import anyio
import pytest

from kvagents.framework.running.survey import survey
from kvagents.framework.toolbox.moved_in import REPORT
from kvagents.rules.simulation.virtual import VirtualHouse
from kvhouse.files.compiling import compile_house
from kvhouse.files.folder import merge
from kvhouse.importing.house import Imported
from kvhouse.planning.checks import Checked, check
from kvnode.cli.main import main
from kvnode.core.path import Path
from tests.agents.hass.fake_api import TOKEN, FakeApi
from tests.agents.rules.house import ROOT, at
from tests.house.test_moving_in import folder_of, imported, stored, values_of

BUS = "knx:\n  tunneling: {host: 127.0.0.1}\n  switch: {name: Water, address: 1/0/1}\n"
SHUT = {"action": "switch.turn_off", "entity_id": "switch.water"}


def automations(*items: dict[str, Any]) -> str:
    return f"automation: {json.dumps(items)}\n"


def on(entity: str, **more: Any) -> dict[str, Any]:
    return {"trigger": "state", "entity_id": entity, **more}


def checked(texts: dict[str, str]) -> Checked:
    return check(compile_house(merge({name: text for name, text in texts.items() if name != REPORT})))


class MovedIn(VirtualHouse):
    """Runs the rules of an imported house, in which only the helpers have values."""

    def __init__(self, found: Imported) -> None:
        helpers = values_of(found, "helpers.yaml") if "helpers.yaml" in found.texts else {}
        super().__init__(
            at("00:00"), {Path.parse(key): one["initial"] for key, one in helpers.items() if "initial" in one}
        )
        self.begin(checked(found.texts).survey.plans[ROOT].plan.bindings.values())

    def acts_on(self, path: str, value: Any, **more: Any) -> list[tuple[str, Any]]:
        self.done.clear()
        self.tell(Path.parse(path), value, **more)
        return [(str(done.path), done.value) for done in self.done]


@pytest.mark.parametrize(
    ("sensor", "trigger", "first", "acts"),
    [
        ("device_class: moisture", {"to": "on"}, True, True),
        ("device_class: moisture", {"from": "off", "to": "on"}, True, True),
        ("device_class: Motion", {"from": "off", "to": "on"}, True, False),
        ("device_class: moisture", {"to": "on", "for": 5}, True, True),
        ("device_class: moisture", {}, True, True),
        ("device_class: moisture", {}, False, False),
        ("device_class: motion", {"to": "off"}, False, False),
        ("device_class: motion, sync_state: false", {"to": "off"}, False, True),
    ],
)
def test_a_first_report_triggers_where_it_may_be_news(tmp_path, sensor: str, trigger: Any, first: bool, acts: bool):
    rule = {"triggers": [on("binary_sensor.a", **trigger), on("person.ada", to="home")], "actions": SHUT}
    house = MovedIn(
        imported(tmp_path, f"{BUS}  binary_sensor: {{name: A, state_address: 2/0/1, {sensor}}}\n{automations(rule)}")
    )
    assert house.acts_on("home.person.ada", True) == []
    house.tell(Path.parse("home.binary_sensor.a"), first)
    house.advance(at("00:01"))
    assert bool(house.done) == acts


def test_one_sensor_of_a_group_that_never_reports_does_not_hide_the_others(tmp_path):
    rule = {"triggers": on("group.leaks", to="on"), "actions": SHUT}
    house = MovedIn(
        imported(tmp_path, f"{BUS}group: {{leaks: [binary_sensor.a, binary_sensor.b]}}\n{automations(rule)}")
    )
    assert [len(house.acts_on("home.binary_sensor.a", wet)) for wet in (True, False, True)] == [1, 0, 1]


def test_a_first_reading_beyond_a_limit_triggers(tmp_path):
    rule = {"triggers": {"trigger": "numeric_state", "entity_id": "sensor.air", "above": 900}, "actions": SHUT}
    house = MovedIn(
        imported(tmp_path, f"{BUS}  sensor: {{name: Air, state_address: 2/0/1, type: ppm}}\n{automations(rule)}")
    )
    assert [len(house.acts_on("home.sensor.air", ppm)) for ppm in (1000, 1100, 800, 950)] == [1, 0, 0, 1]


@pytest.mark.parametrize(
    ("domain", "keys", "value"),
    [("binary_sensor", "ignore_internal_state: true", True), ("sensor", "type: pulse, always_callback: true", 3)],
)
def test_a_knx_button_works_each_time(tmp_path, domain: str, keys: str, value: Any):
    rule = {"triggers": on(f"{domain}.key"), "actions": SHUT}
    found = imported(tmp_path, f"{BUS}  {domain}: {{name: Key, state_address: 2/0/1, {keys}}}\n{automations(rule)}")
    path, house = f"home.{domain}.key.telegram", MovedIn(found)
    assert checked(found.texts).survey.points[Path.parse(path)].event
    assert [len(house.acts_on(path, value, is_event=True)) for _ in range(2)] == [1, 1]


def test_a_knx_house_needs_nothing_of_home_assistant(tmp_path):
    devices = """\
  event: [{address: ["5/1/*"]}]
  binary_sensor: {name: Bell, state_address: 2/0/1, reset_after: 2}
  light: [{name: Plain, address: 1/0/2}, {name: Dim, address: 1/0/3, brightness_address: 1/2/3}]
  cover: {name: Blind, move_long_address: 3/0/1, stop_address: 3/0/2, travelling_time_down: 30}
  climate:
    {name: Den, target_temperature_state_address: 4/0/1, setpoint_shift_address: 4/0/2,
     setpoint_shift_state_address: 4/0/3, max_temp: 25}
"""
    actions = [
        {"action": "light.turn_on", "entity_id": ["light.plain", "light.dim"], "data": {"brightness_pct": 40}},
        {"action": "cover.close_cover", "entity_id": "cover.blind"},
        {"action": "climate.set_temperature", "entity_id": "climate.den", "data": {"temperature": 21}},
        {"action": "knx.send", "data": {"address": "5/2/1", "payload": "{{ trigger.event.data.data[0] }}"}},
    ]
    triggers = [
        {"trigger": "event", "event_type": "knx_event", "event_data": {"destination": f"5/1/{number}"}}
        for number in (1, 2)
    ]
    found = imported(tmp_path, BUS + devices + automations({"triggers": triggers, "actions": actions}))
    assert (found.outcome.counts()["now"], found.command, found.left) == (1, None, [])
    assert 'events:\n      "5/1/*": true\n    sends: [5/2/1]' in found.texts["house.yaml"]
    values = values_of(found, "knx.yaml")
    assert values["home.binary_sensor.bell"]["knx"]["reset_after"] == 2
    assert values["home.cover.blind.position"]["knx"]["travel"] == {"down": 30, "up": 25, "stop": "3/0/2"}
    assert values["home.climate.den.setpoint"]["max"] == 25
    house = MovedIn(found)
    for number in (3, 2):
        house.send(Path.parse("home.knx.event"), {"destination": f"5/1/{number}", "data": [7], "byte": 7})
    assert {str(done.path): done.value for done in house.done} == {
        "home.light.plain": True,
        "home.light.dim": True,
        "home.light.dim.brightness": 40,
        "home.cover.blind.position": 0,
        "home.climate.den.setpoint": 21,
        "home.knx.send": {"address": "5/2/1", "payload": 7},
    }


def test_helpers_keep_their_limits(tmp_path):
    helpers = "input_number: {a: {min: 5, max: 30, step: 0.5}, b: {min: 0, max: 9}}\ncounter: {c: {maximum: 3}}\n"
    action = {"action": "input_number.set_value", "entity_id": "input_number.b", "data": {"value": 1.5}}
    values = values_of(
        imported(tmp_path, helpers + automations({"triggers": on("counter.c"), "actions": action})), "helpers.yaml"
    )
    assert values["home.input_number.a"] == {"min": 5, "max": 30, "step": 0.5, "initial": 5}
    assert values["home.input_number.b"] == {"min": 0, "max": 9, "initial": 0}
    assert values["home.counter.c"]["max"] == 3


def test_two_automations_start_one_script_and_each_is_one_rule(tmp_path):
    script = {"rinse": {"sequence": [{"delay": 60}, SHUT]}}
    start = {"action": "script.turn_on", "entity_id": "script.rinse"}
    triggers = [on("binary_sensor.a", to="off", **{"for": 60}), {"trigger": "time", "at": "01:00"}]
    both = automations(
        *({"alias": name, "triggers": triggers[index:], "actions": start} for index, name in enumerate("AB"))
    )
    found = imported(tmp_path, f"{BUS}script: {json.dumps(script)}\n{both}")
    assert re.findall(r"^  (\w+):$", found.texts["rules.yaml"], re.M) == ["a", "script__rinse", "b"]
    house = MovedIn(found)
    house.advance(at("04:00"))
    assert [done.time for done in house.done if not done.is_event] == [at("03:01")]  # the house is in UTC


def entity(name: str, **more: Any) -> dict[str, Any]:
    return {"id": f"id-{name}", "entity_id": name, "platform": "hue", "unique_id": name, **more}


def test_the_registries_give_areas_names_persons_schedules_and_boards(tmp_path, capsys):
    board = {"host": "10.0.0.7", "port": 6053, "device_name": "porch", "noise_psk": "S0VZ", "password": ""}
    on_board = {"platform": "esphome", "config_entry_id": "e1"}
    entities = [
        entity("light.a", device_id="d1", has_entity_name=True, capabilities={"supported_color_modes": ["onoff"]}),
        entity("light.b", area_id="den"),
        entity("light.hidden", area_id="den", hidden_by="user"),
        entity("light.elsewhere", device_id="d1", area_id="shed"),
        entity(
            "sensor.renamed", original_name="Power", original_device_class="power", unit_of_measurement="kW", **on_board
        ),
    ]
    rule = {
        "triggers": on("schedule.evening", to="on"),
        "conditions": {"condition": "numeric_state", "entity_id": "sensor.renamed", "below": 2},
        "actions": {"action": "light.turn_on", "target": {"area_id": "den"}, "data": {"brightness_pct": 50}},
    }
    files = {
        "core.entity_registry": stored("entities", *entities),
        "core.device_registry": stored(
            "devices", {"id": "d1", "name": "Lamp", "name_by_user": "Globe", "area_id": "den"}
        ),
        "core.area_registry": stored("areas", {"id": "den", "name": "Den"}, {"id": "shed", "name": "Shed"}),
        "core.config_entries": stored(
            "entries", {"domain": "esphome", "entry_id": "e1", "title": "Porch", "data": board}
        ),
        "person": stored("items", {"id": "ada", "name": "Ada"}),
        "schedule": stored(
            "items", {"id": "evening", "name": "Evening", "thursday": [{"from": "18:00:00", "to": "24:00:00"}]}
        ),
    }
    old = folder_of(
        tmp_path / "old",
        {f".storage/{name}": text for name, text in files.items()} | {"configuration.yaml": automations(rule)},
    )
    assert main(["init", str(tmp_path / "new"), "--from", str(old), "--zone", "Europe/Berlin"]) == 0
    texts = {file.name: file.read_text() for file in (tmp_path / "new").glob("*.yaml")}
    assert texts.pop("secrets.yaml").split() == ["esphome:", "porch:", "key:", "S0VZ"]
    assert (tmp_path / "new/secrets.yaml").stat().st_mode & 0o077 == 0
    assert "S0VZ" not in str(texts) + (tmp_path / "new" / REPORT).read_text() + capsys.readouterr().out
    found = Imported(texts, *[None] * 7)
    assert values_of(found, "esphome.yaml")["home.sensor.renamed"] == {
        "name": "Power",
        "unit": "kW",
        "esphome.house.porch": {"entity": "power", "domain": "sensor", "scale": 0.001},
    }
    waiting = values_of(found, "unconnected.yaml")
    assert (waiting["home.light.a"], waiting["home.person.ada"]) == ({"name": "Globe", "area": "Den"}, {"name": "Ada"})
    house = MovedIn(found)
    house.tell(Path.parse("home.sensor.renamed"), 1)
    house.advance(at("23:00", day=5))
    assert [(done.time, str(done.path)) for done in house.done] == [
        (at("18:00"), f"home.light.{name}") for name in ("a", "b", "b.brightness")
    ]


def test_the_report_opens_with_the_answer_and_groups_the_rest(tmp_path):
    def automation(title: str, action: Any, **more: Any) -> dict[str, Any]:
        return {"alias": title, "triggers": {"trigger": "time", "at": "07:00"}, "actions": action, **more}

    items = [
        automation("Own", SHUT),
        automation("Hue", {"action": "light.turn_on", "entity_id": "light.hue"}),
        automation("Phone", {"action": "notify.mobile_app_ada", "data": {"message": "Hi"}}),
        automation("Anyone", {"action": "notify.notify", "data": {"message": "Hi"}}),
        automation("Count", SHUT, conditions="{{ ['a'] | select('is_state', 'on') | list }}"),
        automation("Object", {"repeat": {"count": {"a": "{{ states('sensor.a') }}"}, "sequence": SHUT}}),
        *(automation(f"Tag {number}", SHUT, triggers={"trigger": "tag"}) for number in range(50)),
    ]
    report = imported(tmp_path, BUS + automations(*items)).texts[REPORT]
    assert report.startswith(
        "Of 56 automations, 1 works now, 2 work while Home Assistant runs, 1 needs something, and 52 are left out.\n"
    )
    for words in (
        "Needed by: Anyone (home.notify)",
        "the filter select",
        "Dashboards are not taken",
        "kv hass adopt --url",
    ):
        assert words in report
    assert len(report.splitlines()) < 50
    assert "{'" not in report


def test_kv_plan_warns_of_the_values_that_are_still_unconnected(tmp_path):
    found = imported(tmp_path, BUS + automations({"triggers": on("binary_sensor.a"), "actions": SHUT}))
    (warning,) = checked(found.texts).warnings
    assert "1 value has no device, such as home.binary_sensor.a" in warning


def test_the_stored_entries_of_a_house_that_has_moved_in():
    lines = (FilePath(__file__).parents[1] / "fixtures/house-entries/moved-in.jsonl").read_text().splitlines()
    found = survey({Path.parse(row["path"]): row["value"] for row in map(json.loads, lines)})
    assert found.problems == []
    assert {str(path): (source.agent, source.unit) for path, source in found.points.items()} == {
        "home.sensor.mains.phase": ("hass/house", None),
        "home.sensor.porch_power": ("esphome/house", "kW"),
    }
    assert Path.parse("home.notify.phone") in {use.target for use in found.uses}


@pytest.fixture
def anyio_backend() -> str:
    return "asyncio"


@pytest.mark.anyio
@pytest.mark.slow
async def test_the_printed_command_connects_everything_at_the_paths_of_the_rules(tmp_path: FilePath, capsys):
    api = FakeApi()
    api.add("sensor.mains", "1", device_class="power", unit_of_measurement="kW", phase=3)
    api.add("light.plain", "off", supported_color_modes=["onoff"])
    api.add("cover.blind", "open", supported_features=15)
    api.add("climate.den", "heat", supported_features=1, temperature=70, current_temperature=65)
    api.add("light.unused", "off")
    press = {"platform": "device", "device_id": "d1", "domain": "zha", "type": "short", "subtype": "up"}
    api.others["device"] = [{"id": "d1", "name": "Remote"}]
    api.answers = {"device_automation/trigger/list": [press], "get_services": {"notify": {"phone": {}}}}
    rule = {
        "triggers": [press, {"trigger": "event", "event_type": "ios.action"}, on("binary_sensor.gone")],
        "conditions": "{{ states('sensor.mains') | float < 4 and state_attr('sensor.mains', 'phase') == 3 }}",
        "actions": [
            {"action": "light.turn_on", "entity_id": "light.plain", "data": {"brightness_pct": 40}},
            {"action": "cover.close_cover", "entity_id": "cover.blind"},
            {"action": "climate.set_temperature", "entity_id": "climate.den", "data": {"temperature": 72}},
            {"action": "notify.phone", "data": {"message": "Hi"}},
        ],
    }
    house = tmp_path / "house"
    async with api.serving():
        old = folder_of(
            tmp_path / "old",
            {"configuration.yaml": f"homeassistant: {{internal_url: '{api.url}'}}\n{automations(rule)}"},
        )
        assert await anyio.to_thread.run_sync(main, ["init", str(house), "--from", str(old), "--zone", "UTC"]) == 0
        command = shlex.split(re.search("kv (hass adopt --url .*)", (house / REPORT).read_text())[1])
        assert await anyio.to_thread.run_sync(main, command) == 2
        assert f"to {house}/secrets.yaml" in capsys.readouterr().err
        (house / "secrets.yaml").touch(0o600)
        (house / "secrets.yaml").write_text(json.dumps({"hass": {api.url: {"token": TOKEN}}}))
        for _ in range(2):
            assert await anyio.to_thread.run_sync(main, command) == 0
    assert "binary_sensor.gone is not connected" in capsys.readouterr().err
    assert [file.name for file in house.glob("hass*")] == ["hass-house.yaml"]
    found = checked({file.name: file.read_text() for file in house.glob("*.yaml") if file.stem != "secrets"})
    points = {str(path): source for path, source in found.survey.points.items()}
    assert (points["home.sensor.mains"].unit, points["home.climate.den.setpoint"].unit) == ("kW", "°F")
    assert "home.light.unused" not in points
    (warning,) = found.warnings
    assert "1 value has no device, such as home.binary_sensor.gone" in warning
    server = found.house.entries[Path.parse("agent.hass.house.adopted")]
    assert (server["events"], server["notify"], server["triggers"]) == (
        ["ios.action"],
        ["phone"],
        {"d1_short_up": press},
    )
