"""Rules find adopted devices by their own paths, and by their room."""

from __future__ import annotations

from functools import cache
from typing import Any

import pytest

from kvagents.framework import Config, Plan
from kvagents.rules.checking.checks import read_plan
from kvagents.rules.checking.meaning import meaning_of
from kvagents.rules.parsing.rule import Rule
from kvnode.core.path import Path
from tests.agents.rules.house import HOUSE, ROOT
from tests.agents.rules.test_examples import RULES
from tests.support.adopted import announce, declarations


def press(name: str) -> tuple[str, dict[str, str]]:
    trigger = {"automation_type": "trigger", "type": "action", "subtype": name}
    return "device_automation", trigger | {"payload": name, "topic": "action"}


LIGHT = ("light", {"schema": "json", "brightness": True, "command_topic": "set"})
SWITCH = ("switch", {"command_topic": "set"})
CONTACT = {"contact": ("binary_sensor", {"device_class": "door"})}
MOTION = {"occupancy": ("binary_sensor", {"device_class": "occupancy"})}
LUX = {"illuminance": ("sensor", {"device_class": "illuminance", "unit_of_measurement": "lx"})}
THERMOSTAT = {"mode_command_topic": "set/mode", "temperature_command_topic": "set/t", "current_temperature_topic": "t"}
BLIND = {"cover": ("cover", {"command_topic": "set", "set_position_topic": "set/position", "position_topic": "p"})}
METERED = {
    "switch": SWITCH,
    "power": ("sensor", {"device_class": "power", "unit_of_measurement": "W"}),
    "energy": ("sensor", {"device_class": "energy", "unit_of_measurement": "kWh"}),
}
ROOMS = {
    "Hall": {
        "Ceiling": {"light": LIGHT},
        "Hall lamp": {"light": LIGHT, "child_lock": ("switch", {"command_topic": "x", "entity_category": "config"})},
        "North sensor": MOTION | LUX,
        "South sensor": MOTION,
    },
    "Bedroom": {
        "Bedside": {"light": LIGHT},
        "Left sash": CONTACT,
        "Balcony door": CONTACT,
        "Radiator": {"climate": ("climate", THERMOSTAT)},
        "Thermometer": {"temperature": ("sensor", {"device_class": "temperature", "unit_of_measurement": "°C"})},
        "Roller": BLIND,
    },
    "Study": {"East blind": BLIND, "West blind": BLIND},
    "Den": {
        "Spot": {"light": LIGHT},
        "Knob": {f"action_{name}": press(name) for name in ("single", "double", "hold", "release")},
    },
    "Entrance": {"Doorbell": {"action_ring": press("ring")}, "Opener": {"switch": SWITCH}},
    "Kitchen": {"Fridge sensor": CONTACT},
    "Cellar": {"Washer plug": METERED},
}
HELPERS = {"home.cellar.start": "energy", "home.bedroom.alarm": "time_of_day", "home.bedroom.ramp": "button"}
HELPERS |= {"home.entrance.expected": "switch", "home.den.scene": "choice"}


@cache
def adopted() -> dict[Path, Any]:
    messages: dict[str, str] = {}
    for room, devices in ROOMS.items():
        for name, entities in devices.items():
            messages |= announce(name, entities, suggested_area=room)
    return declarations(messages) | {Path.parse(f"@.about.{path}"): {"kind": kind} for path, kind in HELPERS.items()}


def plan(rule: dict[str, Any]) -> Plan[Rule]:
    return read_plan(Config(ROOT, {ROOT: HOUSE, ROOT / ("it",): rule}, adopted()))


def meaning(rule: dict[str, Any]) -> list[str]:
    found = plan(rule)
    assert not found.problems
    return list(meaning_of(*found.bindings.values()))


def test_several_lamps_are_all_set_and_several_sensors_count_as_any():
    lines = meaning(RULES["hall"])
    sensors = "any of home.north_sensor.occupancy, home.south_sensor.occupancy"
    assert lines[0] == f"while {sensors} and home.north_sensor.illuminance < 20"
    assert [line for line in lines if line.startswith("do")] == [
        "do: home.ceiling.light = true",
        "do: home.hall_lamp.light = true",
    ]


@pytest.mark.parametrize(
    ("recipe", "expected"),
    [
        ("airing", ["while home.left_sash.door", "do: home.radiator.climate.setpoint = 12"]),
        ("airing", ["else: restore home.radiator.climate.setpoint"]),
        ("dim", ["when home.knob.action", "do: home.spot.light.brightness = max(home.spot.light.brightness - 5, 5)"]),
        ("remote", ["when home.knob.action", "do:   home.spot.light = not home.spot.light"]),
        ("cosy", ["do: home.spot.light = true", "do: home.spot.light.brightness = 30"]),
        ("guest", ["do: home.opener.switch = true", "do: home.opener.switch = false"]),
        ("blinds", ["do: home.roller.cover = 100"]),
        ("fridge", ["while home.fridge_sensor.door"]),
        ("washing", ["while home.washer_plug.power > 10", "do: home.cellar.start = home.washer_plug.energy"]),
        ("wake", ["do: home.bedside.light.brightness = 5", "do: send true to home.bedroom.ramp"]),
        ("ramp", ["when home.bedroom.ramp", "if home.bedside.light"]),
    ],
)
def test_a_recipe_works_as_printed(recipe, expected):
    assert set(expected) <= set(meaning(RULES[recipe]))


def test_a_thermometer_comes_before_the_sensor_of_a_thermostat():
    rule = {"in": "bedroom", "while": "temp < 18", "do": {"thermostat": 21}, "else": {"thermostat": "off"}}
    assert meaning(rule) == [
        "while home.thermometer.temperature < 18",
        "do: home.radiator.climate.setpoint = 21",
        'else: home.radiator.climate.mode = "off"',
    ]


def test_a_device_answers_to_its_own_path():
    rule = {"when": "home.left_sash", "if": "not home.washer_plug", "do": {"home.ceiling": "on", "home.roller": "open"}}
    assert meaning(rule | {"do": rule["do"] | {"home.bedside.brightness": 40}}) == [
        "when home.left_sash.door",
        "if not home.washer_plug.switch",
        "do: home.ceiling.light = true",
        "do: home.roller.cover = 100",
        "do: home.bedside.light.brightness = 40",
    ]


def test_a_lamp_is_restored_with_its_parts():
    rule = {"while": "home.left_sash", "do": {"home.ceiling": "on"}, "else": {"restore": "home.ceiling"}}
    assert meaning(rule)[-2:] == ["else: restore home.ceiling.light", "else: restore home.ceiling.light.brightness"]


@pytest.mark.parametrize(
    ("rule", "message"),
    [
        ({"in": "Study", "at": "07:00", "do": {"blind": 0}}, "name one of home.east_blind, home.west_blind"),
        ({"in": "Hall", "when": "motion", "do": {"lamp": True}}, "name one of home.north_sensor.occupancy, home.south"),
        ({"in": "Hall", "while": "window", "do": {"lamp": True}}, "Hall has no window; it has ceiling, lamp, north_"),
        ({"in": "Hall", "at": "07:00", "do": {"switch": True}}, "Hall has no switch"),
    ],
)
def test_an_ambiguous_or_unknown_name_is_reported_with_the_candidates(rule, message):
    (problem,) = plan(rule).problems
    assert message in problem.message


@pytest.mark.parametrize(
    ("rule", "message"),
    [
        ({"when": "home.knob.hold"}, "home.knob has no hold; did you mean action_hold?"),
        ({"when": "home.knob.acton"}, "home.knob has no acton; did you mean action?"),
        ({"while": "home.spot.brightnes > 5"}, "has no brightnes; did you mean brightness?"),
        ({"while": "t > 5", "use": {"t": "home.washer_plug.powr"}}, "has no powr; did you mean power?"),
        ({"in": "Den", "while": "lamp.brightnes > 5"}, "home.spot has no brightnes; did you mean brightness?"),
        ({"in": "Den", "at": "07:00", "do": {"lamp.colour_temp": 3000}}, "home.spot has no colour_temp; it has "),
        ({"at": "07:00", "do": {"home.spot.light.colour_temp": 3000}}, "has no colour_temp"),
    ],
)
def test_a_part_that_a_device_lacks_is_an_error_and_is_not_written(rule, message):
    found = plan({"do": {"event": {"home.notify": "Hello"}}} | rule)
    (problem,) = found.problems
    assert problem.code == "value"
    assert message in problem.message
    assert not found.bindings[ROOT / ("it",)].writes


def test_any_other_name_below_a_device_is_reported_and_not_written():
    found = plan({"when": "home.washer_plug.finished", "do": {"home.washer_plug.emptied": False, "home.spot": True}})
    assert [(problem.message.partition(";")[0], problem.is_warning) for problem in found.problems] == [
        ("home.washer_plug has no finished, only energy, power, switch", True),
        ("home.washer_plug has no emptied, only energy, power, switch", False),
    ]
    assert [str(write.path) for write in found.bindings[ROOT / ("it",)].writes] == ["home.spot.light"]


def test_a_value_below_a_device_that_rules_set_and_read_or_compute_is_a_plain_one():
    rule = {"at": "07:00", "if": "home.washer_plug.emptied", "do": {"home.washer_plug.emptied": False}}
    assert meaning(rule)[-1] == "do: home.washer_plug.emptied = false"
    assert meaning({"compute": {"home.washer_plug.cost": "home.washer_plug.energy * 0.3"}})


def test_the_plan_shows_times():
    assert meaning({"at": ["07:00 sat", "sunset"], "do": {"home.x": 1}})[0] == "at 07:00 sat, sunset"
    assert meaning({"during": "sunset..23:00", "do": {"home.x": 1}})[0] == "during sunset..23:00"


def test_a_path_in_place_of_a_room_keeps_its_meaning():
    assert meaning({"in": "home.hall", "while": "motion", "do": {"lamp": True}}) == [
        "while home.hall.motion",
        "do: home.hall.lamp = true",
    ]
