"""Thermostats that heat and cool, and groups that no bus has."""

import pytest

from kvnode.core.path import Path
from tests.agents.homekit.test_accessories import device, out, show, things, tile_of

THERMOSTAT = device(
    "climate",
    mode=out("climate", options=("off", "heat", "cool", "auto")),
    setpoint_low=out("setpoint"),
    setpoint_high=out("setpoint"),
    temperature={"kind": "temperature"},
)


@pytest.mark.parametrize(
    ("mode", "target", "written", "commands"),
    [
        ("heat", 20, {"TargetTemperature": 22}, {"setpoint_low": 22}),
        ("cool", 25, {"TargetTemperature": 22}, {"setpoint_high": 22}),
        ("heat", 20, {"TargetTemperature": 22, "TargetHeatingCoolingState": 2}, {"setpoint_high": 22, "mode": "cool"}),
        ("auto", 20, {"TargetTemperature": 22, "CoolingThresholdTemperature": 26}, {"setpoint_high": 26}),
    ],
)
def test_the_mode_decides_what_the_target_temperature_is(mode, target, written, commands):
    panel = tile_of(THERMOSTAT)
    shown = show(panel, mode=mode, setpoint_low=20, setpoint_high=25, temperature=23)
    assert (shown["HeatingThresholdTemperature"], shown["CoolingThresholdTemperature"]) == (20, 25)
    assert (shown["TargetTemperature"], shown["CurrentHeatingCoolingState"]) == (target, 0)
    for name, value in written.items():
        panel.accept(name, value, None)
    assert {path[-1]: value for path, value in panel.commands(written, 0).items()} == commands


@pytest.mark.parametrize(
    ("member", "config", "services"),
    [
        (out("light"), {}, ["Lightbulb"]),
        (out("light"), {"exclude": "home.member"}, []),
        (out("switch", category="setting"), {}, []),
        (out("lock"), {}, []),
        (out("lock"), {"doors": "home.all"}, ["LockMechanism"]),
    ],
)
def test_a_group_reaches_nothing_that_the_bridge_leaves_out(member, config, services):
    shown = things({"home.member": member}, {"home.all": {"members": [Path.parse("home.member")]}}, **config)
    assert [thing.functions[0].service.name for thing in shown if thing.path[-1] == "all"] == services


def test_a_group_of_a_dimmer_and_a_plug_is_one_accessory():
    sources = device("light", switch=out("light"), brightness=out("brightness")) | {"home.plug": out("switch")}
    shown = things(sources, {"home.all": {"members": [Path.parse("home.x"), Path.parse("home.plug")]}})
    (group,) = [thing for thing in shown if "all" in thing.path]
    assert [function.service.main.path for function in group.functions] == [Path.parse("home.all")]


@pytest.mark.parametrize(("category", "has_tilt"), [(None, True), ("setting", False)])
def test_a_group_of_blinds_has_their_slats_unless_those_are_a_setting(category, has_tilt):
    sources = device("cover", position=out("cover"), stop=out("button"), tilt=out("percent", category=category))
    shown = things(sources, {"home.all": {"members": [Path.parse("home.x")]}})
    (blind,) = [function.service for thing in shown if "all" in thing.path for function in thing.functions]
    assert any(trait.name == "TargetHorizontalTiltAngle" for trait in blind.traits) == has_tilt
