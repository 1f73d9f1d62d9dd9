"""An imported automation keeps its meaning, or is left out: blueprints, kinds of points, secrets and forms of YAML."""

from __future__ import annotations

import json
from pathlib import Path as FilePath
from typing import Any

import pytest

from kvagents.rules.home_assistant.loading import load_data
from kvnode.core.path import Path
from kvnode.model.sources import Source
from tests.agents.rules.house import ROOT, House
from tests.agents.rules.test_home_assistant import ON, SIMPLE, Kv, adopt, imported, rule
from tests.cli.fake import FakeClient, reading

ALARM = """
blueprint:
  domain: automation
  input:
    sensor:
    more: {input: {is_loud: {default: no}, then: {default: []}}}
variables: {is_loud: !input is_loud}
triggers: {trigger: state, entity_id: !input sensor, to: "on"}
actions:
  - {if: "{{ is_loud }}", then: {action: siren.turn_on, entity_id: siren.hall}}
  - sequence: !input then
"""
TELL = """
blueprint: {domain: script, input: {phone: {}}}
sequence: {action: !input phone, data: {title: "{{ title }}", message: "{{ text }}"}}
"""
LEAK = """
script:
  tell: {use_blueprint: {path: own/tell.yaml, input: {phone: notify.ada}}}
automation:
  - alias: Leak
    use_blueprint:
      path: own/alarm.yaml
      input:
        sensor: binary_sensor.leak
        then: [{action: valve.close_valve, entity_id: valve.main}, {action: script.tell, data: {text: Water}}]
"""


def with_blueprints(folder: FilePath, **texts: str) -> None:
    for domain, text in texts.items():
        file = folder / "blueprints" / domain / "own" / ("tell.yaml" if domain == "script" else "alarm.yaml")
        file.parent.mkdir(parents=True)
        file.write_text(text)


def house(fake: FakeClient, **values: Any) -> House:
    rules = {path[-1]: entry.value for path, entry in fake.entries.items() if path[:-1] == ROOT}
    return House(rules, **values)


def test_automations_and_scripts_are_filled_in_from_their_blueprints(kv: Kv, fake: FakeClient, tmp_path: FilePath):
    with_blueprints(tmp_path, automation=ALARM, script=TELL)
    imported(kv, tmp_path, LEAK)
    home = house(fake, binary_sensor__leak=False)
    home.set("01:00", "home.binary_sensor.leak", True)
    assert home.log() == ["01:00:00 home.valve.main = False", "01:00:00 home.notify.ada ! Water"]


@pytest.mark.parametrize(
    ("old", "new", "reason"),
    [
        ("own/tell.yaml", "own/gone.yaml", "missing: blueprints/script/own/gone.yaml"),
        ("own/tell.yaml", "../automation/own/alarm.yaml", "its blueprint is missing"),
        ("phone: notify.ada", "", "the blueprint's input phone has no value"),
        ("{use_blueprint:", "{steps:", "steps in script.tell is not supported"),
        ("{use_blueprint:", "{fields:", "script.tell has no sequence"),
    ],
)
def test_a_script_that_is_not_understood_does_not_count_as_empty(
    kv: Kv, fake: FakeClient, tmp_path: FilePath, old: str, new: str, reason: str
):
    with_blueprints(tmp_path, automation=ALARM, script=TELL)
    assert reason in imported(kv, tmp_path, LEAK.replace(old, new)).out
    assert fake.entries == {}


@pytest.mark.parametrize(
    ("entities", "reason"),
    [(None, "lists no entities"), ({"fan.a": {"state": "on", "preset_mode": "sleep"}}, "preset_mode in fan")],
)
def test_a_scene_is_taken_whole(kv: Kv, tmp_path: FilePath, entities: Any, reason: str):
    automation = SIMPLE | {"actions": [ON, {"scene": "scene.night"}]}
    document = {"scene": [{"name": "Night", "entities": entities}], "automation": automation}
    assert reason in imported(kv, tmp_path, document).out


@pytest.mark.parametrize(
    ("path", "kind", "is_taken"),
    [
        ("home.hall.lamp", "light", True),
        ("home.hall.lamp", "lock", False),
        ("home.hall.lamp", "cover", False),
        ("home.lock.hall_lamp", None, False),
    ],
)
def test_a_name_matches_only_a_point_of_its_kind(
    kv: Kv, fake: FakeClient, tmp_path: FilePath, path: str, kind: str | None, is_taken: bool
):
    fake.put(reading(f"@.sources.{path}", Source("knx/x", ROOT, kind=kind, set=ROOT / "set").value()))
    imported(kv, tmp_path, SIMPLE)
    assert rule(fake)["do"] == {path if is_taken else "home.light.hall_lamp": True}


@pytest.mark.parametrize("parts", [["state"], ["state", "status"]])
@pytest.mark.parametrize(("limit", "runs"), [({}, 1), ({"to": None}, 0)])
def test_a_cover_that_moves_between_open_positions_triggers_unless_only_its_state_counts(
    kv: Kv, fake: FakeClient, tmp_path: FilePath, parts: list[str], limit: Any, runs: int
):
    for part in parts:
        adopt(fake, f"agent.hass.house.adopted.{part}", {"entity": "cover.a", "part": part, "dest": f"home.a.{part}"})
    imported(kv, tmp_path, SIMPLE | {"triggers": {"trigger": "state", "entity_id": "cover.a", **limit}})
    home = house(fake, a__state=100, a__status="open")
    home.set("01:00", "home.a.state", 50)
    assert len(home.log()) == runs


def test_the_start_runs_a_new_rule_once_and_is_not_announced(kv: Kv, fake: FakeClient, tmp_path: FilePath):
    start = SIMPLE | {"triggers": {"trigger": "homeassistant", "event": "start"}}
    greeting = start | {"actions": {"action": "notify.a", "data": {"message": "Up again"}}}
    assert "it only announces Home Assistant's start" in imported(kv, tmp_path, [start, greeting]).out
    home = house(fake)
    home.until("01:00")
    home.restart()
    home.until("02:00")
    assert home.log() == ["00:00:30 home.light.hall_lamp = True"]


def test_an_outage_triggers_the_automation_that_names_it(kv: Kv, fake: FakeClient, tmp_path: FilePath):
    imported(kv, tmp_path, SIMPLE | {"triggers": SIMPLE["triggers"] | {"to": "unavailable", "for": 300}})
    home = house(fake, binary_sensor__pir=False)
    home.set("01:00", "home.binary_sensor.pir", True)
    home.set("02:00", "home.binary_sensor.pir", True, problem="lost")
    home.until("03:00")
    assert home.log() == ["02:05:00 home.light.hall_lamp = True"]


def test_a_secret_recipient_goes_by_its_name(kv: Kv, fake: FakeClient, tmp_path: FilePath):
    (tmp_path / "secrets.yaml").write_text("family: 4711")
    action = "{action: telegram_bot.send_message, data: {message: Hi, target: !secret family}}"
    text = f"alias: Hall\ntriggers: {json.dumps(SIMPLE['triggers'])}\nactions: {action}"
    imported(kv, tmp_path, text)
    assert rule(fake)["do"] == {"event": {"home.notify.telegram.family": "Hi"}}
    fake.put(reading("@.status.agent.hass.house", {"allows": ["*"]}))
    assert "the tree holds no secrets" in imported(kv, tmp_path, text).out


def test_what_is_not_adopted_yet_is_imported_with_a_warning(kv: Kv, tmp_path: FilePath):
    press = {"trigger": "device", "device_id": "d1", "domain": "zha", "type": "short", "subtype": "up"}
    alarm = {"trigger": "time", "at": "input_datetime.wake"}
    document = SIMPLE | {"triggers": [press, alarm], "actions": {"scene": "scene.hue"}}
    (tmp_path / "a.json").write_text(json.dumps(document))
    out = kv("rules", "import", str(tmp_path / "a.json"), "--zone", "UTC").out
    assert "home.hass.event.device.d1_short_up: nothing sends it: kv hass adopt" in out
    assert "home.scene.hue: no device obeys it" in out
    assert "the initial value of input_datetime.wake is unknown" in out


def test_a_variable_from_a_branch_is_not_taken_for_absent(kv: Kv, tmp_path: FilePath):
    branch = {"if": "{{ is_state('switch.a', 'on') }}", "then": {"variables": {"word": "on"}}}
    tell = {"action": "notify.a", "data": {"message": "{{ word | default('off') }}"}}
    assert "word is set in a branch" in imported(kv, tmp_path, SIMPLE | {"actions": [branch, tell]}).out


def test_maps_are_merged_and_folders_included_as_in_home_assistant(tmp_path: FilePath):
    text = """
    a: &a {x: 1, y: 1}
    b: &b {x: 2, z: 2}
    twice: {y: 3, <<: *a, <<: *b}
    listed: {<<: [*a, *b]}
    octal: 010
    absent: !include_dir_merge_list nowhere
    """
    found = load_data(text.encode(), tmp_path / "a.yaml")
    assert (found["twice"], found["listed"]["x"], found["absent"]) == ({"x": 2, "y": 3, "z": 2}, 1, [])
    assert found["octal"] == 8


@pytest.mark.slow
def test_a_large_import_is_one_write(kv: Kv, fake: FakeClient, tmp_path: FilePath, monkeypatch: pytest.MonkeyPatch):
    sizes, batch = [], fake.batch

    async def counted(writes: Any, **options: Any) -> Any:
        sizes.append(len(writes))
        return await batch(writes, **options)

    monkeypatch.setattr(fake, "batch", counted)
    imported(kv, tmp_path, [SIMPLE] * 201)
    assert sizes == [201]


@pytest.mark.parametrize(
    ("is_on", "step", "expected"),
    [(True, 10, (True, 50)), (True, 70, (True, 100)), (True, -40, (False, 0)), (False, 10, (True, 10))],
)
def test_a_brightness_step_counts_from_zero_while_the_light_is_off(
    kv: Kv, fake: FakeClient, tmp_path: FilePath, is_on: bool, step: int, expected: tuple[bool, int]
):
    action = {"action": "light.turn_on", "entity_id": "light.a", "data": {"brightness_step_pct": step}}
    imported(kv, tmp_path, {"triggers": {"trigger": "event", "event_type": "dim"}, "actions": action})
    home = house(fake, light__a=is_on, light__a__brightness=40)
    home.send(Path.parse("home.hass.event.dim"), {})
    assert tuple(home.value(Path.parse(f"home.light.a{part}")) for part in ("", ".brightness")) == expected


PRESS = {"trigger": "state", "entity_id": "switch.a", "to": "on"}


@pytest.mark.parametrize(
    ("actions", "reason"),
    [
        ([{"wait_for_trigger": PRESS, "timeout": 1}], "a trigger that also starts the automation"),
        ([{"wait_for_trigger": [PRESS, PRESS | {"for": 5}]}], "triggers with the same for"),
        ([ON, {"wait_for_trigger": PRESS | {"entity_id": "light.hall_lamp"}, "timeout": 1}], "right after setting it"),
        ([{"repeat": {"until": "{{ is_state('switch.a', 'off') }}", "sequence": ON}}], "needs a delay"),
        ([{"delay": "{{ states('input_text.pause') }}"}], "must be a number"),
        ([{"action": "notify.a", "data": {"message": "{{ now().strftime('%9999Y') }}"}}], "the time format"),
    ],
)
def test_waits_and_loops_without_an_exact_form_are_left_out(kv: Kv, tmp_path: FilePath, actions: Any, reason: str):
    assert reason in imported(kv, tmp_path, {"triggers": PRESS, "actions": [*actions, ON]}).out


def test_a_blueprint_may_be_named_by_its_place_below_config(kv: Kv, fake: FakeClient, tmp_path: FilePath):
    with_blueprints(tmp_path, automation=ALARM, script=TELL)
    text = LEAK.replace("own/alarm.yaml", "/config/blueprints/automation/own/alarm.yaml")
    assert "imported 1 of 1" in imported(kv, tmp_path, text).out


def test_one_of_two_scenes_of_the_same_name_is_not_taken_for_the_other(kv: Kv, tmp_path: FilePath):
    scenes = [{"name": "Blå", "entities": {light: "on"}} for light in ("light.a", "light.b")]
    document = {"scene": scenes, "automation": SIMPLE | {"actions": {"scene": "scene.bla"}}}
    assert "several scenes are called scene.bla" in imported(kv, tmp_path, document).out


def test_a_number_helper_gets_its_limits_and_pieces_of_an_earlier_import_are_named(
    kv: Kv, fake: FakeClient, tmp_path: FilePath
):
    for name in ("hall", "hall_2"):
        fake.put(reading(f"{ROOT}.{name}", {"when": "home.a", "do": {"home.b": 1}}))
    action = {"action": "input_number.increment", "entity_id": "input_number.goal"}
    document = {"input_number": {"goal": {"min": 5, "max": 30}}, "automation": SIMPLE | {"actions": action}}
    assert "if an earlier import wrote hall_2" in imported(kv, tmp_path, document).err
    assert fake.entries[Path.parse("@.about.home.input_number.goal")].value == {"min": 5, "max": 30}
