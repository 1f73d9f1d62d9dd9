"""Imported automations do what they do in Home Assistant, and the others are reported."""

from __future__ import annotations

import json
from collections.abc import Callable
from pathlib import Path as FilePath
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kvagents.rules.files import read_document
from kvagents.rules.home_assistant import Entities, translate
from kvnode.core.path import Path
from kvnode.data.sources import Source
from tests.agents.rules.house import ROOT, House, plan
from tests.cli.fake import FakeClient, reading

Kv = Callable[..., Any]
DATA = FilePath(__file__).parent / "home_assistant"
AUTOMATIONS = json.dumps(read_document((DATA / "automations.yaml").read_bytes(), "automations.yaml"))
IMPORT = ("rules", "import", str(DATA / "automations.yaml"), "--zone", "Europe/Berlin", "--place", "52.5,13.4")
ON = {"action": "light.turn_on", "target": {"entity_id": "light.hall_lamp"}}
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
    assert "the area den stands for what is adopted now: light.a, light.b" in done.out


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
    home.set("01:00", "home.person.a", True, trouble="lost")
    home.set("02:00", "home.person.a", True)
    home.set("03:00", "home.person.a", False)
    home.set("04:00", "home.person.a", False, trouble="lost")
    home.set("05:00", "home.person.a", False)
    assert home.log() == ["03:00:00 home.light.hall_lamp = True"]


def test_other_services_are_called_only_if_an_agent_allows_them(kv: Kv, fake: FakeClient, tmp_path: FilePath):
    automation = SIMPLE | {"actions": {"action": "vacuum.locate", "target": {"entity_id": "vacuum.a"}}}
    assert "--allow vacuum.locate" in imported(kv, tmp_path, automation).out
    fake.put(reading("@.status.agent.hass.house", {"allows": ["vacuum.*"]}))
    imported(kv, tmp_path, automation)
    assert rule(fake)["do"] == {"event": {"home.hass.call.vacuum.locate": {"entity_id": "vacuum.a"}}}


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
        ({"triggers": SIMPLE["triggers"] | {"to": "unavailable"}}, "has no equivalent"),
        ({"actions": ON | {"target": {"area_id": "hall"}}}, "the area hall, but no such light is adopted"),
        ({"actions": ON | {"data": {"flash": "short"}}}, "flash in light.turn_on"),
        ({"actions": [ON, {"repeat": {"while": "{{ x }}"}}]}, "while in repeat"),
        ({"triggers": {"trigger": "homeassistant", "event": "start"}}, "do not start and stop with Home Assistant"),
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
        ({"actions": [{"delay": 3}, ON], "mode": "queued"}, "mode queued"),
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
