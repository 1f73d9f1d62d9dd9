"""From entries to a board's file, and from a board's bytes to messages."""

from __future__ import annotations

import json

import msgpack
import pytest
from hypothesis import given
from hypothesis import strategies as st

from kvagents.framework.planning.config import Config
from kvagents.satellite import layout, messages
from kvagents.satellite.agent import Satellite
from kvnode.core.path import Path
from tests.cli.fake import reading

TOP = Path.parse("agent.satellite.house.attic")
KIND = Satellite()
RULE = {"rule": "below", "input": "temp", "limit": 4, "hysteresis": 1, "output": "pump"}
TEMP = {"driver": "ds18b20", "pin": 4}
PUMP = {"driver": "relay", "pin": 5, "min_on": 60, "fail_safe": False}


def plan(**entries):
    below = {TOP / Path.parse(name): value for name, value in {"temp": TEMP, "pump": PUMP, **entries}.items()}
    found = KIND.plan(Config(Path(TOP[:3]), {TOP: {"port": "tcp", "dest": "home"}, **below}))
    return found.bindings[TOP], [str(problem) for problem in found.problems]


def test_the_file_format():
    board, _ = plan(frost=RULE)
    assert board.file.splitlines() == [
        b"[2,0]",
        b'["relay",{"fail_safe":false,"fail_safe_after":30000,"min_on":60000},[5]]',
        b'["ds18b20",{},[4]]',
        b'["rule",["below",1,0,4,5,true,0],[]]',
    ]
    assert layout.decode(board.file) == [channel.wiring for channel in board.channels]


def test_attributes_of_the_host_do_not_change_the_file():
    assert plan(temp={**TEMP, "dest": "x", "offset": 1, "kind": "temperature"})[0].file == plan()[0].file


def test_limits_are_converted_to_raw_readings():
    assert b'["above",1,0,-2' in plan(temp={**TEMP, "scale": -2}, frost=RULE)[0].file


def test_an_interlock_on_a_number_has_hysteresis_and_follows_the_scale():
    guard = {**RULE, "rule": "interlock", "limit": 80, "hysteresis": 4}
    assert b'["interlock",1,0,80,76,true,0,1]' in plan(guard=guard)[0].file
    rule = json.loads(plan(temp={**TEMP, "scale": -2}, guard=guard)[0].file.splitlines()[-1])[1]
    assert rule == ["interlock", 1, 0, -40, -38, True, 0, -1]


def test_channels_inherit_a_shared_sensor():
    air = {"driver": "bme280", "pin": 21, "scl": 22, "address": "0x77"}
    board, problems = plan(air=air, **{f"air.{one}": {"quantity": one} for one in ("humidity", "pressure")})
    assert (problems, board.file.count(b'"address":119')) == ([], 2)


@pytest.mark.parametrize(
    ("entry", "text"),
    [
        ({"driver": "relais", "pin": 1}, "driver: expected input,"),
        ({"driver": "relay"}, "pin: missing"),
        ({"driver": "input", "pin": 5}, "pin: pin 5 is already used"),
        ({"driver": "sht3x", "pin": 1, "scl": 4}, "pin: pin 4 is already used"),
        ({"driver": "sht3x", "pin": 1}, "scl: missing"),
        ({"driver": "sht3x", "pin": 1, "scl": 1}, "scl: must differ"),
        ({"driver": "dht22", "pin": 1, "quantity": "pressure"}, "quantity:"),
        ({"driver": "output", "pin": 1, "min_on": 1}, "min_on: the output driver takes only"),
        ({"driver": "pwm", "pin": 1, "fail_safe": 101}, "fail_safe: expected a number from 0 to 100"),
        ({"driver": "input", "pin": 1, "src": "x"}, "src:"),
        ({**TEMP, "address": 9}, "address:"),
        ({**RULE, "input": "tmp"}, "input: this board has no channel 'tmp'"),
        ({**RULE, "output": "temp"}, "output:"),
        ({"rule": "above", "input": "temp", "output": "pump"}, "limit: missing"),
        ({"rule": "interlock", "input": "temp", "output": "pump"}, "limit: this input is a number"),
    ],
)
def test_a_mistake_is_named_and_nothing_is_sent(entry, text):
    board, (problem,) = plan(x=entry)
    assert problem.startswith(f"{TOP}.x: {text}")
    assert (board.file, len(board.channels)) == (None, 2)


def test_limits_on_rules_and_channels():
    assert "at most 32 rules" in plan(**{f"r{n}": RULE for n in range(33)})[1][0]
    assert "at most 128 channels" in plan(**{f"t{n}": TEMP for n in range(127)})[1][0]


SCALARS = (
    st.none()
    | st.booleans()
    | st.integers(-9, 300)
    | st.floats()
    | st.sampled_from(["", "°C", "\x1b[2J\n"])
    | st.binary(max_size=3)
)
VALID = [
    [1, 1, "n", "rp2", "a", "c", "run", "power", 0, ["x", "y"], False],
    [2, 0, 1.5],
    [3, 1, None, 1],
    [4, "i", "t"],
]


@given(st.sampled_from(VALID), st.integers(0, 11), SCALARS | st.lists(SCALARS, max_size=3), st.binary(max_size=20))
def test_fuzzed_messages_decode_to_printable_fields_or_nothing(valid, at, field, noise):
    assert list(messages.decode(msgpack.packb([*valid, field]))) == valid[1:]
    changed = msgpack.packb([*valid[:at], field, *valid[at + 1 :]])
    for data in (changed, changed[:at] + noise):
        assert all(item.isprintable() for item in messages.decode(data) or () if isinstance(item, str))
        assert layout.decode(b"[0,0]\n" + data) == []


def test_show_follows_a_dest_in_the_entry_of_the_agent(kv, fake):
    fake.put(reading("agent.satellite.house", {"dest": "home"}), reading(str(TOP), {"port": "tcp"}))
    fake.put(reading(f"{TOP}.temp", TEMP), reading("home.attic.temp", 21.5))
    (channel,) = kv("satellite", "show", "house.attic", "--format", "json").json["channels"]
    assert (channel["dest"], channel["value"]) == ("home.attic.temp", 21.5)


@pytest.mark.parametrize(
    ("pin", "frequency", "refusal"),
    [(16, 1000, "one PWM channel"), (1, 50, "frequency"), (1, 1000, None), (2, 50, None), (32, 50, None)],
)
def test_pwm_pins_conflict_only_if_they_share_hardware(pin, frequency, refusal):
    board, _ = plan(lamp={"driver": "pwm", "pin": 0}, fan={"driver": "pwm", "pin": pin, "frequency": frequency})
    channels = layout.decode(board.file)
    assert layout.pwm_conflict(channels, "esp32") is None
    conflict = layout.pwm_conflict(channels, "rp2")
    assert conflict is None if refusal is None else refusal in conflict
