"""An import that leaves a part of the house in Home Assistant, and says the truth about it."""

from __future__ import annotations

import json
from typing import Any

import pytest

from kvagents.framework.toolbox.moved_in import REPORT
from kvagents.hass.adopted.entries import Adoption, Entity
from kvagents.hass.adopted.parts import EntityState
from kvhouse.importing.report import WIDTH
from kvnode.core.path import Path
from tests.house.test_moved_in import BUS, SHUT, MovedIn, automations, entity, on
from tests.house.test_moving_in import imported, stored, values_of

HELPERS = "input_boolean: {away: {}, own: {}}\n"
LEAVE = {
    "alias": "Leave",
    "triggers": on("input_boolean.own"),
    "actions": {"action": "input_boolean.turn_on", "entity_id": "input_boolean.away"},
}
STAYS = {"alias": "Alarm", "triggers": {"trigger": "webhook", "webhook_id": "a"}}
IS_AWAY = "{{ states.input_boolean.away.state }}"
HUB = "modbus: [{name: pump, type: tcp, host: 127.0.0.1, port: 502, sensors: [{name: Flow, address: 1}]}]\n"
WRITE = {"action": "modbus.write_register", "data": {"hub": "pump", "slave": 3, "address": 40, "value": 7}}


@pytest.mark.parametrize(
    ("user", "rest"),
    [
        ("Alarm", automations(LEAVE, STAYS | {"conditions": IS_AWAY, "actions": SHUT})),
        (
            "Alarm",
            automations(LEAVE, STAYS | {"actions": {"action": "script.arm"}})
            + f'script: {{arm: {{sequence: [{{wait_template: "{IS_AWAY}"}}]}}}}',
        ),
        ("template", automations(LEAVE) + f'template: [{{sensor: {{state: "{IS_AWAY}"}}}}]'),
    ],
    ids=["automation", "script", "template"],
)
def test_a_helper_stays_while_home_assistant_uses_it(tmp_path, user: str, rest: str):
    found = imported(tmp_path, HELPERS + rest)
    assert list(values_of(found, "helpers.yaml")) == ["home.input_boolean.own"]
    assert list(values_of(found, "unconnected.yaml")) == ["home.input_boolean.away"]
    assert found.outcome.with_home_assistant == ["Leave"]
    assert f'"{user}" still uses it there:\n      input_boolean.away\n' in found.texts[REPORT]


def test_a_shared_timer_runs_in_home_assistant(tmp_path):
    start = {"actions": {"action": "timer.start", "entity_id": "timer.tea"}}
    ended = {"trigger": "event", "event_type": "timer.finished", "event_data": {"entity_id": "timer.tea"}}
    rules = automations(LEAVE | start, STAYS | start, {"alias": "End", "triggers": ended, "actions": SHUT})
    found = imported(tmp_path, f"{BUS}{HELPERS}timer: {{tea: {{duration: 60}}}}\n{rules}")
    assert found.outcome.with_home_assistant == ["Leave", "End"]
    calls = MovedIn(found).acts_on("home.input_boolean.own", True)
    assert calls == [("home.hass.call.timer.start", {"entity_id": "timer.tea"})]


def test_a_schedule_with_temperatures_stays(tmp_path):
    schedule = 'schedule: {heat: {monday: [{from: "06:00", to: "08:00", data: {temperature: 21}}]}}\n'
    found = imported(tmp_path, BUS + schedule + automations({"triggers": on("schedule.heat"), "actions": SHUT}))
    assert "helpers.yaml" not in found.texts
    assert list(values_of(found, "unconnected.yaml")) == ["home.schedule.heat"]


def test_a_hub_takes_its_writes_along_or_stays_with_them(tmp_path):
    found = imported(tmp_path, HUB + HELPERS + automations(LEAVE | {"actions": WRITE}))
    assert found.outcome.now == ["Leave"]
    assert MovedIn(found).acts_on("home.input_boolean.own", True) == [("home.modbus.pump_3_register_40", 7)]
    assert "register: 40\n    unit_id: 3" in found.texts["modbus.yaml"]
    found = imported(tmp_path, HUB + automations(STAYS | {"actions": WRITE}))
    assert "modbus.yaml" not in found.texts
    assert "the Modbus hub pump" in found.texts[REPORT]


@pytest.mark.parametrize(
    ("name", "attribute"),
    [
        ("water_heater.a", "current_temperature"),
        ("water_heater.a", "temperature"),
        ("humidifier.a", "current_humidity"),
        ("humidifier.a", "humidity"),
        ("climate.a", "humidity"),
        ("schedule.a", "temperature"),
    ],
)
def test_a_rule_gets_the_attribute_that_its_automation_names(tmp_path, name: str, attribute: str):
    trigger = {"trigger": "numeric_state", "entity_id": name, "attribute": attribute, "above": 1}
    (path,) = values_of(
        imported(tmp_path, BUS + automations({"triggers": trigger, "actions": SHUT})), "unconnected.yaml"
    )
    adoption = Adoption(Path.parse("adopted"), Path.parse("home"), "°C", {}, (), {name: {Path.parse(path)}})
    adoption.add_all([Entity(name, EntityState("on"))], ())
    assert [entry["attribute"] for entry in adoption.entries.values() if entry.get("dest") == path] == [attribute]


def test_no_automation_that_was_off_comes_alive(tmp_path):
    blocks = [{"alias": "Twin"}, {"alias": "Twin"}, {}, {"id": "1"}, {"id": "2"}]
    off = {"twin_2": {"friendly_name": "Twin"}, "automation_2": {}, "first": {"id": "1"}}
    states = [{"state": {"entity_id": f"automation.{name}", "state": "off", "attributes": off[name]}} for name in off]
    disabled = entity("automation.second", platform="automation", unique_id="2", disabled_by="user")
    found = imported(
        tmp_path,
        BUS + HELPERS + automations(*(block | {"triggers": LEAVE["triggers"], "actions": SHUT} for block in blocks)),
        restore_state=json.dumps({"data": states}),
        entity_registry=stored("entities", disabled),
    )
    assert found.outcome.now == ["Twin"]
    assert "--turned-off" not in found.texts[REPORT]


@pytest.mark.parametrize(
    ("minor", "record", "name"),
    [
        (23, {"name": "Left"}, "Left"),
        (24, {"name": "Left"}, "Desk Left"),
        (24, {"name": "", "original_name": "Light"}, "Desk"),
        (24, {"name": "Left", "compat_name": "Left"}, "Left"),
        (25, {"original_name": "Desk Light"}, "Desk Light"),
    ],
)
def test_names_follow_the_version_of_the_registry(tmp_path, minor: int, record: Any, name: str):
    registry = {
        "version": 1,
        "minor_version": minor,
        "data": {"entities": [entity("light.a", device_id="d") | record]},
    }
    devices = stored("devices", {"id": "d", "name": "Desk"})
    found = imported(tmp_path, BUS, entity_registry=json.dumps(registry), device_registry=devices)
    assert values_of(found, "unconnected.yaml")["home.light.a"]["name"] == name
    assert any("is newer than" in task for task in found.to_do) == (minor == 25)


def test_the_report_fits_a_screen_and_keeps_its_advice_whole(tmp_path):
    calls = [LEAVE | {"actions": {"action": f"hassio.addon_{verb}"}} for verb in ("start", "stop")]
    manual = [{"alias": f"By hand {number}", "triggers": [], "actions": SHUT} for number in range(30)]
    report = imported(tmp_path, BUS + HELPERS + automations(*calls, *manual)).texts[REPORT]
    assert max(map(len, report.splitlines()[1:])) <= WIDTH
    assert " ".join(report.split()).count("allow it for hass in house.yaml") == 2
    assert "it has no trigger" in report
