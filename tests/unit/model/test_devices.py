"""The one answer to which points are a device, what it is called, and what its parts are for."""

from __future__ import annotations

from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kvnode.core.path import Path
from kvnode.data.subtrees import ABOUT, SOURCES
from kvnode.model.device_model import Devices, find_devices
from kvnode.model.points import Points
from kvnode.model.sources import PartOf, Source

P = Path.parse
CONTROLS = {"switch", "light", "brightness", "cover", "move", "lock", "setpoint", "climate", "button", "fan"}


def house(values: dict[str, Any], about: dict[str, Any] | None = None, **device: Any) -> Points:
    """Declare values, each by its kind or by the fields of its source. With `path`, they are parts of that hardware."""
    points = Points()
    whole = PartOf(**{**device, "path": P(device["path"])}) if device else None
    for text, said in values.items():
        fields = said if isinstance(said, dict) else {"kind": said}
        command = P(f"{text}.set") if fields.get("kind") in CONTROLS and not fields.get("event") else None
        source = Source("a/b", P("agent.a.b"), **{"set": command, "device": whole, **fields})
        points.take(SOURCES / P(text), source.value())
    for text, value in (about or {}).items():
        points.take(ABOUT / P(text), value)
    return points


def summary(devices: Devices) -> list[str]:
    return [f"{one.type.name} {one.name}: {one.main and one.main.path}" for one in devices.values()]


def test_the_unnamed_switch_is_the_main_part_and_not_the_first_in_the_alphabet():
    values = {"home.tap.auto_close": "switch", "home.tap.switch": "switch", "home.tap.flow": "flow"}
    assert summary(find_devices(house(values, path="home.tap", name="Tap", model="Smart water valve"))) == [
        "valve Tap: home.tap.switch"
    ]


def test_a_setting_is_never_the_main_part():
    values = {"home.box.switch": {"kind": "switch", "category": "setting"}, "home.box.rssi": "signal"}
    (device,) = find_devices(house(values, path="home.box")).values()
    assert not device.is_everyday
    assert [part.role for part in device.parts] == ["setting", "diagnostic"]
    (asked_for,) = find_devices(house(values, {"home.box.switch": {"role": "control"}}, path="home.box")).values()
    assert asked_for.main is not None


def test_a_gateway_has_nothing_for_everyday_use():
    values = {"home.zigbee.permit_join": "switch", "home.zigbee.restart": "button", "home.zigbee.version": "text"}
    (device,) = find_devices(house(values, path="home.zigbee", model="Bridge")).values()
    assert (device.type.name, device.main) == ("gateway", None)
    assert {part.role for part in device.parts} == {"setting", "diagnostic"}


def test_each_relay_of_several_is_a_device_with_its_own_meter():
    values = {"home.sw.l1": "switch", "home.sw.l2": "switch", "home.sw.power_l2": "power", "home.sw.rssi": "signal"}
    points = house(values, {"home.sw": {"area": "Hall"}, "home.sw.l1": {"name": "Mirror"}}, path="home.sw", name="Duo")
    devices = find_devices(points)
    assert summary(devices) == ["other Duo: None", "switch Mirror: home.sw.l1", "switch Duo L2: home.sw.l2"]
    assert devices[P("home.sw.l2")].part("power").path == P("home.sw.power_l2")
    assert len(devices.in_room("hall")) == 3
    assert points.commanded(P("home.sw")) == P("home.sw")
    assert points.misdirected(P("home.sw")) == "home.sw is a device: set one of home.sw.l1, home.sw.l2"


def test_a_named_switch_does_not_stand_for_an_appliance_with_sensors():
    points = house({"home.heater.boost": "switch", "home.heater.supply": "temperature"}, path="home.heater")
    assert summary(find_devices(points)) == [
        "sensor Heater: home.heater.supply",
        "switch Heater boost: home.heater.boost",
    ]
    assert points.commanded(P("home.heater")) == P("home.heater")


def test_a_lamp_and_the_diagnostics_of_its_hardware_are_one_device():
    lamp = PartOf(P("home.lamp.light"), "light", "Lamp", whole=P("home.lamp"))
    values = {
        "home.lamp.light": {"kind": "light", "device": lamp},
        "home.lamp.light.brightness": {"kind": "brightness", "device": lamp},
        "home.lamp.linkquality": {"category": "diagnostic"},
    }
    points = house(values, path="home.lamp", name="Lamp")
    assert summary(find_devices(points)) == ["light Lamp: home.lamp.light"]
    assert points.commanded(P("home.lamp")) == P("home.lamp.light")
    assert points.commanded(P("home.lamp.brightness")) == P("home.lamp.light.brightness")
    assert points.misdirected(P("home.lamp.colour")) == "home.lamp has no colour"


def test_a_thermostat_takes_a_number_as_its_setpoint_and_a_word_as_its_mode():
    values = {"home.bath.mode": "climate", "home.bath.setpoint": "setpoint", "home.bath.action": "text"}
    points = house(values, path="home.bath", type="climate")
    assert points.main_of(P("home.bath")) == points.commanded(P("home.bath"), 21) == P("home.bath.setpoint")
    assert points.commanded(P("home.bath"), "off") == P("home.bath.mode")
    assert find_devices(points)[P("home.bath")].part("action") is not None


def test_hand_written_values_are_devices_in_the_room_above_them():
    values = {"home.hall.lamp": "light", "home.hall.lamp.level": "brightness", "home.hall.temp": "temperature"}
    values |= {"home.hall.blind.position": "cover", "home.hall.blind.move": "move", "home.people.ann": "presence"}
    devices = find_devices(house(values, {"home.hall": {"area": "Hall"}, "home.holiday": {"kind": "switch"}}))
    assert sorted(summary(devices)) == [
        "cover Blind: home.hall.blind.position",
        "light Lamp: home.hall.lamp",
        "person Ann: home.people.ann",
        "sensor Temperature: home.hall.temp",
        "switch Holiday: home.holiday",
    ]
    assert len(devices.in_room("Hall")) == 3
    assert devices.label(P("home.hall.lamp.level")) == "Lamp, Level"


def test_a_person_can_make_one_device_of_several_values():
    values = {"home.yard.west.relay": "switch", "home.yard.west.reed": "open"}
    device = find_devices(house(values, {"home.yard.west": {"type": "door"}}))[P("home.yard.west")]
    assert ([part.name for part in device.parts], device.is_entrance) == (["trigger", "contact"], True)
    assert not device.guesses


@pytest.mark.parametrize(
    ("path", "source", "about", "is_entrance", "guesses"),
    [
        ("home.front", "lock", {}, True, ()),
        ("home.front", "lock", {"type": "switch", "kind": "lock"}, True, ()),
        ("home.front", "lock", {"entrance": False}, False, ()),
        ("home.a", {"kind": "cover", "device_class": "garage"}, {}, True, ()),
        ("home.garage.blind", {"kind": "cover", "device_class": "shutter"}, {}, False, ()),
        ("home.yard.gate", "switch", {}, True, ("a door",)),
        ("home.yard.relay", "button", {"name": "Türöffner"}, True, ("a door",)),
        ("home.garage.motor", "cover", {}, True, ("an entrance",)),
        ("home.yard.relay", "switch", {"entrance": True}, True, ()),
        ("home.yard.door_light", "switch", {}, False, ()),
        ("home.yard.door", "open", {}, False, ()),
    ],
)
def test_ways_into_the_house(path, source, about, is_entrance, guesses):
    (device,) = find_devices(house({path: source}, {path: about})).values()
    assert (device.is_entrance, device.guesses) == (is_entrance, guesses)


def test_the_members_of_a_group_are_devices():
    values = {"home.a.switch": "light", "home.b": "light", "home.all": "light"}
    devices = find_devices(house(values, {"home.all": {"members": ["home.a.switch", "home.b", "home.all"]}}))
    assert devices[P("home.all")].row()["members"] == ["home.a", "home.b"]


def test_a_plain_value_with_a_brightness_below_it_stays_the_switch():
    points = house({"home.lamp.brightness": "brightness"}, {"home.lamp": {"kind": "light"}})
    assert points.commanded(P("home.lamp"), True) == points.main_of(P("home.lamp")) == P("home.lamp")


def test_a_device_that_is_gone_no_longer_answers():
    points = house({"home.plug.switch": "switch"}, path="home.plug")
    assert points.main_of(P("home.plug")) == P("home.plug.switch")
    points.take(P("@.sources.home.plug.switch"), None)
    assert points.main_of(P("home.plug")) == P("home.plug")


PATHS = st.lists(st.sampled_from(["a", "switch", "l1", "position", "brightness"]), min_size=1, max_size=3).map(".".join)
DECLARED = st.builds(PartOf, PATHS.map(P), st.sampled_from([None, "light", "cover", "meter", "lock", "new"]))
SOURCE = st.fixed_dictionaries(
    {
        "kind": st.sampled_from([None, "light", "switch", "cover", "brightness", "climate", "lock", "open"]),
        "category": st.sampled_from([None, "setting"]),
        "device": st.none() | DECLARED,
    }
)
SAID = st.sampled_from([{"kind": "light"}, {"type": "door"}, {"area": "Hall"}, {"type": "gateway"}])


@given(st.dictionaries(PATHS, SOURCE, max_size=8), st.dictionaries(PATHS, SAID, max_size=3))
def test_each_source_is_a_part_of_one_device(values, about):
    points = house(values, about)
    devices = find_devices(points)
    parts = [part.path for device in devices.values() for part in device.parts if part.point.source]
    assert sorted(parts) == sorted(points.sources)
    assert all(device.main.role.is_everyday for device in devices.values() if device.main)
