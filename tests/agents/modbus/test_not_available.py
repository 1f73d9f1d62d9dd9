"""No mark for "not available" becomes a reading, whether or not a description lists it."""

import anyio
import pytest

from kvagents.framework.errors import Failed
from kvagents.modbus.descriptions import known
from kvagents.modbus.plausible import RANGES, check_plausible
from kvnode.core.path import Path
from tests.agents.energy.conftest import anyio_backend
from tests.agents.modbus.in_memory import device, running
from tests.agents.modbus.test_devices import points_of

__all__ = ["anyio_backend", "device"]

MARKS = {
    "u16": [0xFFFF],
    "s16": [0x7FFF, -0x8000],
    "u32": [0xFFFF_FFFF],
    "s32": [0x7FFF_FFFF, -0x8000_0000],
    "u64": [2**64 - 1],
    "s64": [2**63 - 1, -(2**63)],
    "f32": [3.4028234e38, -3.4028234e38],
    "f64": [1.7e308],
}


def reading(point, raw):
    """The value for the tree, or None."""
    words = {point.register: point.register.encode(raw)} | ({point.factor: [0]} if point.factor else {})
    if (value := point.cell.value(words)) is None:
        return None
    try:
        check_plausible(point.input, value)
        return point.input.converter.to_tree(value)
    except Failed:
        return None


@pytest.mark.parametrize("name", sorted(set(known()) - {"wago-750"}))  # whose values are raw
def test_no_bundled_description_reads_the_end_of_a_range(name):
    for part, point in points_of(name).items():
        if not point.sunspec and (point.input.kind in RANGES or point.register.type.startswith("u")):
            for mark in MARKS.get(point.register.type, ()):
                assert reading(point, mark) is None, part


@pytest.mark.parametrize(
    ("name", "part", "raw", "value"),
    [
        ("idm-navigator", "power", -1, None),
        ("idm-navigator", "heat.power", -1, None),
        ("idm-navigator", "water.temperature.top", -1, None),
        ("idm-navigator", "outside.temperature", -1, -1),
        ("solaredge", "energy", 0, None),
        ("solaredge", "meter.energy.import", 0, None),
        ("lambda", "flow.temperature", -30000, None),
        ("carlo-gavazzi-em340", "power", 0x7FFF_0000, None),
        ("victron-multiplus", "battery.voltage", 0, None),
        ("victron-multiplus", "state", 244, "sustain"),
        ("sungrow-sh", "grid.power", -1, 1),
    ],
)
def test_the_marks_of_a_make(name, part, raw, value):
    assert reading(points_of(name)[part], raw) == value


@pytest.mark.anyio
@pytest.mark.parametrize(
    ("entry", "raw", "is_read"),
    [
        ({"type": "s32"}, 0x7FFF_FFFF, False),
        ({"type": "u16", "kind": "power"}, 0xFFFF, False),
        ({"type": "u16"}, 0xFFFF, True),
        ({"type": "s16", "kind": "temperature"}, 450, True),
        ({"type": "s16", "kind": "energy", "missing": []}, -5, True),
        ({"type": "s16", "kind": "voltage", "missing": []}, 0x7FFF, True),
    ],
)
async def test_a_point_of_ones_own(device, entry, raw, is_read):
    device.put(1, raw, entry["type"])
    async with running(point={"register": 1, "dest": "value", **entry}) as world:
        assert (Path.parse("value") in world.kv.entries) == is_read
        assert not world.kv.errors()


GROUP = {"read": {"raw": {"register": 1}}, "values": {"soc": {"expr": "raw", "kind": "battery"}}}


@pytest.mark.anyio
@pytest.mark.parametrize("part", [{"points": {"soc": {"register": 1, "kind": "battery"}}}, {"groups": {"all": GROUP}}])
async def test_an_impossible_value_is_an_error_until_the_next_reading(device, part):
    device.put(1, 60)
    description = {"title": "a battery", "manual": "none", "revision": "1", **part}
    async with running(pack={"device": description, "dest": "pack"}) as world:
        device.put(1, 255)
        await anyio.sleep(10)
        assert world.kv.at("pack.soc") == 60
        assert "255 % is not a plausible battery" in world.kv.errors()[0]
        device.put(1, 61)
        await anyio.sleep(10)
        assert (world.kv.at("pack.soc"), world.kv.errors()) == (61, [])
