"""Descriptions of devices, held against what real ones have sent: traces and logs that their users published."""

from __future__ import annotations

from dataclasses import dataclass
from pathlib import Path as FilePath
from typing import Any

import pytest

from kvagents.framework.planning.config import Config
from kvagents.framework.planning.schema_check import Checker
from kvagents.modbus.config import ModbusPoint
from kvagents.modbus.descriptions import DescriptionError, describe, known, named, read_yaml
from kvagents.modbus.plan import read_plan
from kvagents.modbus.registers import Table
from kvnode.core.path import Path
from tests.agents.modbus.test_with_ems import BATTERIES, METERS, WALLBOXES

HERE = Path.parse("agent.modbus.house")
CHECKER = Checker("agent-modbus")


@dataclass(frozen=True)
class Vector:
    """What a device sent: words by the first register of each answer, and what that means."""

    device: str
    source: str
    sent: dict[int, str]
    means: dict[str, Any]
    table: Table = Table.HOLDING


VECTORS = [
    Vector(
        "eastron-sdm630",
        "a bus scan by mbmd, which shows 231.68 V; a frame that Tasmota logs as -172.5943 W",
        {0: "4367 af55", 8: "4088 fa31", 12: "c32c 9822"},
        {"voltage.l1": 231.7, "current.l2": 4.281, "power.l1": -172.6},
        Table.INPUT,
    ),
    Vector(
        "carlo-gavazzi-em340",
        "an answer of an ET112, a sister with the same format, to a program that polls its voltage",
        {0: "091b 0000"},
        {"voltage.l1": 233.1},
        Table.INPUT,
    ),
    Vector(
        "solaredge",
        "the diagnostics that solaredge-modbus-multi wrote of a three-phase inverter",
        {
            40071: "0234 00bc 00bd 00ba fffe 0fb5 0fd9 0fc1 08e8 0930 0938 ffff 32a0 ffff 1386 fffe",
            40093: "0053 c6ee 0000 44c6 fffc 1d31 ffff 3365 ffff 8000 0a05 8000 8000 fffe 0004 0000",
        },
        {
            "current": 5.64,
            "voltage.l1": 228.0,
            "power": 1296.0,
            "frequency": 49.98,
            "energy": 5490.414,
            "dc.voltage": 747.3,
            "dc.power": 1315.7,
            "temperature": 25.65,
            "state": "producing",
        },
    ),
    Vector(
        "solaredge",
        "a trace that evcc wrote of the meter at a hybrid inverter",
        {
            40190: "0067 0030 0008 002e ffff 5bfd 5bfd 5c4f 5a69 0000 0000 0000 0000 fffe 1385 fffe "
            "ffc6 043f ff85 fc02 0000 01e8 0456 0094 040d 0000 fe1b ff1e ffaf ff4f 0000 080f "
            "dae5 1946 2403 fffe 0144 8402 015e 6054 0000 0000 0000 0000 0114 0820 0028 f5e8 "
            "0053 b622 00b1 3867 0000"
        },
        {
            "meter.voltage.l1": 235.49,
            "meter.frequency": 49.97,
            "meter.power": 58.0,
            "meter.power.l1": -1087.0,
            "meter.energy.export": 21267.458,
            "meter.energy.import": 18090.016,
        },
    ),
    Vector(
        "victron-multiplus",
        "the factors in the source of the GX device's server, dbus_modbustcp: raw is the value times these",
        {3: "08fd", 12: "ff9c", 26: "1482", 30: "01df", 31: "0009", 33: "0003", 37: "fe4e"},
        {
            "input.voltage.l1": 230.1,
            "input.power.l1": -1000,
            "battery.voltage": 52.5,
            "battery.charge": 47.9,
            "state": "inverting",
            "mode": "on",
            "setpoint.l1": -434,
        },
    ),
    Vector(
        "heidelberg-energy-control",
        "a trace of evcc, which shows 239, 241 and 240 V, 51.5 kWh and no vehicle",
        {5: "0002 0000 0000 0000 0000 00ef 00f1 00f0 0000 0000", 17: "0000 c94a"},
        {"state": "no vehicle, locked", "voltage.l1": 239, "voltage.l2": 241, "voltage.l3": 240, "energy": 51.53},
        Table.INPUT,
    ),
    Vector(
        "seplos-v3",
        "the frames that test the integration BMS_BLE-HA, with the values it expects",
        {
            0x1000: "1472 fd30 3464 6d60 00d5 01df 03e7 0009 0cc7 0b9f 0cc8 0cc6 0ba5 0b99 0000 00b4 00b4",
            0x1100: "0cc8 0cc8 0cc8 0cc7 0cc7 0cc7 0cc7 0cc6 0cc6 0cc7 0cc7 0cc7 0cc7 0cc8 0cc8 0cc8",
            0x1110: "0ba5 0b99 0b9a 0ba4",
        },
        {
            "voltage": 52.34,
            "current": -7.2,
            "capacity.left": 134.12,
            "charge": 47.9,
            "cycles": 9,
            "cell.1": 3.272,
            "cell.8": 3.27,
            "cell.16": 3.272,
            "temperature.2": 23.8,
        },
        Table.INPUT,
    ),
    Vector(
        "lambda",
        "a table of raw and decoded values by a user of lambda_heat_pumps",
        {2: "f448 010e", 102: "1234", 1004: "0a2d 09c8 0000 0963 8000"},
        {
            "outside.temperature": None,
            "outside.temperature.hour": 27.0,
            "surplus": 4660,
            "flow.temperature": 26.05,
            "return.temperature": 25.04,
            "source.temperature": 24.03,
        },
    ),
    Vector(
        "idm-navigator",
        "a trace of evcc, which tells a heat pump of 4.14 and then 11.04 kW of surplus",
        {74: "a3d7 4130"},
        {"surplus": 11040},
    ),
    Vector(
        "keba-p30",
        "a trace of evcc while the box charges with 8 A on three phases",
        {1000: "0000 0003", 1004: "0000 0007", 1008: "0000 1f65 0000 1f8b", 1020: "0053 2e3d", 1036: "023c ec23"},
        {
            "state": "charging",
            "cable": "locked at the vehicle",
            "current.l1": 8.037,
            "current.l2": 8.075,
            "power": 5451,
            "energy": 3754.7,
        },
    ),
    Vector(
        "sungrow-sh",
        "traces of evcc, which shows a battery with 98.8 % after 1177 kWh",
        {5007: "01d2", 13022: "03dc", 13026: "2dfa 0000", 13036: "1449 0000"},
        {
            "temperature": 46.6,
            "battery.charge": 98.8,
            "battery.energy.discharged": 1177.0,
            "grid.energy.import": 519.3,
        },
        Table.INPUT,
    ),
    Vector(
        "sunspec-hybrid",
        "no trace: the offsets of SunSpec model 124, with the scale factor that users of a GEN24 report",
        {40351: "1838", 40365: "fffe"},
        {"battery.soc": 62.0},
    ),
    Vector(
        "stiebel-eltron-wpm",
        "no trace: the addresses and factors of pystiebeleltron",
        {506: "ffe7", 519: "00a0", 521: "8000"},
        {"outside.temperature": -2.5, "pressure": 1.6, "water.temperature": None},
        Table.INPUT,
    ),
    Vector(
        "wago-750",
        "the drivers of MX, which read an output 0x200 behind the address where they set it",
        {0x200 + 4: "0001 0000"},
        {"output.5": True, "output.6": False},
        Table.COIL,
    ),
]


def points_of(device: Any, **more: Any) -> dict[str, ModbusPoint]:
    entry = {"host": "device.lan", "device": device, "dest": "home", **more}
    plan = read_plan(Config(HERE, {HERE: entry}), CHECKER)
    assert not plan.problems, str(plan.problems[0])
    return {
        str(Path(path[len(HERE) :])): point for path, point in plan.bindings.items() if isinstance(point, ModbusPoint)
    }


@pytest.mark.parametrize("vector", VECTORS, ids=lambda vector: vector.device)
def test_it_reads_what_a_device_has_sent(vector: Vector):
    memory = {
        first + index: int(word, 16) for first, words in vector.sent.items() for index, word in enumerate(words.split())
    }
    points = points_of(vector.device)
    for name, wanted in vector.means.items():
        point = points[name]
        assert point.register.table is vector.table
        needed = [register for register in (point.register, point.factor) if register is not None]
        raw = point.cell.value({r: [memory[place] for place in range(r.address, r.end)] for r in needed})
        assert point.input is not None
        assert (None if raw is None else point.input.converter.to_tree(raw)) == wanted, name


def test_each_has_a_vector_or_is_driven_by_the_energy_manager():
    chained = {"sunspec-inverter"}  # test_habits lays out its models
    assert {vector.device for vector in VECTORS} | {*WALLBOXES, *METERS, *BATTERIES} | chained == set(known())


@pytest.mark.parametrize("name", known())
def test_each_is_complete(name: str):
    device = named(name)
    assert device.manual
    assert device.revision
    points = points_of(name, src="set")
    assert len(points) == len(device.points)
    assert {Path.parse(path) for path, point in points.items() if point.output is not None} == device.writable
    assert {Path.parse(path) for path, point in points.items() if point.input is None} == device.unreadable


@pytest.mark.parametrize("name", known())
def test_every_entry_of_a_table_converts(name: str):
    for point in points_of(name).values():
        assert point.input is not None
        for raw, meaning in point.input.converter.pairs:
            assert point.input.converter.to_tree(int(raw)) == meaning


OWN = """
title: My heat pump
manual: its manual
revision: "1"
defaults: {scale: 0.1, interval: 60}
points:
  flow: {register: 1, interval: 5}
  flow.set: {register: 2, write: true, min: 20, max: 60}
repeat:
  - {count: 2, step: 10, points: {"circuit.{n}": {register: 100}}}
"""


def test_a_description_of_ones_own():
    device = read_yaml(OWN, "own")
    points = points_of(device, src="set")
    assert {name: point.register.address for name, point in points.items()} == {
        "flow": 1,
        "flow.set": 2,
        "circuit.1": 100,
        "circuit.2": 110,
    }
    assert [points[name].interval_s for name in ("flow", "flow.set")] == [5, 60]
    assert points["flow.set"].range == (20, 60)
    assert points_of(device, interval=7)["flow.set"].interval_s == 7, "an entry goes before defaults"
    assert set(points_of(device, points="circuit.#")) == {"circuit.1", "circuit.2"}


def test_what_cannot_be_read_is_only_set():
    device = {**read_yaml(OWN, "own"), "points": {"limit": {"register": 1, "write": "only"}}}
    assert points_of(device, src="set")["limit"].input is None
    assert "limit" not in points_of(device), "there is nothing to do with it"


@pytest.mark.parametrize(
    ("change", "message"),
    [
        ({"title": None}, "own: title: expected a text of at most 100 characters, not null"),
        ({"colour": "red"}, "own: colour: unknown key; known are"),
        ({"points": {"a": {"register": -1}}}, "own: a: register: expected an integer from 0 to 65535, not -1"),
        ({"points": {"a": {"register": 1, "dest": "x"}}}, "own: a: dest: unknown key; known are"),
        ({"points": {"a": {}}}, "own: a: register is missing"),
        ({"points": {"a..b": {"register": 1}}}, "own: a..b: "),
        ({"points": {"a": {"register": 1, "write": 5}}}, "own: a: write: expected true, false or only"),
        ({"points": {"a": 5}}, "own: a: expected a map of attributes"),
        ({"include": ["own"]}, "own: include: own includes itself"),
        ({"include": ["nobody"]}, "there is no description 'nobody'"),
    ],
)
def test_a_mistake_is_named(change: dict[str, Any], message: str):
    with pytest.raises(DescriptionError) as caught:
        describe({**read_yaml(OWN, "own"), **change}, "own")
    assert str(caught.value).startswith(message)


def test_the_example_of_the_how_to():
    page = (FilePath(__file__).parents[3] / "docs/how-to/describe-a-modbus-device.md").read_text(encoding="utf-8")
    device = read_yaml(page.partition("```yaml\n")[2].partition("```")[0], "page")
    points = points_of(device, src="set")
    assert points["circuit.2.temperature"].register.address == 110
    assert points["flow.target"].range == (20, 55)


def test_a_file_that_is_no_yaml():
    with pytest.raises(DescriptionError, match=r"own, line 2: "):
        read_yaml("title: x\n  points: [", "own")
