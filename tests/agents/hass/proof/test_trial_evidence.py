"""Measures the report of a trial: a real Home Assistant runs the twenty automations, beside rules with mistakes.

Each sort of mistake has a rules agent of its own, in which the rules without such a mistake are right.
"""

from __future__ import annotations

import json
import re
import shlex
import time
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import pytest

from kvnode.data.text.yaml_text import documents
from tests.agents.hass.proof.install import RELEASES, install
from tests.agents.hass.proof.network import only_loopback
from tests.agents.hass.proof.server import CONFIGURATION, HomeAssistant
from tests.agents.hass.proof.test_journey import KILOWATTS, MORE, furnish, report, shown, steps
from tests.agents.hass.proof.test_trial import REAL, START
from tests.support.houses import RealHouse, real_house

__all__ = ["real_house"]
pytestmark = [pytest.mark.proof, pytest.mark.integration, pytest.mark.timeout(1_800)]

LATE = "20 s"
HELD_S = 15
"""The time for which the motion sensor and the key of the waiting automations stay on."""
PAUSES_S = (27, 34, 43)
"""After each round, a person puts everything back this much later."""
MISTAKES = {
    "early": {
        "window_after_a_while": ('"2 s"', '"0.5 s"'),
        "a_delay": ('"2 s"', '"0.5 s"'),
    },
    "low": {
        "too_much_power": ("4", "2"),
        "a_template": ("> 50", "> 30"),
    },
    "high": {
        "too_much_power": ("4", "6"),
        "a_template": ("> 50", "> 70"),
        "a_condition_on_an_attribute": ("> 10", "> 30"),
    },
    "device": {
        "light_on": ("bed_light", "entrance_color_white_lights"),
        "an_area": ("kitchen_lights", "living_room_rgbww_lights"),
        "window_after_a_while": ("hall_window", "living_room_window"),
        "too_much_power": ("switch.decorative_lights", "valve.trees"),
        "a_template": ("front_garden", "back_garden"),
        "a_remote": ("select.speed", "text.text"),
        "a_device_as_target": ("switch.ac", "switch.decorative_lights"),
        "a_device_as_trigger": ("fan.living_room_fan.speed", "number.small_range"),
        "a_helper_from_the_user_interface": ("heatpump", "hvac"),
        "a_condition_on_an_attribute": ("hvac.mode", "heatpump.mode"),
        "a_branch": ("kitchen_door", "front_door"),
        "a_delay": ("garage_door", "pergola_roof"),
        "a_script": ('{"event": {"home.script.louder": true}}', '{"home.number.large_range": 43}'),
        "the_same_script": ('{"event": {"home.script.louder": true}}', '{"home.number.large_range": 44}'),
        "a_scene": ("office_rgbw_lights", "living_room_rgbww_lights"),
        "a_service_that_the_tree_lacks": ('"humidifier.humidifier"', '"humidifier.dehumidifier"'),
        "a_message": ("sensor.mains", "sensor.depth"),
        "a_blueprint": ("bed_light", "living_room_rgbww_lights"),
        "a_wait": ("media_player.walkman.pause", "button.push"),
        "the_first_leak": ("orchard", "back_garden"),
    },
    "direction": {
        "light_on": ('true, "home.light.bed_light.brightness": 40', "false"),
        "an_area": ("false", "true"),
        "window_after_a_while": ("30", "70"),
        "too_much_power": ("false", "true"),
        "a_template": ("false", "true"),
        "a_remote": ('"light_speed"', '"ludicrous_speed"'),
        "a_device_as_target": ("true", "false"),
        "a_device_as_trigger": ("100", "0"),
        "a_helper_from_the_user_interface": ("23", "17"),
        "a_condition_on_an_attribute": ('"heat"', '"cool"'),
        "a_branch": ("true", "false"),
        "a_delay": ("100", "0"),
        "a_script": ('"if": "value"', '"if": "not value"'),
        "the_same_script": ('"if": "value"', '"if": "not value"'),
        "a_scene": ("false", "true"),
        "a_service_that_the_tree_lacks": ("55", "81"),
        "a_message": ('"if": "value"', '"if": "not value"'),
        "a_blueprint": ("false", "true"),
        "a_wait": ("pause", "play"),
        "the_first_leak": ("true", "false"),
    },
    "step": {
        "light_on": (', "home.light.bed_light.brightness": 40', ""),
        "an_area": (', "home.light.kitchen_lights": false', ""),
        "a_remote": (', {"if": "holds(value.key == 2)", "then": {"home.select.speed": "light_speed"}}', ""),
        "a_branch": ('"then": {"home.lock.kitchen_door": true}, "else"', '"then"'),
        "a_blueprint": (', "until not key_18", "1 s", {"home.light.bed_light": false}', ""),
        "a_wait": ('"until not key_19", ', ""),
    },
}
"""For each sort of mistake and each rule, a text in the rule's JSON and its replacement."""


def planted(rules: dict[str, Any], automations: list[str]) -> dict[str, dict[str, Any]]:
    """Return the wrong rules of each agent."""
    wrong: dict[str, dict[str, Any]] = {"late": {}}
    for name in automations:
        do = rules[name]["do"]
        wrong["late"][name] = rules[name] | {"do": [LATE, *(do if isinstance(do, list) else [do])]}
    for sort, edits in MISTAKES.items():
        wrong[sort] = {name: json.loads(json.dumps(rules[name]).replace(*edit)) for name, edit in edits.items()}
        assert all(rule != rules[name] for name, rule in wrong[sort].items())
    return wrong


def put_back(hass: HomeAssistant) -> None:
    demo = {real: entity for entity, real in REAL.items()}
    for service, entities, data in START:
        listed = [entities] if isinstance(entities, str) else entities
        hass.post(f"/api/services/{service}", {"entity_id": [demo.get(one, one) for one in listed], **data})
    hass.post("/api/services/persistent_notification/dismiss_all", {})
    hass.until(lambda: shown(hass, "cover.hall_window", "current_position") == 10)
    time.sleep(3)  # or these changes would pass for reactions to the next ones
    for number in range(1, 20):
        report(hass, f"binary_sensor.key_{number}", "off")
    report(hass, "binary_sensor.leak", "off", device_class="moisture")
    report(hass, "sensor.mains", 1, **KILOWATTS)
    report(hass, "sensor.depth", 3)


def play_round(hass: HomeAssistant, house: RealHouse, pause_s: float) -> None:
    report(hass, "sensor.mains", 3, **KILOWATTS)
    report(hass, "sensor.depth", 20)
    time.sleep(HELD_S)
    for number, (trigger, entity, what, wanted) in enumerate(steps(hass, house), 1):
        if number == 8:
            time.sleep(pause_s / 5)  # a person switches off what the one before has switched on
        if number == 9:
            hass.post("/api/services/input_boolean/turn_on", {"entity_id": "input_boolean.guests"})
        elif number in (18, 19):
            report(hass, f"binary_sensor.key_{number}", "on")
            time.sleep(HELD_S)
            report(hass, f"binary_sensor.key_{number}", "off")
        else:
            trigger()
        hass.until(lambda it=(entity, what), wanted=wanted: shown(hass, *it) == wanted)
        time.sleep(1.5)


def test_the_report_singles_out_the_wrong_rules(
    real_house: RealHouse, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    house, release = real_house, RELEASES["2027.1"]
    install(release)
    with ExitStack() as stack:
        stack.enter_context(only_loopback())
        hass = HomeAssistant(release, tmp_path / "hass")
        (hass.folder / "configuration.yaml").write_text(CONFIGURATION + MORE)
        (hass.folder / "automations.yaml").write_text("[]")
        with hass.running():
            hass.onboard()
            furnish(hass)
            token = hass.command("auth/long_lived_access_token", client_name="kvnode", lifespan=1)
        house.kv("init", house.folder, "--from", hass.folder)
        stack.enter_context(hass.running())
        put_back(hass)
        house.write(json.dumps({"hass": {hass.url: {"token": token}}}), "secrets.yaml")
        (house.folder / "secrets.yaml").chmod(0o600)
        adopt = re.search("kv (hass adopt --url .*)", (house.folder / "import-report.txt").read_text())[1]
        house.kv(*shlex.split(adopt))

        (rules,) = (document["rules"] for document in documents((house.folder / "rules.yaml").read_text()))
        automations = [name for name in rules if name not in ("script__louder", "scene_office")]
        assert len(automations) == 20
        wrong = planted(rules, automations)
        entries = {f"rules.{sort}": {} for sort in wrong}
        entries |= {f"rules.{sort}.{name}": rule for sort in wrong for name, rule in (rules | wrong[sort]).items()}
        house.write(json.dumps({"agents": entries}), "mistakes.yaml")
        stack.enter_context(house.up())
        house.until("@.status.agent.hass.house", lambda status: "allows" in status)
        for sort in ("house", *wrong):
            house.until(f"@.rules.{sort}.a_template", lambda state: "edges" in state)

        for pause_s in PAUSES_S:
            play_round(hass, house, pause_s)
            time.sleep(pause_s)
            put_back(hass)
        time.sleep(125)  # the patience with a motor
        results = json.loads(house.kv("trial", "report", "--format", "json"))["rules"]
        print(house.kv("trial", "report"))  # noqa: T201 - pytest shows it

    verdicts = {result["rule"]: result["verdict"] for result in results}
    mistaken = {f"{sort}.{name}" for sort in wrong for name in wrong[sort]}
    right = {f"{sort}.{name}" for sort in ("house", *wrong) for name in automations} - mistaken
    missed = {rule: verdicts[rule] for rule in sorted(mistaken) if verdicts[rule] != "differs"}
    passed = [rule for rule, verdict in missed.items() if verdict == "agrees"]
    with capsys.disabled():
        print(f"\nof {len(mistaken)} wrong rules, {len(mistaken) - len(missed)} differ; the others: {missed}")  # noqa: T201 - the figure
    assert {rule: verdicts[rule] for rule in right if verdicts[rule] != "agrees"} == {}
    assert len(passed) <= 0.1 * len(mistaken)
