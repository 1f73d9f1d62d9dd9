"""What values are in Home Assistant: each payload against a schema written from its documentation and source."""

from __future__ import annotations

import json
from dataclasses import replace
from pathlib import Path as File

import jinja2
import pytest
from jsonschema import Draft202012Validator

from kvagents.hass.messages import DEVICE, messages_of
from kvnode.model.kinds import kinds
from kvnode.model.sources import PartOf, Source
from tests.agents.hass.house import P, entities, show, source

SCHEMA = json.loads((File(__file__).parent / "discovery.schema.json").read_text(encoding="utf-8"))
VALIDATOR = Draft202012Validator(SCHEMA)


def check(devices) -> None:
    """All forms of the messages pass the schema."""
    for message in messages_of(devices, "homeassistant", form=DEVICE).values():
        VALIDATOR.validate(json.loads(message.payload()))


def test_the_schema_is_one():
    Draft202012Validator.check_schema(SCHEMA)


@pytest.mark.parametrize("name", kinds())
def test_every_kind_is_shown_and_set(name):
    read = show({"home.x": source(name, stale_after=60), "home.y": source(name)})
    settable = show({"home.x": source(name, "home.set.x", stale_after=60)})
    for devices in (read, settable):
        check(devices)
        assert "home.x" in entities(devices)


def test_what_is_only_read_expires_and_has_a_class():
    found = entities(
        show(
            {
                "home.temp": source("temperature", stale_after=660.5),
                "home.meter": source("energy", stale_after=0.2),
                "home.window": source("open"),
                "home.lock": source("lock"),
                "home.lamp": source("light"),
                "home.blind": source("cover"),
            }
        )
    )
    assert found["home.temp"] == {
        "p": "sensor",
        "uniq_id": "kv_home.temp",
        "name": "Temperature",
        "stat_t": "kv/home/temp",
        "dev_cla": "temperature",
        "unit_of_meas": "°C",
        "stat_cla": "measurement",
        "sug_dsp_prc": 1,
        "exp_aft": 661,
        "avty": found["home.window"]["avty"],  # a dead thermometer is unavailable before its reading expires
        "avty_mode": "all",
    }
    assert found["home.meter"]["exp_aft"] == 1
    assert found["home.meter"]["stat_cla"] == "total_increasing"
    assert "exp_aft" not in found["home.window"]
    # For Home Assistant a lock that is on is open.
    assert (found["home.lock"]["dev_cla"], found["home.lock"]["pl_on"]) == ("lock", "false")
    assert found["home.lamp"]["p"] == "binary_sensor"
    assert found["home.blind"]["unit_of_meas"] == "%"


def test_a_light_has_its_parts_right_below_it():
    lamp = {
        "home.lamp": source("light", "home.set.lamp"),
        "home.lamp.brightness": source("brightness", "home.set.lamp.brightness"),
        "home.lamp.colour": source("colour_temp", "home.set.lamp.colour"),
        "home.lamp.power": source("power"),
    }
    devices = show(lamp)
    found = entities(devices)
    assert [device.path for device in devices] == [("home",)]
    assert found.keys() == {"home.lamp", "home.lamp.power"}
    assert found["home.lamp"]["bri_cmd_t"] == "kv/home/set/lamp/brightness"
    assert found["home.lamp"]["clr_temp_k"] is True
    assert found["home.lamp.power"]["name"] == "Lamp power"
    old = entities(show(lamp, is_old=True))["home.lamp"]
    assert "clr_temp_k" not in old
    assert render(old["clr_temp_cmd_tpl"], "370") == "2703"
    check(show(lamp, is_old=True))


def test_brightness_without_a_lamp_is_a_number():
    found = entities(
        show({"home.lamp.brightness": source("brightness", "home.set.level"), "home.lamp": source("light")})
    )
    assert found["home.lamp.brightness"]["p"] == "number"
    assert found["home.lamp"]["p"] == "binary_sensor"


def test_a_fan_may_have_a_speed():
    found = entities(
        show({"home.fan": source("fan", "home.set.fan"), "home.fan.speed": source("percent", "home.set.v")})
    )
    assert found.keys() == {"home.fan"}
    assert found["home.fan"]["pct_cmd_t"] == "kv/home/set/v"
    assert render(found["home.fan"]["pct_val_tpl"], "49.6") == "50"


def test_a_room_is_a_climate_by_the_word_of_people():
    room = {
        "home.attic.temp": source("temperature"),
        "home.attic.target": source("setpoint", "home.attic.set.target"),
        "home.attic.window": source("open"),
    }
    devices = show(room, {"home.attic": {"kind": "climate", "name": "Loft"}})
    check(devices)
    assert [device.config["name"] for device in devices] == ["Loft"]
    found = entities(devices)
    assert found.keys() == {"home.attic", "home.attic.temp", "home.attic.window"}, "the target is part of the climate"
    climate = found["home.attic"]
    assert (climate["p"], climate["name"]) == ("climate", None), "it has the name of its device"
    assert (climate["temp_cmd_t"], climate["curr_temp_t"]) == ("kv/home/attic/set/target", "kv/home/attic/temp")
    assert climate["modes"] == ["heat"]
    assert entities(show({"home.attic.temp": source("temperature")}, {"home.attic": {"kind": "climate"}})).keys() == {
        "home.attic.temp"
    }


def test_a_thermostat_with_modes():
    thermostat = {
        "home.heating": source("climate", "home.set.heating"),
        "home.heating.target": source("setpoint", "home.set.target"),
    }
    devices = show(thermostat, {"home.heating": {"options": ["off", "heat"]}})
    check(devices)
    assert entities(devices)["home.heating"]["modes"] == ["off", "heat"]


def test_a_choice_needs_its_options():
    mode = {"home.mode": source("choice", "home.set.mode"), "home.state": source("choice")}
    assert {config["p"] for config in entities(show(mode)).values()} == {"text", "sensor"}
    options = {"options": ["eco", "comfort"]}
    found = entities(show(mode, {"home.mode": options, "home.state": options}))
    assert found["home.mode"]["p"] == "select"
    assert found["home.state"]["dev_cla"] == "enum"


def test_a_button_is_pressed_there_or_here():
    found = entities(
        show(
            {
                "home.bell": source("button"),
                "home.gong": source("button", "home.set.gong"),
                "home.wall": source("button"),
            },
            {"home.wall": {"options": ["single", "double"]}},
        )
    )
    assert found["home.gong"]["p"] == "button"
    bell, wall = found["home.bell"], found["home.wall"]
    assert json.loads(render(bell["val_tpl"], "true")) == {"event_type": "press"}
    assert render(bell["val_tpl"], "false") == "", "letting go is no press"
    assert json.loads(render(wall["val_tpl"], "double")) == {"event_type": "double"}


def test_what_people_write_is_set_where_it_stands():
    found = entities(
        show({}, {"home.away": {"kind": "switch"}, "home.note": {"kind": "text"}, "home.attic": {"name": "Loft"}})
    )
    assert found.keys() == {"home.away", "home.note"}
    assert found["home.away"]["cmd_t"] == "kv/home/away"
    assert "cmd_t" not in found["home.note"]
    assert "avty_t" not in found["home.away"]


def render(template: str, value: str) -> str:
    """What Home Assistant makes of a template."""
    environment = jinja2.Environment(autoescape=False)
    environment.filters["to_json"] = json.dumps
    try:
        parsed = json.loads(value)
    except ValueError:
        parsed = None
    return environment.from_string(template).render(value=value, value_json=parsed)


def part(kind: str, device: str, type: str, name: str) -> Source:
    return replace(source(kind, f"set.{name}"), accepts="level", device=PartOf(P(device), type))


def test_a_declared_device_is_one_entity():
    devices = show(
        {
            "home.lamp.switch": part("light", "home.lamp", "light", "lamp"),
            "home.lamp.brightness": part("brightness", "home.lamp", "light", "brightness"),
            "home.shutter.move": part("move", "home.shutter", "cover", "move"),
            "home.shutter.stop": part("button", "home.shutter", "cover", "stop"),
            "home.room.setpoint": part("setpoint", "home.room", "climate", "setpoint"),
        }
    )
    found = entities(devices)
    platforms = {"home.lamp.switch": "light", "home.shutter": "cover", "home.shutter.stop": "button"}
    assert {path: config["p"] for path, config in found.items()} == platforms | {"home.room": "climate"}
    assert (found["home.lamp.switch"]["name"], found["home.lamp.switch"]["bri_cmd_t"]) == (None, "kv/set/brightness")
    assert found["home.lamp.switch"]["json_attr_t"] == "$kv/home/lamp/switch"
    assert (found["home.shutter"]["cmd_t"], found["home.shutter"]["pl_cls"]) == ("kv/set/move", "true")
    assert found["home.room"]["min_temp"] < 55 < found["home.room"]["max_temp"]
    check(devices)


def test_only_the_device_limits_a_number():
    limited = replace(source("current", "set.limit"), min=6, max=16, category="setting")
    found = entities(show({"home.tank": source("setpoint", "set.tank"), "home.limit": limited}))
    assert found["home.tank"]["min"] < 55 < found["home.tank"]["max"]
    assert [found["home.limit"][key] for key in ("min", "max", "ent_cat")] == [6, 16, "config"]
