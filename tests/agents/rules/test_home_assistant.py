"""Imported automations do what they do in Home Assistant, and the others are reported."""

from __future__ import annotations

import json
from collections.abc import Callable
from pathlib import Path as FilePath
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kvagents.rules.home_assistant import Entities, translate
from kvagents.rules.home_assistant.entities import EntityPoint, TreeFacts
from kvagents.rules.parsing.files import read_document
from kvnode.core.path import Path
from kvnode.model.sources import Source
from tests.agents.rules.house import ROOT, House, plan
from tests.cli.fake import FakeClient, reading

Kv = Callable[..., Any]
DATA = FilePath(__file__).parent / "home_assistant"
AUTOMATIONS = json.dumps(read_document((DATA / "automations.yaml").read_bytes(), "automations.yaml"))
IMPORT = ("rules", "import", str(DATA / "automations.yaml"), "--zone", "Europe/Berlin", "--place", "52.5,13.4")
ON = {"action": "light.turn_on", "target": {"entity_id": "light.hall_lamp"}}
REFRESH = {"action": "homeassistant.update_entity", "entity_id": "sensor.a"}
SIMPLE = {
    "alias": "Hall",
    "triggers": {"trigger": "state", "entity_id": "binary_sensor.pir", "to": "on"},
    "actions": ON,
}


def imported(kv: Kv, folder: FilePath, document: Any) -> Any:
    (folder / "automations.yaml").write_text(document if isinstance(document, str) else json.dumps(document))
    return kv("rules", "import", str(folder / "automations.yaml"))


def rule(fake: FakeClient, name: str = "hall") -> Any:
    return fake.entries[ROOT / (name,)].value


def adopt(fake: FakeClient, config: str, entry: dict[str, Any], **source: Any) -> None:
    fake.put(reading(config, entry))
    fake.put(reading(entry["dest"], 0))
    fake.put(reading(f"@.sources.{entry['dest']}", Source("x/house", Path.parse(config), **source).value()))


def test_adopted_entities_are_found_and_their_numbers_converted(kv: Kv, fake: FakeClient, tmp_path: FilePath):
    meter = {"entity_id": "sensor.mains", "part": "state", "dest": "home.a", "entity": {"unit_of_measurement": "kW"}}
    adopt(fake, "agent.mqtt.house.a", meter, kind="power")
    heater = {"entity": "climate.den", "id": "f00", "part": "setpoint", "dest": "home.b", "hass_unit": "°F"}
    adopt(fake, "agent.hass.house.adopted.b", heater, kind="setpoint", set=Path.parse("home.b.set"))
    trigger = {"trigger": "numeric_state", "entity_id": "sensor.mains", "above": 4}
    action = {"action": "climate.set_temperature", "entity_id": "climate.den", "data": {"temperature": 59}}
    done = imported(kv, tmp_path, SIMPLE | {"triggers": trigger, "actions": action})
    assert rule(fake) == {"when": "home.a", "if": "value > 4000.0 and not (old > 4000.0)", "do": {"home.b": 15}}
    assert "warning" not in done.out


def test_a_limit_in_an_unknown_unit_is_not_guessed(kv: Kv, fake: FakeClient, tmp_path: FilePath):
    adopt(fake, "agent.mqtt.house.a", {"topic": "a", "dest": "home.mains", "scale": 1000}, kind="power")
    trigger = {"trigger": "numeric_state", "entity_id": "sensor.mains", "above": 4}
    assert "adopt sensor.mains again" in imported(kv, tmp_path, SIMPLE | {"triggers": trigger}).out


def test_a_mapped_entity_keeps_its_unit_or_the_report_says_that_it_is_unknown(
    kv: Kv, fake: FakeClient, tmp_path: FilePath
):
    fake.put(reading("@.sources.home.grid", Source("modbus/x", ROOT, kind="power").value()))
    fake.put(reading("home.grid", 0))
    (tmp_path / "map.yaml").write_text("sensor.mains: home.grid")
    trigger = {"trigger": "numeric_state", "entity_id": "sensor.mains", "above": 4}
    (tmp_path / "a.json").write_text(json.dumps(SIMPLE | {"triggers": trigger}))
    command = ("rules", "import", str(tmp_path / "a.json"), "--map", str(tmp_path / "map.yaml"))
    assert "the unit of sensor.mains is not known, so its numbers are taken as W" in kv(*command).out
    meter = {"entity": "sensor.mains", "part": "state", "dest": "home.a", "hass_unit": "kW"}
    adopt(fake, "agent.hass.house.adopted.a", meter, kind="power")
    assert "not known" not in kv(*command).out
    assert (rule(fake)["when"], rule(fake)["if"]) == ("home.grid", "value > 4000.0 and not (old > 4000.0)")


def test_what_was_set_up_in_the_user_interface_is_read(kv: Kv, fake: FakeClient, tmp_path: FilePath):
    shown = {"sensor": {"unit_of_measurement": "kW"}}
    stored = {
        "core.entity_registry": {
            "entities": [
                {"id": "f00", "entity_id": "sensor.mains", "platform": "mqtt", "unique_id": "m", "options": shown},
                {"id": "f01", "entity_id": "input_number.goal", "platform": "input_number", "unique_id": "old_name"},
            ]
        },
        "input_number": {"items": [{"id": "old_name", "min": 5, "max": 30}, {"id": "least", "min": 2, "max": 9}]},
        "core.restore_state": [
            {"state": {"entity_id": "input_number.goal", "state": "21.5", "attributes": {}}},
            {"state": {"entity_id": "automation.old", "state": "off", "attributes": {"id": "17"}}},
        ],
        "counter": "damaged",
    }
    (tmp_path / ".storage").mkdir()
    for name, data in stored.items():
        (tmp_path / ".storage" / name).write_text(json.dumps({"version": 1, "data": data}))
    meter = {"entity_id": "sensor.mains", "part": "state", "dest": "home.a", "entity": {"unit_of_measurement": "W"}}
    adopt(fake, "agent.mqtt.house.a", meter, kind="power")
    trigger = {"trigger": "device", "domain": "sensor", "type": "power", "entity_id": "f00", "above": 4}
    condition = {"condition": "numeric_state", "entity_id": "input_number.goal", "above": "input_number.least"}
    done = imported(kv, tmp_path, [SIMPLE | {"triggers": trigger, "conditions": condition}, SIMPLE | {"id": 17}])
    assert rule(fake)["if"] == "value > 4000.0 and not (old > 4000.0) and goal > least"
    assert [fake.entries[Path.parse(f"home.input_number.{name}")].value for name in ("goal", "least")] == [21.5, 2]
    assert "it is turned off in Home Assistant" in done.out
    assert "counter is left out" in done.err
    assert kv("rules", "import", str(tmp_path / "automations.yaml"), "--turned-off").code == 0


@pytest.mark.parametrize(("written", "delay"), [("1:30", "90 s"), ("'1:30'", "90 min"), ("01:30", "90 min")])
def test_a_duration_is_read_as_home_assistant_reads_it(
    kv: Kv, fake: FakeClient, tmp_path: FilePath, written: str, delay: str
):
    text = f"alias: Hall\ntriggers: {json.dumps(SIMPLE['triggers'])}\nactions:\n- delay: {written}\n- {json.dumps(ON)}"
    imported(kv, tmp_path, text)
    assert rule(fake)["do"][0] == delay


def test_each_document_of_a_file_is_an_automation(kv: Kv, fake: FakeClient, tmp_path: FilePath):
    imported(kv, tmp_path, "".join(f"{json.dumps(SIMPLE | {'alias': name})}\n---\n" for name in "ab"))
    assert list(fake.entries) == [ROOT / ("a",), ROOT / ("b",)]


def test_a_device_trigger_finds_its_entity_by_the_id_of_the_registry(kv: Kv, fake: FakeClient, tmp_path: FilePath):
    adopt(
        fake,
        "agent.hass.house.adopted.a",
        {"entity": "binary_sensor.a", "id": "f00", "part": "state", "dest": "home.a"},
    )
    trigger = {
        "trigger": "device",
        "device_id": "d",
        "domain": "binary_sensor",
        "type": "no_motion",
        "entity_id": "f00",
    }
    imported(kv, tmp_path, SIMPLE | {"triggers": trigger})
    assert (rule(fake)["when"], rule(fake)["if"]) == ("home.a", "not value")


def test_a_transition_reaches_the_lights_that_can_fade_and_is_noted_for_others(
    kv: Kv, fake: FakeClient, tmp_path: FilePath
):
    for name, part in (("a", "state"), ("a", "fade"), ("b", "state")):
        entry = {"entity": f"light.{name}", "area_id": "den", "part": part, "dest": f"home.{name}.{part}"}
        adopt(fake, f"agent.hass.house.adopted.{name}_{part}", entry, set=Path.parse(f"set.{name}.{part}"))
    action = {"action": "light.turn_off", "target": {"area_id": "den"}, "data": {"transition": 2}}
    done = imported(kv, tmp_path, SIMPLE | {"actions": action})
    assert rule(fake)["do"] == {"home.a.fade": {"switch": False, "seconds": 2}, "home.b.state": False}
    assert "light.b changes without its transition" in done.out
    assert "the area den stands for what it has now: light.a, light.b" in done.out


def test_a_message_shows_home_assistants_unit_and_keeps_its_urgency(kv: Kv, fake: FakeClient, tmp_path: FilePath):
    meter = {"entity": "sensor.mains", "part": "state", "dest": "home.a", "hass_unit": "kW"}
    adopt(fake, "agent.hass.house.adopted.a", meter, kind="power")
    data = {"message": "{{ states('sensor.mains') }} kW", "data": {"push": {"sound": {"critical": 1}}}}
    imported(kv, tmp_path, SIMPLE | {"actions": {"action": "notify.phone", "data": data}})
    home = House({"hall": rule(fake)}, a=4200, binary_sensor__pir=False)
    home.set("01:00", "home.binary_sensor.pir", True)
    assert [done.value for done in home.done] == [data | {"message": "4.2 kW", "priority": "urgent"}]


def test_helpers_are_created_once_and_loose_ends_reported(kv: Kv, fake: FakeClient, tmp_path: FilePath):
    (tmp_path / "configuration.yaml").write_text("input_select: {mode: {options: [day, night]}}")
    fake.put(reading("home.input_boolean.guests", True))
    helpers = {"input_select.mode": "day", "input_boolean.guests": "on", "input_boolean.away": "off"}
    conditions = [{"condition": "state", "entity_id": name, "state": state} for name, state in helpers.items()]
    notify = {"action": "notify.phone", "data": {"message": "hello"}}
    done = imported(kv, tmp_path, SIMPLE | {"conditions": conditions, "actions": notify})
    assert [fake.entries[Path.parse(f"home.{name}")].value for name in helpers] == ["day", True, False]
    assert "home.binary_sensor.pir: nothing writes it" in done.out
    assert "home.notify.phone: no channel delivers it" in done.out


@pytest.mark.parametrize(
    "trigger",
    [
        {"trigger": "state", "entity_id": "group.all", "to": "not_home"},
        {"trigger": "template", "value_template": "{{ states('person.a') != 'home' }}"},
    ],
)
def test_an_outage_triggers_nothing(kv: Kv, fake: FakeClient, tmp_path: FilePath, trigger: Any):
    imported(kv, tmp_path, {"group": {"all": ["person.a", "person.b"]}, "automation": SIMPLE | {"triggers": trigger}})
    home = House({"hall": rule(fake)}, person__a=True, person__b=False)
    home.set("01:00", "home.person.a", True, problem="lost")
    home.set("02:00", "home.person.a", True)
    home.set("03:00", "home.person.a", False)
    home.set("04:00", "home.person.a", False, problem="lost")
    home.set("05:00", "home.person.a", False)
    assert home.log() == ["03:00:00 home.light.hall_lamp = True"]


def test_other_services_have_a_warning_until_an_agent_allows_them(kv: Kv, fake: FakeClient, tmp_path: FilePath):
    automation = SIMPLE | {"actions": {"action": "vacuum.locate", "target": {"entity_id": "vacuum.a"}}}
    assert "under hosts, add hass: {allow: vacuum.locate}" in imported(kv, tmp_path, automation).out
    assert rule(fake)["do"] == {"event": {"home.hass.call.vacuum.locate": {"entity_id": "vacuum.a"}}}
    fake.put(reading("@.status.agent.hass.house", {"allows": ["vacuum.*"]}))
    assert "--allow" not in imported(kv, tmp_path, automation).out


@pytest.mark.parametrize(
    "action",
    [
        {"action": "alarm_control_panel.alarm_trigger"},
        {"action": "homeassistant.restart"},
        {"action": "template.reload"},
        {"action": "knx.send"},
        {"action": "safe.open", "data": {"code": 1234}},
        {"action": "cover.toggle", "entity_id": "cover.den"},
    ],
)
def test_some_services_need_the_permission_first(action: dict[str, Any]):
    blind = Path.parse("home.blind")
    tree = TreeFacts({blind: Source("knx/house", ROOT)}, {"cover.den": {"state": EntityPoint(blind)}})
    (found,) = translate([SIMPLE | {"actions": action}], Entities({}, (), tree))
    assert found.problem.endswith(f"--allow {action['action']}")
    tree.allows = ["*"]
    assert translate([SIMPLE | {"actions": action}], Entities({}, (), tree))[0].rules


def test_an_automation_that_another_one_turns_off_is_left_out():
    holiday = SIMPLE | {
        "alias": "Away",
        "actions": {"action": "automation.turn_off", "entity_id": "automation.hall"},
    }
    found = translate([SIMPLE, SIMPLE | {"alias": "Hall 2"}, holiday], Entities({}))
    assert [bool(one.rules) for one in found] == [False, True, False]
    assert "turns it off" in found[0].problem


def test_a_bad_part_of_a_file_costs_only_its_automation(kv: Kv, fake: FakeClient, tmp_path: FilePath):
    (tmp_path / "on.yaml").write_text(json.dumps(ON))
    (tmp_path / "secrets.yaml").write_text("code: hunter2")
    actions = {
        "secret": "{action: notify.notify, data: {message: !secret code}}",
        "lost": "!include nowhere.yaml",
        "circle": "!include automations.yaml",
        "included": "!include on.yaml",
        "numbered": "!include on.yaml, variables: {rooms: {1: hall}}",
    }
    trigger = json.dumps(SIMPLE["triggers"])
    text = "".join(f"- {{alias: {name}, triggers: {trigger}, actions: {one} }}\n" for name, one in actions.items())
    done = imported(kv, tmp_path, text)
    assert list(fake.entries) == [ROOT / ("included",), ROOT / ("numbered",)]
    assert (done.code, done.out.count("skipped")) == (1, 3)


def test_a_loop_costs_only_automations_that_are_part_of_it(kv: Kv, fake: FakeClient, tmp_path: FilePath):
    in_step = [
        {
            "triggers": {"trigger": "state", "entity_id": source, "to": state},
            "actions": {"action": f"switch.turn_{state}", "entity_id": target},
        }
        for source, target in (("switch.a", "switch.b"), ("switch.b", "switch.a"))
        for state in ("on", "off")
    ]
    assert "part of a loop" in imported(kv, tmp_path, [SIMPLE, *in_step]).out
    assert rule(fake)["when"] == "home.binary_sensor.pir"


def test_printed_rules_can_be_imported(kv: Kv, fake: FakeClient, tmp_path: FilePath):
    (tmp_path / "rules.yaml").write_text(kv(*IMPORT, "--print").out)
    assert fake.entries == {}
    kv(*IMPORT)
    assert "nothing to change" in kv("rules", "import", str(tmp_path / "rules.yaml")).out


@pytest.mark.parametrize("document", [SIMPLE, [SIMPLE], {"automation manual": [SIMPLE], "sensor": []}])
def test_entities_are_mapped_or_found_by_name(kv: Kv, fake: FakeClient, tmp_path: FilePath, document: Any):
    fake.put(reading("@.sources.home.hall.lamp", Source("knx/x", ROOT, set=Path.parse("set.lamp")).value()))
    (tmp_path / "a.json").write_text(json.dumps(document))
    (tmp_path / "map.yaml").write_text("binary_sensor.pir: home.hall.motion")
    assert kv("rules", "import", str(tmp_path / "a.json"), "--map", str(tmp_path / "map.yaml")).code == 0
    assert fake.entries[ROOT / ("hall",)].value == {
        "when": "home.hall.motion",
        "initially": "act",
        "if": "value",
        "do": {"home.hall.lamp": True},
    }


@pytest.mark.parametrize(
    ("change", "reason"),
    [
        ({"conditions": "{{ states.light | count > 3 }}"}, "does more than compare and calculate"),
        ({"conditions": "{{ states('sensor.a') > 3 }}"}, "does more than compare and calculate"),
        ({"conditions": {"condition": "state", "entity_id": "group.a", "state": "on"}}, "neither adopted nor defined"),
        ({"triggers": {"trigger": "device"}}, "is not adopted: kv hass adopt --device"),
        ({"actions": {"action": "script.a"}}, "script.a is not defined"),
        ({"actions": [ON, {"condition": "state", "entity_id": "light.hall_lamp", "state": "on"}, ON]}, "right after"),
        ({"triggers": {"trigger": "time", "at": "07:00"}}, "it needs --zone"),
        ({"triggers": SIMPLE["triggers"] | {"from": "unavailable"}}, "has no equivalent"),
        ({"actions": ON | {"target": {"area_id": "hall"}}}, "the area hall, but no such light is adopted"),
        ({"actions": ON | {"data": {"color_temp": "{{ 1 + states('sensor.a') | int }}"}}}, "a computed color_temp"),
        ({"actions": [ON, {"repeat": {"while": "{{ x }}"}}]}, "while in repeat"),
        ({"triggers": {"trigger": "homeassistant", "event": "shutdown"}}, "do not stop with Home Assistant"),
        ({"triggers": {"trigger": "mqtt", "topic": "a/+"}}, "the topic 'a/+' is not supported"),
        ({"actions": {"action": "notify.a", "data": {"message": "{{ trigger.to_state.name }}"}}}, "name of binary_"),
        ({"actions": {"action": "notify.a", "data": {"message": "{{ '{{' }}{{ states('sensor.a') }}"}}}, "braces"),
        (
            {
                "triggers": {"trigger": "state", "entity_id": "fan.a"},
                "conditions": "{{ state_attr('fan.a', 'b') > 1 }}",
            },
            "relies on changes of the attributes of fan.a",
        ),
        ({"triggers": SIMPLE["triggers"] | {"to": "On"}}, "the state On of binary_sensor.pir has no equivalent"),
        ({"triggers": {"trigger": "state", "entity_id": "sun.sun", "not_to": "above_horizon"}}, "needs a state"),
        ({"actions": [{"delay": 3}, ON], "mode": "queued"}, "mode queued"),
        ({"actions": [REFRESH, {"if": "{{ is_state('sensor.a', 'b') }}", "then": ON}]}, "right after a service"),
        ({"actions": {"repeat": {"until": "{{ repeat.index > 99 }}", "sequence": ON}}}, "counts its rounds"),
        (
            {"triggers": {"trigger": "template", "value_template": "{{ state_attr('a.b', 'c') == none }}"}},
            "unavailable",
        ),
    ],
)
def test_what_does_not_fit_is_reported(kv: Kv, fake: FakeClient, tmp_path: FilePath, change: Any, reason: str):
    (tmp_path / "a.json").write_text(json.dumps([SIMPLE, SIMPLE | change]))
    done = kv("rules", "import", str(tmp_path / "a.json"))
    assert reason in done.out
    assert (done.code, list(fake.entries)) == (1, [ROOT / ("hall",)])


def test_names_do_not_depend_on_how_accents_are_encoded():
    found = translate([SIMPLE | {"alias": alias} for alias in ("K\xfcche", "Ku\u0308che")], Entities({}))
    assert [name for one in found for name in one.rules] == ["küche", "küche_2"]


def places(node: Any) -> list[tuple[Any, Any]]:
    keys = node if isinstance(node, dict) else range(len(node)) if isinstance(node, list) else ()
    return [place for key in keys for place in ((node, key), *places(node[key]))]


@given(
    st.integers(0, 8), st.integers(0, 99), st.sampled_from([None, True, -1, 1e99, "", "{{ x }}", [], [[]], {"a": 1}])
)
def test_a_damaged_automation_gives_rules_or_a_reason(number: int, place: int, junk: Any):
    automation = json.loads(AUTOMATIONS)[number]
    found = places(automation)
    node, key = found[place % len(found)]
    node[key] = junk
    (translation,) = translate([automation], Entities({}))
    checked = plan(translation.rules)
    assert translation.problem or checked.problems or len(checked.bindings) == len(translation.rules)
