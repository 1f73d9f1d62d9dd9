"""From points to accessories, and from a phone's writes to commands."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st
from pyhap.loader import get_loader

from kvagents.framework import Config, Known
from kvagents.homekit.agent import HomeKit
from kvagents.homekit.bridge import Tile
from kvagents.homekit.selection import Thing, clean, select
from kvnode.client import Quality
from kvnode.core.path import Path
from kvnode.data.about import ABOUT
from kvnode.data.points import Points
from kvnode.data.quality import AWAITED, CARRIED_OVER
from kvnode.data.sources import SOURCES, PartOf, Source

ROOT = Path(("agent", "homekit", "house"))
DRIVER = SimpleNamespace(loader=get_loader(), publish=lambda *_: None)
LINK: Any = SimpleNamespace(subscribe=lambda *_: None)
RED = {"red": 255, "green": 0, "blue": 0}


def out(kind: str | None, **more: Any) -> dict[str, Any]:
    return {"kind": kind, "set": Path(("set",)), **more}


def device(type: str, **parts: dict[str, Any]) -> dict[str, dict[str, Any]]:
    return {f"home.x.{name}": part | {"device": PartOf(Path(("home", "x")), type)} for name, part in parts.items()}


def selected(sources: dict[str, Any], abouts: dict[str, Any] | None = None, **config: Any):
    points = Points()
    for path, fields in sources.items():
        points.take(SOURCES / Path.parse(path), Source("knx/house", ROOT, **fields).value())
    for path, about in (abouts or {}).items():
        points.take(ABOUT / Path.parse(path), about)
    return select(points, HomeKit().plan(Config(ROOT, {ROOT: config})).bindings[ROOT], ())


def things(sources: dict[str, Any], abouts: dict[str, Any] | None = None, **config: Any) -> list[Thing]:
    return selected(sources, abouts, **config)[0]


def tile_of(sources: dict[str, Any], **config: Any) -> Tile:
    (thing,) = things(sources, **config)
    return Tile(DRIVER, thing, LINK)


def show(tile: Tile, now: float = 0, **values: Any) -> dict[str, Any]:
    """Give each part a value or a quality, by its last element, and return what a phone reads."""
    known = {}
    for point in tile.thing.points:
        value = values.get(str(point.path[-1]), Quality.MISSING)
        quality = value if isinstance(value, Quality) else Quality.FRESH
        known[str(point.path)] = Known({Quality.MISSING: None, Quality.FRESH: value}.get(quality, 1), 0, quality)
    tile.refresh(known, now)
    return {name: "silent" if name in tile.silent else char.value for name, char in tile.chars.items()}


def write(tile: Tile, **values: Any) -> dict[str, Any]:
    number = tile.hap.iid_manager.get_iid
    items = [{"aid": tile.thing.aid, "iid": number(tile.chars[name]), "value": one} for name, one in values.items()]
    return {str(path[-1]): value for path, value in tile.take(items, None, 0).items()}


LAMP = device(
    "light",
    switch=out("light"),
    brightness=out("brightness"),
    colour_temp=out("colour_temp", min=2202, max=6535),
    colour=out(None),
)
DIMMER = {"home.x": out("brightness")}
FAN = device("fan", switch=out("fan"), speed=out("percent"))
BLIND = device("cover", position=out("cover"), tilt=out("percent"))
UP_AND_DOWN = device("cover", move=out("move"))
HEATER = device(
    "climate",
    mode=out("climate", options=("off", "heat", "dry")),
    setpoint=out("setpoint", unit="°F", min=41, max=86),
    temperature={"kind": "temperature"},
)
ALARM = {"home.x": out("choice", options=("disarmed", "armed_away", "triggered"))}
DOOR = {"doors": "home.x"}


@pytest.mark.parametrize(
    ("sources", "config", "values", "read"),
    [
        (LAMP, {}, {"switch": True, "colour_temp": 2500}, {"On": True, "ColorTemperature": 400, "Hue": 0}),
        (LAMP, {}, {"colour": {"red": 0, "green": 0, "blue": 128}}, {"Hue": 240, "Saturation": 100}),
        (LAMP, {}, {"brightness": 0.2}, {"On": "silent", "Brightness": 1}),
        (LAMP, {}, {"switch": "off", "colour": Quality.LOST}, {"On": "silent", "Hue": "silent"}),
        (DIMMER, {}, {"x": 30}, {"On": True, "Brightness": 30}),
        (FAN, {}, {"switch": True, "speed": 33}, {"Active": 1, "RotationSpeed": 33}),
        (BLIND, {}, {"position": 30, "tilt": 100}, {"TargetPosition": 30, "CurrentHorizontalTiltAngle": 90}),
        (BLIND, DOOR, {"position": 0}, {"CurrentDoorState": 1, "TargetDoorState": 1}),
        (UP_AND_DOWN, {}, {}, {"CurrentPosition": 50}),
        (HEATER, {}, {"mode": "heat", "setpoint": 68}, {"TargetTemperature": 20, "CurrentTemperature": "silent"}),
        (HEATER, {}, {"mode": "dry", "temperature": -3.24}, {"CurrentTemperature": -3.2}),
        (ALARM, DOOR, {"x": "triggered"}, {"SecuritySystemCurrentState": 4}),
        ({"home.x": out("switch")}, DOOR, {"x": True}, {"LockCurrentState": 0}),
        ({"home.x": {"kind": "temperature", "unit": "°F"}}, {}, {"x": 212}, {"CurrentTemperature": 100}),
        ({"home.x": {"kind": "humidity"}}, {}, {"x": Quality.STALE}, {"CurrentRelativeHumidity": "silent"}),
        ({"home.x": {"kind": "humidity"}}, {}, {"x": float("nan")}, {"CurrentRelativeHumidity": "silent"}),
        ({"home.x": {"kind": "illuminance"}}, {}, {"x": 0}, {"CurrentAmbientLightLevel": 0.0001}),
        ({"home.x": {"kind": "co2"}}, {}, {"x": 1500}, {"CarbonDioxideDetected": 1, "CarbonDioxideLevel": 1500}),
        ({"home.x": {"kind": "dust"}}, {}, {"x": 40}, {"AirQuality": 3}),
        ({"home.x": {"kind": "open"}}, {}, {"x": True}, {"ContactSensorState": 1}),
        ({"home.x": {"kind": "motion"}}, {}, {"x": True}, {"MotionDetected": True}),
        ({"home.x": {"kind": "presence"}}, {}, {"x": True}, {"OccupancyDetected": 1}),
        ({"home.x": {"kind": "leak"}}, {}, {"x": True}, {"LeakDetected": 1}),
        ({"home.x": {"kind": "smoke"}}, {}, {"x": Quality.UNKNOWN}, {"SmokeDetected": "silent"}),
    ],
)
def test_a_phone_reads(sources, config, values, read):
    assert show(tile_of(sources, **config), **values).items() >= read.items()


@pytest.mark.parametrize(
    ("sources", "config", "written", "commanded"),
    [
        (LAMP, {}, {"On": 1}, {"switch": True}),
        (LAMP, {}, {"On": 1, "Brightness": 30}, {"brightness": 30}),
        (LAMP, {}, {"On": 1, "Brightness": 0}, {"switch": False}),
        (LAMP, {}, {"On": 0, "Brightness": 30, "Hue": 5}, {"switch": False}),
        (LAMP, {}, {"Hue": 0, "Saturation": 100, "ColorTemperature": 300}, {"colour": RED}),
        (LAMP, {}, {"ColorTemperature": 500}, {"colour_temp": 2203}),
        (LAMP, {}, {"ColorTemperature": 140}, {"colour_temp": 6494}),
        (DIMMER, {}, {"On": 1}, {"x": 100}),
        (FAN, {}, {"RotationSpeed": 0}, {"switch": False}),
        (BLIND, {}, {"TargetPosition": 0, "TargetHorizontalTiltAngle": 0}, {"position": 0, "tilt": 50}),
        (BLIND, DOOR, {"TargetDoorState": 0}, {"position": 100}),
        (UP_AND_DOWN, {}, {"TargetPosition": 0}, {"move": True}),
        (UP_AND_DOWN, DOOR, {"TargetDoorState": 0}, {"move": False}),
        (HEATER, {}, {"TargetTemperature": 38, "TargetHeatingCoolingState": 0}, {"setpoint": 86, "mode": "off"}),
        (ALARM, DOOR, {"SecuritySystemTargetState": 1}, {"x": "armed_away"}),
        ({"home.x": out("button")}, DOOR, {"LockTargetState": 0}, {"x": True}),
        ({"home.x": out("button")}, DOOR, {"LockTargetState": 1}, {}),
        ({"home.x": out("button")}, {}, {"On": 0}, {}),
        ({"home.scene": out("choice", options=("cosy",))}, {}, {"On": 1}, {"scene": "cosy"}),
    ],
)
def test_a_phone_writes(sources, config, written, commanded):
    assert write(tile_of(sources, **config), **written) == commanded


def test_a_mode_that_the_device_lacks_and_a_lamp_without_commands_are_refused():
    with pytest.raises(ValueError, match="invalid value"):
        write(tile_of(HEATER), TargetHeatingCoolingState=2)
    with pytest.raises(ValueError, match="takes no commands"):
        write(tile_of({"home.x": {"kind": "light"}}), On=1)


def test_hue_and_saturation_may_come_one_after_the_other():
    tile = tile_of(LAMP)
    show(tile, switch=True, colour=write(tile, Hue=120)["colour"], now=60)
    assert write(tile, Saturation=100) == {"colour": {"red": 0, "green": 255, "blue": 0}}


def test_a_lamp_that_is_off_keeps_its_level():
    tile = tile_of(LAMP)
    show(tile, switch=True, brightness=30)
    assert show(tile, switch=False, brightness=0)["Brightness"] == 30


def test_a_blind_keeps_its_target_until_it_arrives_or_has_had_its_time():
    tile = tile_of(BLIND)
    write(tile, TargetPosition=80)
    assert [show(tile, now=20, position=at)["TargetPosition"] for at in (10, 79, 50)] == [80, 79, 50]
    write(tile, TargetPosition=80)
    assert show(tile, now=200, position=60)["TargetPosition"] == 60


@pytest.mark.parametrize(
    "sources",
    [
        {"home.x": out("lock")},
        {"home.x": out("cover", device_class="garage")},
        {"home.x": out("button", device_class="lock")},
        {"home.yard.garden_gate": out("switch")},
        {"home.flur.Türöffner": out("button")},
        {"home.garage.left": out("cover")},
        ALARM,
    ],
)
def test_a_way_into_the_house_is_shown_only_where_it_is_named(sources):
    assert selected(sources) == ([], [Path.parse(*sources)])
    (thing,) = things(sources, doors=list(sources))
    assert thing.service.name in ("LockMechanism", "GarageDoorOpener", "SecuritySystem")


def test_patterns_choose_and_full_paths_insist():
    sources = {
        "home.a.lamp": out("light"),
        "home.b.lamp": out("light"),
        "home.a.chip": {"kind": "temperature", "category": "diagnostic"},
        "home.a.power": {"kind": "power"},
        "home.a.door_chime": out("switch"),
        "shed.lamp": out("light"),
    }
    assert [thing.name for thing in things(sources, pattern="home.#", exclude="home.b.#")] == ["A Lamp"]
    named = things(sources, pattern=["home.a.chip", "home.a.door_chime"])
    assert [thing.service.name for thing in named] == ["TemperatureSensor", "Switch"]


def test_a_kind_above_values_makes_them_one_device():
    parts = {"home.x.switch": out("light"), "home.x.brightness": out("brightness")}
    (thing,) = things(parts, {"home.x": {"kind": "light"}})
    assert [str(trait.target.path) for trait in thing.service.traits] == list(parts)


def test_each_key_of_a_remote_is_a_button():
    events = ("left_single", "left_hold", "left_hold_release", "right_double")
    left, right = things({"home.remote": {"kind": "text", "event": True, "options": events}})
    assert (left.name, right.name) == ("Remote left", "Remote right")
    assert [left.service.traits[0].shown(event) for event in events] == [0, 2, None, None]


def test_numbers_stay_as_they_are_in_every_release():
    tile = tile_of(LAMP)
    assert tile.thing.aid == 407998730
    assert tile.hap.to_HAP()["services"][0]["iid"] == 1
    for one in (tile, tile_of(DIMMER)):
        assert one.hap.iid_manager.get_iid(one.chars["Brightness"]) == 0x43008


def test_a_renamed_value_keeps_its_number_even_if_its_old_path_is_used_again():
    (before,) = things({"home.a": out("light")})
    after = things({"home.a": out("light"), "home.b": out("light")}, {"home.b": {"id": "home.a"}})
    assert {str(thing.path): thing.aid - before.aid for thing in after} == {"home.b": 0, "home.a": 1}


@pytest.mark.parametrize(
    ("abouts", "name"),
    [
        ({}, "Hall Floor lamp"),
        ({"home.hall.floor_lamp": {"name": "Eva's lamp (2)", "area": "Küche"}}, "Küche Eva's lamp 2"),
        ({"home.hall.floor_lamp": {"name": "Hall light 💡"}}, "Hall light"),
        ({"home.hall": {"name": "Plug", "area": "Den"}}, "Den Plug Floor lamp"),
    ],
)
def test_names_begin_with_the_room(abouts, name):
    assert things({"home.hall.floor_lamp": out("light")}, abouts)[0].name == name


@given(st.text("aZ9ü灯 '-_💡\n", max_size=100))
def test_any_text_becomes_a_name(text):
    name = clean(text)
    assert 0 < len(name.encode()) <= 64
    assert name == name.strip(" '") == clean(name)


@pytest.mark.parametrize("entry", [{"doors": "home.#"}, {"listen": "attic.lan"}, {"pattern": "a..b"}, {"name": "x"}])
def test_a_mistake_names_its_key(entry):
    plan = HomeKit().plan(Config(ROOT, {ROOT: entry}))
    assert not plan.bindings
    assert [problem.key for problem in plan.problems] == list(entry)


@pytest.mark.parametrize(("reason", "silent"), [(CARRIED_OVER, set()), (AWAITED, {"On", "Brightness"})])
def test_a_device_that_has_yet_to_answer_keeps_its_value_only_after_a_takeover(reason: str, silent: set[str]) -> None:
    tile = tile_of(DIMMER)
    tile.refresh({"home.x": Known(30, 0, Quality.UNKNOWN, reason=reason)}, 0)
    assert tile.silent == silent
