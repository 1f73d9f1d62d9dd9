"""The modes that phones see, and the meaning of what the app, scenes and Siri write to a thermostat."""

import pytest
from hypothesis import given
from hypothesis import strategies as st
from xknx.dpt.payload import DPTArray

from kvagents.framework.running.survey import survey
from kvagents.homekit.thermostat import AUTO, COOL, HEAT, HIGH, LOW, MODE, OFF, TARGET
from kvagents.homekit.tile import Rejected
from kvagents.knx.datapoints import Datapoint
from kvnode.core.path import Path
from kvnode.model.outcomes import Outcome, Result
from tests.agents.homekit.test_accessories import device, out, show, tile_of, write

ALL = ("off", "heat", "cool", "auto", "heat_cool", "dry", "fan_only", "emergency_heating", "sleep")
KNX = ("auto", "comfort", "standby", "economy", "building_protection")
RANGE = ("setpoint_low", "setpoint_high")
SINGLE = ("setpoint",)
STATE = {"setpoint": 21, "setpoint_low": 20, "setpoint_high": 25, "temperature": 21}


def thermostat(mode, setpoints=RANGE, options=ALL):
    parts = dict.fromkeys(setpoints, out("setpoint")) | {"temperature": {"kind": "temperature"}}
    panel = tile_of(device("climate", mode=out("climate", options=options), **parts))
    show(panel, mode=mode, **STATE)
    return panel


@pytest.mark.parametrize(
    ("options", "numbers"),
    [
        (ALL, (OFF, HEAT, COOL, AUTO, AUTO, COOL, COOL, HEAT, AUTO)),
        (KNX, (AUTO, HEAT, HEAT, HEAT, OFF)),
        (("off", "eco", "gas"), (OFF, HEAT, HEAT)),
        (("off", "heat", "fan_only"), (OFF, HEAT, COOL)),
    ],
)
def test_each_mode_is_shown_as_its_nearest_and_writing_that_changes_nothing(options, numbers):
    for mode, number in zip(options, numbers, strict=True):
        panel = thermostat(mode, SINGLE, options)
        assert show(panel, mode=mode, **STATE)[MODE] == number
        assert write(panel, **{MODE: number}) == {}


def test_the_operating_mode_that_the_knx_agent_declares_is_shown_and_set():
    climate = {"setpoint": "1/0/1", "mode": "1/0/2"}
    entry = {"host": "knx.example", "climate": climate, "dest": "home.x", "src": True}
    sources = survey({Path.parse("agent.knx.house.bath"): entry}).points
    fields = ("kind", "set", "options", "device", "device_class")
    panel = tile_of({str(path): {name: getattr(source, name) for name in fields} for path, source in sources.items()})
    modes = [Datapoint("20.102").decode(DPTArray(number)) for number in range(5)]
    assert [show(panel, mode=mode, **STATE)[MODE] for mode in modes] == [AUTO, HEAT, HEAT, HEAT, OFF]
    assert write(panel, **{MODE: HEAT}) == {"mode": "comfort"}


def test_a_thermostat_that_lists_no_modes_is_shown_as_off_when_it_is():
    assert show(thermostat("heat", SINGLE, ()), mode="off", **STATE)[MODE] == OFF


@pytest.mark.parametrize(
    ("mode", "setpoints", "options", "degrees", "commands"),
    [
        ("heat", RANGE, ALL, 22, {"setpoint_low": 22}),
        ("cool", RANGE, ALL, 22, {"setpoint_high": 22}),
        ("off", RANGE, ALL, 22, {"mode": "heat", "setpoint_low": 22}),
        ("off", RANGE, ALL, 20.5, {"mode": "cool", "setpoint_high": 20.5}),
        ("heat", RANGE + SINGLE, ALL, 22, {"setpoint": 22}),
        ("cool", SINGLE, ("off", "heat", "cool"), 22, {"setpoint": 22}),
        ("heat", SINGLE, (), 22, {"setpoint": 22}),
        ("comfort", SINGLE, KNX, 22, {"setpoint": 22}),
        ("heat", SINGLE, ("off", "heat", "auto"), 22, {"mode": "auto", "setpoint": 22}),
    ],
)
def test_siri_sets_the_temperature(mode, setpoints, options, degrees, commands):
    assert write(thermostat(mode, setpoints, options), **{MODE: AUTO, TARGET: degrees}) == commands


@pytest.mark.parametrize(
    ("written", "commands"),
    [
        ({TARGET: 26}, {"setpoint_high": 28.5, "setpoint_low": 26}),
        ({LOW: 34}, {"setpoint_high": 35, "setpoint_low": 34}),
        ({HIGH: 20}, {"setpoint_low": 17.5, "setpoint_high": 20}),
        ({MODE: AUTO, TARGET: 9, LOW: 26, HIGH: 28}, {"mode": "heat_cool", "setpoint_high": 28, "setpoint_low": 26}),
        ({MODE: OFF, TARGET: 30}, {"mode": "off"}),
    ],
)
def test_the_other_end_of_a_range_makes_room_first(written, commands):
    assert list(write(thermostat("heat"), **written).items()) == list(commands.items())


@pytest.mark.parametrize(
    "written", [{TARGET: 22}, {MODE: AUTO, TARGET: 22}, {LOW: 35}, {MODE: HEAT, LOW: 24, HIGH: 22}]
)
def test_a_request_that_cannot_be_met_is_refused_and_not_shown(written):
    panel = thermostat("auto")
    with pytest.raises(Rejected):
        write(panel, **written)
    assert [panel.chars[name].value for name in (MODE, TARGET, LOW, HIGH)] == [AUTO, 20, 20, 25]


def test_a_mode_can_be_taken_back_before_the_device_answers_and_repeated_after_a_failure():
    panel = thermostat("heat")
    assert write(panel, **{MODE: OFF}) == {"mode": "off"}
    panel.settle({Path.parse("home.x.mode"): Result(Outcome.FAILED)})
    assert write(panel, **{MODE: OFF}) == {"mode": "off"}
    assert write(panel, **{MODE: HEAT}) == {"mode": "heat"}


DEGREES = st.integers(5, 35)
REQUESTS = st.fixed_dictionaries({}, optional={MODE: st.integers(0, 3), TARGET: DEGREES, LOW: DEGREES, HIGH: DEGREES})


@pytest.mark.slow
@given(st.sampled_from(ALL), st.lists(REQUESTS, max_size=4))
def test_heating_stays_below_cooling_and_no_temperature_is_dropped(mode, requests):
    panel = thermostat(mode)
    state = dict(STATE)
    for written in requests:
        try:
            commands = write(panel, **written)
        except Rejected:
            continue
        for part, value in commands.items():
            state[part] = value
            assert state["setpoint_low"] < state["setpoint_high"]
        if written.keys() - {MODE} == {TARGET} and written.get(MODE) != OFF:
            assert written[TARGET] in commands.values()
