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
from kvagents.homekit.selection import Thing, clean, select
from kvagents.homekit.tile import Panel, Rejected, Tile
from kvnode.client import Quality
from kvnode.core.path import Path
from kvnode.data.subtrees import ABOUT, SOURCES
from kvnode.model.outcomes import Outcome, Result
from kvnode.model.points import Points
from kvnode.model.quality import AWAITED, CARRIED_OVER
from kvnode.model.sources import PartOf, Source

ROOT = Path(("agent", "homekit", "house"))
DRIVER = SimpleNamespace(loader=get_loader(), publish=lambda *_: None)
LINK: Any = SimpleNamespace(subscribe=lambda *_: None)
RED = {"red": 255, "green": 0, "blue": 0}


def out(kind: str | None, **more: Any) -> dict[str, Any]:
    return {"kind": kind, "set": Path(("set",)), **more}


def device(type: str, **parts: dict[str, Any]) -> dict[str, dict[str, Any]]:
    return {f"home.x.{name}": part | {"device": PartOf(Path(("home", "x")), type)} for name, part in parts.items()}


def selected(sources: dict[str, Any], abouts: dict[str, Any] | None = None, shown: Any = (), **config: Any):
    points = Points()
    for path, fields in sources.items():
        points.take(SOURCES / Path.parse(path), Source("knx/house", ROOT, **fields).value())
    for path, about in (abouts or {}).items():
        points.take(ABOUT / Path.parse(path), about)
    return select(points, HomeKit().plan(Config(ROOT, {ROOT: config})).bindings[ROOT], shown)


def things(sources: dict[str, Any], abouts: dict[str, Any] | None = None, **config: Any) -> list[Thing]:
    return selected(sources, abouts, **config)[0]


def tile_of(sources: dict[str, Any], **config: Any) -> Panel:
    """The panel of a device's main function."""
    (thing,) = things(sources, **config)
    return Tile(DRIVER, thing, LINK).panels[0]


def show(panel: Panel, now: float = 0, **values: Any) -> dict[str, Any]:
    """Give each part a value or a quality, by its last element, and return what a phone reads."""
    known = {}
    for point in panel.service.points:
        value = values.get(str(point.path[-1]), Quality.MISSING)
        quality = value if isinstance(value, Quality) else Quality.FRESH
        known[str(point.path)] = Known({Quality.MISSING: None, Quality.FRESH: value}.get(quality, 1), 0, quality)
    panel.refresh(known, now)
    return {name: "silent" if name in panel.silent else char.value for name, char in panel.chars.items()}


def write(panel: Panel, now: float = 0, **values: Any) -> dict[str, Any]:
    for name, value in values.items():
        panel.accept(name, value, None)
    return {str(path[-1]): value for path, value in panel.commands(values, now).items()}


def services_of(thing: Thing) -> list[str]:
    return [function.service.name for function in thing.functions]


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
VALVE = device(
    "climate",
    mode=out("climate", options=("off", "heat", "auto")),
    setpoint=out("setpoint"),
    temperature={"kind": "temperature"},
    action={"kind": "text"},
)
MOTOR = device("cover", position=out("cover"), status={"kind": "text"})
LOCK = {"home.x": out("lock")}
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
        (LOCK, DOOR, {}, {"LockCurrentState": 3, "LockTargetState": 1}),
        (LOCK, DOOR, {"x": Quality.FAULT}, {"LockCurrentState": 3}),
        (LOCK, DOOR, {"x": Quality.LOST}, {"LockCurrentState": "silent"}),
        ({"home.x": out("button")}, DOOR, {}, {"LockCurrentState": 3}),
        (MOTOR, DOOR, {"position": 50, "status": "stopped"}, {"CurrentDoorState": 0, "TargetDoorState": 0}),
        (MOTOR, DOOR, {"position": 50, "status": "closing"}, {"CurrentDoorState": 3, "TargetDoorState": 1}),
        (MOTOR, DOOR, {"position": 0, "status": "opening"}, {"CurrentDoorState": 2, "TargetDoorState": 0}),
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
        (HEATER, {}, {"TargetHeatingCoolingState": 3, "TargetTemperature": 20}, {"setpoint": 68, "mode": "heat"}),
        (device("climate", setpoint=out("setpoint")), {}, {"TargetHeatingCoolingState": 3}, {}),
        (ALARM, DOOR, {"SecuritySystemTargetState": 1}, {"x": "armed_away"}),
        ({"home.x": out("button")}, DOOR, {"LockTargetState": 0}, {"x": True}),
        ({"home.x": out("button")}, DOOR, {"LockTargetState": 1}, {}),
        ({"home.x": out("button")}, {}, {"On": 0}, {}),
        ({"home.scene": out("choice", options=("cosy",))}, {}, {"On": 1}, {"scene": "cosy"}),
    ],
)
def test_a_phone_writes(sources, config, written, commanded):
    assert write(tile_of(sources, **config), **written) == commanded


@pytest.mark.parametrize(
    ("sources", "written", "status"),
    [
        (VALVE, {"TargetHeatingCoolingState": 2}, -70410),
        (HEATER, {"TargetTemperature": float("nan")}, -70410),
        (LAMP, {"On": "off"}, -70410),
        (LAMP, {"On": None}, -70410),
        ({"home.x": {"kind": "light"}}, {"On": 1}, -70404),
    ],
)
def test_a_write_that_the_device_cannot_take_is_refused(sources, written, status):
    with pytest.raises(Rejected) as refusal:
        write(tile_of(sources), **written)
    assert refusal.value.status == status


@pytest.mark.parametrize(
    ("mode", "temperature", "action", "state"),
    [
        ("heat", 18, "heating", 1),
        ("heat", 18, "idle", 0),
        ("auto", 24, "heating", 1),
        ("heat", 24, Quality.MISSING, 0),
        ("auto", 18, Quality.MISSING, 1),
        ("auto", 24, Quality.FAULT, 0),
        ("off", 18, Quality.MISSING, 0),
    ],
)
def test_a_thermostat_heats_if_it_says_so_or_else_below_its_setpoint(mode, temperature, action, state):
    read = show(tile_of(VALVE), mode=mode, setpoint=21, temperature=temperature, action=action)
    assert read["CurrentHeatingCoolingState"] == state


def test_a_lock_that_loses_contact_tells_subscribed_phones_that_it_is_unknown():
    panel = tile_of(LOCK, **DOOR)
    assert show(panel, x=True)["LockCurrentState"] == 1
    show(panel, x=Quality.LOST)
    assert panel.chars["LockCurrentState"].value == 3


def test_a_relay_that_works_a_garage_door_is_unlocked_while_the_door_is_open():
    sources = device("door", trigger=out("button"), contact={"kind": "open"})
    (thing,) = things(sources, **DOOR)
    (lock,) = (panel for panel in Tile(DRIVER, thing, LINK).panels if panel.service.name == "LockMechanism")
    assert show(lock, contact=True)["LockCurrentState"] == 0


def test_hue_and_saturation_may_come_one_after_the_other():
    tile = tile_of(LAMP)
    show(tile, switch=True, colour=write(tile, Hue=120)["colour"], now=60)
    assert write(tile, Saturation=100) == {"colour": {"red": 0, "green": 255, "blue": 0}}


def test_a_lamp_that_is_off_keeps_its_level():
    tile = tile_of(LAMP)
    show(tile, switch=True, brightness=30)
    assert show(tile, switch=False, brightness=0)["Brightness"] == 30


DOWN, UP, STILL = range(3)


@pytest.mark.parametrize(
    ("sources", "steps"),
    [
        pytest.param(
            BLIND, [80, (1, 10, None, 80, UP), (60, 10, None, 80, UP), (61, 79, None, 79, STILL)], id="arrives"
        ),
        pytest.param(BLIND, [80, (2, 30, None, 80, UP), (7, 30, None, 30, STILL)], id="pauses"),
        pytest.param(BLIND, [80, (200, 10, None, 10, STILL)], id="never reports"),
        pytest.param(
            BLIND, [(9, 60, None, 60, STILL), (10, 70, None, 100, UP), (15, 70, None, 70, STILL)], id="by hand"
        ),
        pytest.param(
            MOTOR,
            [80, (1, 10, "opening", 80, UP), (30, 10, "opening", 80, UP), (31, 40, "stopped", 40, STILL)],
            id="stops",
        ),
        pytest.param(MOTOR, [(1, 10, "closing", 0, DOWN), (2, 0, "closed", 0, STILL)], id="says so"),
        pytest.param(MOTOR, [80, (1, 20, "opening", 80, UP), (2, 30, "closing", 0, DOWN)], id="reverses"),
        pytest.param(MOTOR, [80, (1, 10, "open", 80, STILL), (2, 20, "open", 80, UP)], id="tells only positions"),
    ],
)
def test_a_blind_moves_and_stops_as_the_device_does(sources, steps):
    """A step is a phone's target; or a time, the two readings, and the target and state that a phone then reads."""
    panel = tile_of(sources)
    show(panel, position=10, status="open")
    for step in steps:
        if isinstance(step, int):
            write(panel, TargetPosition=step)
        else:
            now, position, status, *wanted = step
            read = show(panel, now, position=position, status=status)
            assert [read["TargetPosition"], read["PositionState"]] == wanted, step


def test_a_lamp_that_has_ignored_a_command_is_not_given_the_benefit_of_the_doubt_again():
    panel = tile_of(LAMP)
    pending = {Path.parse("home.x.switch"): Result(Outcome.PENDING)}
    write(panel, On=1)
    assert not panel.settle(pending)
    assert [show(panel, now, switch=False)["On"] for now in (1, 6)] == [True, False]
    write(panel, 7, On=1)
    assert "On" in panel.settle(pending)
    assert show(panel, 8, switch=False)["On"] is False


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
    shown, (left_out,) = selected(sources)
    assert (shown, left_out.path) == ([], Path.parse(*sources))
    (thing,) = things(sources, doors=list(sources))
    assert services_of(thing)[0] in ("LockMechanism", "GarageDoorOpener", "SecuritySystem")


def test_patterns_choose_and_full_paths_insist():
    sources = {
        "home.a.lamp": out("light"),
        "home.b.lamp": out("light"),
        "home.c.chip": {"kind": "temperature", "category": "diagnostic"},
        "home.a.power": {"kind": "power"},
        "home.a.door_opener": out("switch", set=Path(("open",))),
        "shed.lamp": out("light"),
    }
    assert [thing.name for thing in things(sources, pattern="home.#", exclude="home.b.#")] == ["Lamp"]
    named = things(sources, pattern=["home.c.chip", "home.a.door_opener"])
    assert [services_of(thing) for thing in named] == [["Switch"], ["TemperatureSensor"]]


def test_a_kind_above_values_makes_them_one_device():
    parts = {"home.x.switch": out("light"), "home.x.brightness": out("brightness")}
    (thing,) = things(parts, {"home.x": {"kind": "light"}})
    assert [str(trait.target.path) for trait in thing.functions[0].service.traits] == list(parts)


def test_each_key_of_a_remote_is_a_button_of_one_accessory():
    events = ("left_single", "left_hold", "left_hold_release", "right_double")
    (remote,) = things({"home.remote": {"kind": "text", "event": True, "options": events}})
    assert [(key.label, key.key_number) for key in remote.functions] == [("left", 1), ("right", 2)]
    assert [remote.functions[0].service.traits[0].read(event) for event in events] == [0, 2, None, None]
    listed = Tile(DRIVER, remote, LINK).hap.to_HAP()["services"]
    numbers = [one["iid"] for service in listed for one in (service, *service["characteristics"])]
    assert len(set(numbers)) == len(numbers)


def hardware(name: str, model: str | None = None, **parts: dict[str, Any]) -> dict[str, dict[str, Any]]:
    whole = PartOf(Path(("home", "x")), name=name, model=model)
    return {f"home.x.{part}": fields | {"device": whole} for part, fields in parts.items()}


def test_the_presses_of_a_zigbee_remote_do_not_double_its_keys():
    press, action = {"kind": "button", "event": True}, {"kind": "text", "event": True, "options": ("single", "hold")}
    (remote,) = things(hardware("Remote", action=action, action_single=press, action_hold=press))
    assert [point.path[-1] for point in remote.points] == ["action"]


SENSOR = hardware(
    "Hall sensor",
    motion={"kind": "motion"},
    temperature={"kind": "temperature"},
    chip={"kind": "temperature", "category": "diagnostic"},
    led=out("switch", category="setting"),
)
NUMBERS_IN_0_4 = {"MotionSensor": 503992817, "TemperatureSensor": 1710718073}


def test_a_device_is_one_accessory_without_its_settings_and_a_gateway_is_none():
    (thing,) = things(SENSOR)
    assert (thing.name, services_of(thing)) == ("Hall sensor", ["MotionSensor", "TemperatureSensor"])
    assert thing.aid == NUMBERS_IN_0_4["MotionSensor"]
    assert things(hardware("Zigbee2MQTT", "Bridge", permit_join=out("switch"), restart=out("button"))) == []


def test_accessories_that_phones_know_from_release_0_4_stay():
    kept, _ = selected(SENSOR, shown=NUMBERS_IN_0_4.values())
    assert {services_of(thing)[0]: thing.aid for thing in kept} == NUMBERS_IN_0_4
    assert Tile(DRIVER, kept[1], LINK).find(0x8A011)[1].display_name == "CurrentTemperature"


def test_an_accessory_keeps_its_numbers_when_its_device_gains_a_more_important_part():
    (thing,), _ = selected(SENSOR, shown=[NUMBERS_IN_0_4["TemperatureSensor"]])
    assert (thing.aid, len(thing.functions)) == (NUMBERS_IN_0_4["TemperatureSensor"], 2)
    assert Tile(DRIVER, thing, LINK).find(0x8A011)[1].display_name == "CurrentTemperature"


def test_numbers_stay_as_they_are_in_every_release():
    (lamp,), (dimmer,) = things(LAMP), things(DIMMER)
    assert lamp.aid == 407998730
    for tile in (Tile(DRIVER, lamp, LINK), Tile(DRIVER, dimmer, LINK)):
        assert tile.hap.to_HAP()["services"][0]["iid"] == 1
        assert tile.find(0x43008)[1].display_name == "Brightness"


def test_a_renamed_value_keeps_its_number_even_if_its_old_path_is_used_again():
    (before,) = things({"home.a": out("light")})
    after = things({"home.a": out("light"), "home.b": out("light")}, {"home.b": {"id": "home.a"}})
    assert {str(thing.path): thing.aid - before.aid for thing in after} == {"home.b": 0, "home.a": 1}


@pytest.mark.parametrize(
    ("abouts", "name"),
    [
        ({}, "Floor lamp"),
        ({"home.hall.floor_lamp": {"name": "Eva's lamp (2) 💡", "area": "Küche"}}, "Eva's lamp 2"),
        ({"home.den.floor_lamp": {"kind": "light"}}, "Hall Floor lamp"),
    ],
)
def test_names_are_those_of_the_page_with_the_room_before_one_that_repeats(abouts, name):
    assert things({"home.hall.floor_lamp": out("light")}, abouts)[-1].name == name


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
