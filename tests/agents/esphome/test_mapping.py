"""From the entities of a board to points, and from commands to messages."""

from __future__ import annotations

import json
import math
from pathlib import Path as FilePath

import aioesphomeapi as api
import pytest
from aioesphomeapi import ColorMode

from kvagents.esphome.agent import Esphome
from kvagents.esphome.config import DISCOVERED, KNOWN, Search
from kvagents.esphome.entities import describe, period_of
from kvagents.esphome.parts import UNCHANGED
from kvagents.framework import Config, Failed
from kvagents.framework.running.survey import planned
from kvagents.framework.toolbox.adoption import offers_for
from kvnode.core.path import Path
from kvnode.model.sources import PartOf

P = Path.parse
ROOT = P("agent.esphome.house")
MEMORY = ROOT / (KNOWN, "porch.local 6053")
PORCH = {"adopt_device": "porch", "dest": "home.porch"}
DEVICE = {"name": "porch", "friendly_name": "Porch", "model": "esp32dev", "devices": [{"device_id": 5, "name": "Shed"}]}
RELAY = api.SwitchInfo(name="Relay")


def described(*infos, before=None, **device):
    return describe(api.DeviceInfo(**DEVICE, **device), infos, before or {})


def parts(info):
    return described(info)[1]


def plan(entries, *infos, **device):
    known = {MEMORY: {"announced": described(*infos, **device)[0]}} if infos else {}
    return planned(Esphome(), Config(ROOT, {ROOT / P(path): entry for path, entry in entries.items()} | known))


def points(entries, *infos, **device):
    found = plan(entries, *infos, **device)
    assert found.plan.problems == ()
    return {str(path): source for sources in found.points.values() for path, source in sources.items()}


def test_only_a_measured_temperature_has_an_age_limit():
    degrees = {"device_class": "temperature", "unit_of_measurement": "°C"}
    water = api.SensorInfo(name="Water", state_class=api.SensorStateClass.MEASUREMENT, **degrees)
    room = api.ClimateInfo(name="Room", supports_current_temperature=True)
    found = points({"porch": PORCH}, water, room, api.SensorInfo(name="Target", **degrees))
    limits = [found[f"home.porch.{name}"].stale_after_s for name in ("water", "room.temperature", "target")]
    assert limits == [25 * 3600, 25 * 3600, None]


def light(*modes):
    return parts(api.LightInfo(supported_color_modes=list(modes), min_mireds=200, max_mireds=400))


def test_names_lose_the_name_of_the_board_and_gain_that_of_a_sub_device():
    infos = [api.SensorInfo(name=name) for name in ("Porch Air temperature", "", "Außen/Süd")]
    infos += [api.SensorInfo(name="Shed level", device_id=5), api.NumberInfo(name="Air temperature")]
    announced, found = described(*infos, api.CameraInfo(name="Door"))
    assert list(found) == ["air_temperature", "sensor", "außen_süd", "shed_level", "air_temperature_2"]
    assert announced["left_out"] == ["camera Door"]


def test_a_namesake_in_new_firmware_does_not_get_the_commands_of_an_old_entity():
    before, _ = described(RELAY)
    _, found = described(api.LockInfo(name="Relay"), api.SwitchInfo(name="Relay", key=99), before=before)
    assert (found["relay"].platform, found["relay"].info.key, found["relay_2"].platform) == ("switch", 99, "lock")


def test_a_description_is_the_same_after_storage_and_has_no_keys():
    infos = [api.NumberInfo(name="n", min_value=math.nan, max_value=0.1), api.SelectInfo(name="s", options=["a"])]
    stored = json.loads(json.dumps(described(RELAY, *infos)[0], allow_nan=False))
    assert described(api.SwitchInfo(name="Relay", key=3), *infos, before=stored)[0] == stored


def test_entities_with_one_key_get_only_their_own_states():
    infos = (
        api.SensorInfo(name="a", key=1),
        api.NumberInfo(name="a", key=1),
        api.SensorInfo(name="a", key=1, device_id=5),
    )
    assert len({listed.key for listed in described(*infos)[1].values()}) == 3


FAHRENHEIT = api.SensorInfo(device_class="temperature", unit_of_measurement="°F")
COVER = api.CoverInfo(supports_position=True, supports_tilt=True, supports_stop=True)
FAN = api.FanInfo(supports_speed=True, supported_speed_count=3, supports_direction=True)
CLIMATE = api.ClimateInfo(
    supports_current_temperature=True,
    supported_modes=[0, 3],
    supported_presets=[2],
    supported_custom_presets=["Party"],
    temperature_unit=1,
    visual_min_temperature=50,
    visual_max_temperature=86,
)
RGB = api.LightInfo(supported_color_modes=[ColorMode.RGB])


@pytest.mark.parametrize(
    ("info", "name", "state", "value"),
    [
        (FAHRENHEIT, "sensor", api.SensorState(state=70.69999694824219), 21.5),
        (FAHRENHEIT, "sensor", api.SensorState(state=math.nan), None),
        (FAHRENHEIT, "sensor", api.SensorState(missing_state=True), None),
        (api.SensorInfo(), "sensor", api.SensorState(state=16_777_215.0), 16_777_215),
        (api.BinarySensorInfo(), "binary_sensor", api.BinarySensorState(missing_state=True), None),
        (api.LockInfo(), "lock", api.LockEntityState(state=api.LockState.LOCKED), True),
        (api.LockInfo(), "lock", api.LockEntityState(state=api.LockState.JAMMED), None),
        (api.LockInfo(), "lock", api.LockEntityState(state=api.LockState.UNLOCKING), UNCHANGED),
        (COVER, "cover", api.CoverState(position=0.699999), 70),
        (api.CoverInfo(), "cover", api.CoverState(position=0, current_operation=1), 50),
        (FAN, "fan.speed", api.FanState(state=True, speed_level=2), 66),
        (FAN, "fan.speed", api.FanState(state=False, speed_level=2), 0),
        (CLIMATE, "climate.mode", api.ClimateState(mode=3), "heat"),
        (CLIMATE, "climate.temperature", api.ClimateState(current_temperature=68), 20),
        (CLIMATE, "climate.preset", api.ClimateState(preset=2, custom_preset="Party"), "Party"),
        (RGB, "light.brightness", api.LightState(state=False, brightness=0.4), 0),
        (RGB, "light.colour", api.LightState(red=1, color_brightness=0.4), {"red": 102, "green": 0, "blue": 0}),
    ],
)
def test_readings(info, name, state, value):
    assert parts(info)[name].read(state) == value


@pytest.mark.parametrize(
    ("info", "name", "value", "command"),
    [
        (COVER, "cover", 30, {"position": 0.3}),
        (COVER, "cover.move", True, {"position": 0.0}),
        (api.CoverInfo(), "cover", 100, {"position": 1.0}),
        (FAN, "fan.speed", 66, {"state": True, "speed_level": 2}),
        (FAN, "fan.speed", 0, {"state": False}),
        (CLIMATE, "climate.setpoint", 20, {"target_temperature": 68}),
        (CLIMATE, "climate.preset", "away", {"preset": api.ClimatePreset.AWAY}),
        (CLIMATE, "climate.preset", "Party", {"custom_preset": "Party"}),
        (RGB, "light.brightness", 0, {"state": False}),
        (api.LockInfo(), "lock", False, {"command": api.LockCommand.UNLOCK}),
        (api.NumberInfo(min_value=math.nan, max_value=math.nan), "number", -5, {"state": -5}),
    ],
)
def test_commands(info, name, value, command):
    assert parts(info)[name].part.write(value) == command


@pytest.mark.parametrize(
    ("info", "name", "value"),
    [
        (api.CoverInfo(), "cover", 50),
        (CLIMATE, "climate.setpoint", 31),
        (CLIMATE, "climate.mode", "cool"),
        (RELAY, "relay", "maybe"),
        (RGB, "light.colour", {"red": 1}),
    ],
)
def test_a_command_that_the_board_would_ignore_is_refused(info, name, value):
    with pytest.raises(Failed):
        parts(info)[name].part.write(value)


def test_a_colour_and_a_white_exclude_each_other_on_a_lamp_that_mixes_them():
    mode = ColorMode.RGB_COLD_WARM_WHITE
    lamp, on = light(mode), {"state": True, "color_mode": mode}
    red = {"rgb": (1.0, 0.0, 0.0), "color_brightness": 0.4, "cold_white": 0.0, "warm_white": 0.0}
    assert lamp["light.colour"].part.write("#660000") == on | red
    warm = {"color_temperature": 400, "color_brightness": 0.0, "cold_white": 0.0, "warm_white": 1.0}
    assert lamp["light.colour_temp"].part.write(2000) == on | warm


def test_an_interlocked_lamp_changes_its_mode_and_a_plain_one_has_no_parts():
    lamp = light(ColorMode.RGB, ColorMode.COLOR_TEMPERATURE)
    assert lamp["light.colour"].part.write("#0000ff")["color_mode"] == ColorMode.RGB
    assert lamp["light.colour_temp"].part.write(4000)["color_mode"] == ColorMode.COLOR_TEMPERATURE
    assert list(light(ColorMode.ON_OFF)) == ["light"]


def test_an_adopted_board_has_its_points_while_it_is_away():
    signal = api.SensorInfo(name="Wi-Fi", entity_category=2)
    bell = api.EventInfo(name="Bell", event_types=["single"])
    found = points({"porch": PORCH}, RELAY, RGB, FAHRENHEIT, signal, bell, api.ButtonInfo(name="Ring"))
    assert (found["home.porch.sensor"].kind, found["home.porch.sensor"].set) == ("temperature", None)
    assert found["home.porch.relay"].set == P("home.porch.relay.set")
    lamp = PartOf(P("home.porch.light"), "light", "Porch", "", "esp32dev", "porch", P("home.porch"))
    assert found["home.porch.light.colour"].device == lamp == PartOf.from_value(lamp.value())
    assert found["home.porch.wi_fi"].category == "diagnostic"
    assert (found["home.porch.bell"].event, found["home.porch.bell"].options) == (True, ("single",))
    assert found["home.porch.ring"].accepts == "action"


def test_an_entry_for_a_point_takes_its_place():
    entries = {"porch": PORCH, "porch.pump": {"entity": "Relay", "dest": "home.pump"}}
    entries["porch.unwanted"] = {"entity": "sensor", "dest": "home.porch.sensor", "enabled": False}
    found = points(entries, RELAY, FAHRENHEIT)
    assert {path: (source.kind, source.set) for path, source in found.items()} == {"home.pump": ("switch", None)}


@pytest.mark.parametrize(("given", "most_s"), [({}, 181_440), ({"stale_after": 900}, 900)])
def test_only_a_sleeper_goes_stale(given, most_s):
    assert points({"porch": PORCH | given}, RELAY, has_deep_sleep=True)["home.porch.relay"].stale_after_s == most_s
    assert points({"porch": PORCH}, RELAY)["home.porch.relay"].stale_after_s is None


@pytest.mark.parametrize(
    ("goodbyes", "known_s", "period_s"),
    [
        ([0, 600], None, None),
        ([0, 600, 1230], None, 630),
        ([0, 600, 1230], 600, 600),
        ([0, 60, 120], 600, 60),
        ([0, 10, 5000], None, None),
        ([0, 600, 1800], 600, 600),
        ([0, 600, 9000], 600, None),
    ],
)
def test_the_period_of_a_sleeper(goodbyes, known_s, period_s):
    assert period_of(goodbyes, known_s) == period_s


@pytest.mark.parametrize(
    ("entries", "key"),
    [
        ({"a": {"dest": "home.a"}}, "dest"),
        ({"a": {"entity": "relay", "dest": "home.a"}}, "dest"),
        ({"a": {"host": "a.lan", "entity": "relay"}}, "entity"),
        ({"a": {"host": "a.lan:6053"}}, "host"),
        ({"a": {"host": "a.lan", "key": "secret"}}, "key"),
    ],
)
def test_mistakes(entries, key):
    assert [problem.key for problem in plan(entries).plan.problems] == [key]


def test_the_description_of_a_removed_board_goes_and_is_not_exported():
    (search,) = plan({"porch": PORCH | {"enabled": False}}, RELAY).plan.bindings.values()
    assert isinstance(search, Search)
    assert search.unused == (MEMORY,)
    assert Esphome().decisions(ROOT, {ROOT: {}, MEMORY: {"announced": {}}}) == {ROOT: {}}


def test_new_and_removed_boards_are_offered_at_free_places():
    found = [{"id": id, "name": "Porch", "attributes": {}} for id in ("porch", "gate", "shed")]
    entries = {ROOT / "gate": PORCH, ROOT / "old": {"adopt_device": "shed", "dest": "home.shed", "enabled": False}}
    assert [offer["adopt"] for offer in offers_for(found, DISCOVERED, ROOT, entries).values()] == [
        {"path": f"{ROOT}.gate_2", "value": {"adopt_device": "gate", "dest": "home.porch_2"}},
        {"path": f"{ROOT}.old", "value": {"adopt_device": "shed", "dest": "home.porch_3"}},
    ]


def test_stored_entries_keep_their_meaning():
    lines = (FilePath(__file__).parents[2] / "fixtures/house-entries/esphome-boards.jsonl").read_text().splitlines()
    stored = {P(row["path"]): row["versions"][0]["value"] for row in map(json.loads, lines)}
    found = planned(Esphome(), Config(ROOT, {path: stored[path] for path in stored if path.is_below(ROOT)}))
    sources = found.points[ROOT / "porch"]
    assert (sources[P("home.porch.sensor")].kind, sources[P("home.porch.sensor")].stale_after_s) == (
        "temperature",
        1260,
    )
    assert sources[P("home.porch.ring")].accepts == "action"
    assert sources[P("home.porch.light")].device.id == stored[P("@.sources.home.porch.light")]["device"]["id"]
    assert stored[DISCOVERED / ("house", "gate")]["adopt"]["value"] == {"adopt_device": "gate", "dest": "home.gate"}


@pytest.mark.parametrize("step", [1, -1])
def test_the_domain_chooses_among_entities_of_one_name(step: int):
    infos = [api.SensorInfo(name="Relay", device_class="power", unit_of_measurement="W"), RELAY][::step]
    entries = {
        f"porch.{domain}": {"entity": "relay", "domain": domain, "dest": domain} for domain in ("sensor", "switch")
    }
    found = points({"porch": PORCH, **entries}, *infos)
    assert (found["sensor"].kind, found["switch"].kind) == ("power", "switch")


def test_a_point_that_was_split_at_a_decomposed_accent_keeps_its_name():
    door = api.SwitchInfo(name="Tu\u0308r")
    assert list(parts(door)) == ["tür"]
    announced, found = described(door, before={"names": {f"switch//{door.name}": "tu_r"}})
    assert list(found) == ["tu_r"]
    entries = {ROOT / "porch": PORCH, ROOT / P("porch.door"): {"entity": door.name, "dest": "home.door"}}
    assert planned(Esphome(), Config(ROOT, entries | {MEMORY: {"announced": announced}})).plan.problems == ()
