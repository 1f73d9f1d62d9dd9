"""``kv modbus`` in front of a device."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from pathlib import Path as FilePath

import pytest

from kvnode.core.path import Path
from tests.agents.modbus.counterparts import Server, Unit
from tests.cli.fake import FakeClient
from tests.support.commands import Result

pytestmark = pytest.mark.integration
Kv = Callable[..., Result]
COMMON = b"SolarEdge".ljust(32, b"\0") + b"SE10K".ljust(32, b"\0") + bytes(68)
SUNSPEC = [0x5375, 0x6E53, 1, 66, *(high << 8 | low for high, low in zip(COMMON[::2], COMMON[1::2], strict=True))]


@pytest.fixture(scope="module")
def device() -> Iterator[Server]:
    unit = Unit(
        holding={place: place for place in range(20)} | dict(enumerate([*SUNSPEC, 103, 50], 300)),
        input={0: 0x4367, 1: 0xAF55, 12: 0xC32C, 13: 0x9822},
        refused={7},
    )
    with Server(unit) as server:
        yield server


def test_read(kv_here: Kv, device: Server):
    done = kv_here("modbus", "read", device.address, "5-8")
    assert done.out.splitlines()[2:] == ["6         6", "7         (the device has no such address)", "8         8"]
    done = kv_here("modbus", "read", device.address, "0", "-t", "INPUT", "--type", "f32", "--format", "jsonl")
    assert done.lines == [
        {"point": "0", "register": 0, "register_type": "input", "value": 231.68489074707031, "unit": None}
    ]


def test_read_by_description(kv_here: Kv, device: Server):
    done = kv_here("modbus", "read", device.address, "--device", "eastron-sdm630", "voltage.l1", "power.#")
    assert [line.split() for line in done.out.splitlines()[1:]][:2] == [
        ["voltage.l1", "231.7", "V"],
        ["power.l1", "-172.6", "W"],
    ]


def test_write(kv_here: Kv, device: Server):
    done = kv_here("modbus", "write", device.address, "15", "-5", "--type", "s16")
    assert done.out == "15 is -5 now\n"
    assert device.units[0].holding[15] == 0xFFFB
    assert kv_here("modbus", "write", device.address, "15", "-1.5", "--type", "s16").out == "15 is -2 now\n"
    assert kv_here("modbus", "write", device.address, "15", "70000").err == (
        "kv: holding 15 of unit 1: 70000 does not fit into u16\n"
    )


def test_write_rounds_a_range_of_bits(kv_here: Kv, device: Server):
    assert kv_here("modbus", "write", device.address, "15", "6.7", "--bit", "4-11").out == "15 is 7 now\n"


def test_dump(kv_here: Kv, device: Server):
    done = kv_here("modbus", "dump", device.address, "5-9", "--format", "jsonl")
    assert [line["register"] for line in done.lines] == [5, 6, 8, 9]


def test_scan_and_identify(kv_here: Kv, device: Server, monkeypatch: pytest.MonkeyPatch):
    from kvagents.modbus.commands import looking

    monkeypatch.setattr(looking, "SUNSPEC_BASES", (300,))
    done = kv_here("modbus", "scan", device.address, "--units", "1-1", "--format", "jsonl")
    assert done.lines == [{"unit_id": 1}]
    done = kv_here("modbus", "identify", device.address)
    assert done.out.splitlines() == [
        "vendor: SolarEdge",
        "model: SE10K",
        "SunSpec model 1: 66 registers from 302 on",
        "SunSpec model 103: 50 registers from 370 on",
    ]


def test_devices(kv: Kv, tmp_path: FilePath):
    assert {line["device"] for line in kv("modbus", "devices", "--format", "jsonl").lines} >= {"solaredge"}
    assert "untried: made from the manual alone" in kv("modbus", "devices", "lambda").out
    own = tmp_path / "Pump.YAML"
    own.write_text("\ufefftitle: Pump\r\nmanual: its own\r\nrevision: '1'\r\npoints: {flow: {register: 1}}\r\n")
    assert "flow   holding 1  u16" in kv("modbus", "devices", str(own)).out
    own.write_text("title: Pump")
    assert kv("modbus", "devices", str(own)).err.startswith("kv: pump: manual is missing")


def test_a_stopped_device_is_unreachable(kv_here: Kv):
    with Server(Unit()) as server:
        address = server.address
    done = kv_here("modbus", "read", address, "0")
    assert done.code == 3
    assert f"{address}: Connection refused" in done.err


def test_bind(kv: Kv, fake: FakeClient):
    done = kv("modbus", "bind", "house", "meter", "m.lan", "--device", "eastron-sdm630", "--dest", "home.m", "-u", "3")
    assert done.code == 0, done.err
    assert fake.entries[Path.parse("agent.modbus.house.meter")].value == {
        "host": "m.lan",
        "device": "eastron-sdm630",
        "dest": "home.m",
        "unit_id": 3,
    }


@pytest.mark.parametrize(
    ("args", "code", "complaint"),
    [
        (["read", "/dev/nothing", "0"], 3, "/dev/nothing: No such file or directory"),
        (["read", "HOST"], 2, "specify registers or --device"),
        (["read", "HOST", "forty"], 2, "expected a register such as 100, or several such as 100-119, not 'forty'"),
        (["read", "HOST", "70000"], 2, "register: expected an integer from 0 to 65535, not 70000"),
        (["read", "HOST", "x", "--device", "solaredge"], 2, "the device has no point x"),
        (["write", "HOST", "power", "1", "--device", "solaredge"], 2, "power can only be read"),
        (["read", "HOST", "0-99999"], 2, "register: expected an integer from 0 to 65535, not 99999"),
        (["dump", "HOST", "9"], 2, "expected the first and the last register, such as 0-199, not '9'"),
    ],
)
def test_what_is_wrong_is_said(kv_here: Kv, device: Server, args: list[str], code: int, complaint: str):
    done = kv_here("modbus", *(device.address if arg == "HOST" else arg for arg in args))
    assert (done.code, done.err.partition(" (see")[0].strip()) == (code, f"kv: {complaint}")


@pytest.mark.parametrize("attribute", ["min: 0", "scale_register: 1"])
def test_a_point_with_limits_or_a_scale_register_takes_only_numbers(
    kv_here: Kv, device: Server, tmp_path: FilePath, attribute: str
):
    own = tmp_path / "pump.yaml"
    own.write_text(f"{{title: t, manual: m, revision: r, points: {{flow: {{register: 0, write: true, {attribute}}}}}}}")
    done = kv_here("modbus", "write", device.address, "flow", "[1]", "--device", str(own))
    assert done.code == 2
    assert "expected a number, not [1]" in done.err
