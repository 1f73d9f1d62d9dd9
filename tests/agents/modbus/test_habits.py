"""What real devices do and need: SunSpec chains, scale factors, settings on connecting, heartbeats, odd codes."""

import itertools

import anyio
import pytest

from kvagents.framework.driving.turns import Turn
from kvnode.core.path import Path
from tests.agents.energy.conftest import anyio_backend
from tests.agents.modbus.in_memory import device, running

__all__ = ["anyio_backend", "device"]
pytestmark = [pytest.mark.anyio, pytest.mark.slow]

PV = {"device": "sunspec-inverter", "dest": "pv"}


def has(world, path):
    return Path.parse(path) in world.kv.entries


@pytest.mark.parametrize("base", [40000, 0, 50000])
@pytest.mark.parametrize(
    ("model", "length", "values"),
    [
        (101, 50, {14: (234, "s16"), 15: (1, "s16"), 16: (0xFFFF, "u16"), 38: (4, "u16")}),
        (113, 60, {22: (2340, "f32"), 24: (0x7FC00000, "u32"), 48: (4, "u16")}),
        (701, 153, {10: (23400, "s16"), 116: (-1, "s16"), 17: (0xFFFFFFFF, "u32")}),
    ],
)
async def test_an_inverter_is_read_wherever_its_models_are(device, base, model, length, values):
    at = device.chain((1, 66), (11, 13), (model, length), (160, 48), base=base)
    for offset, (value, type) in values.items():
        device.put(at[model] + offset, value, type)
    device.words |= {at[160] + 4: 2, at[160] + 41: 7}
    async with running(pv=PV) as world:
        assert (world.kv.at("pv.power"), world.kv.at("pv.tracker.2.power")) == (2340, 700)
        assert [has(world, f"pv.{name}") for name in ("frequency", "tracker.3.power")] == [False, False]
        assert not world.kv.errors()


@pytest.mark.parametrize(("model", "length", "offset", "type"), [(113, 60, 32, "f32"), (701, 153, 19, "u64")])
async def test_a_sleeping_inverters_total_of_zero_is_not_available(device, model, length, offset, type):
    total = device.chain((1, 66), (model, length))[model] + offset
    device.put(total, 12_000_000, type)
    async with running(pv=PV) as world:
        assert world.kv.at("pv.energy") == 12_000
        device.put(total, 0, type)
        await anyio.sleep(130)
        assert world.kv.at("pv.energy") == 12_000


@pytest.mark.parametrize("name", ["sunspec-inverter", "sunspec-meter", "solaredge", "sunspec-hybrid"])
async def test_a_description_that_does_not_fit_is_refused(device, name):
    device.chain((1, 66), (11, 13), (12, 98))
    async with running(pv={"device": name, "dest": "pv"}) as world:
        await anyio.sleep(5)
        assert not [path for path in world.kv.entries if path[0] == "pv"]
        assert "does not match its description" in world.kv.errors()[0]


async def test_an_inverter_that_wakes_late_and_then_changes_its_models(device):
    at = device.chain((1, 65), (103, 50))[103]
    device.words |= {at + 14: 500, at + 38: 4}
    device.is_off = True
    async with running(pv=PV) as world:
        await anyio.sleep(10)
        assert len(world.kv.errors()) == 1
        device.is_off = False
        await anyio.sleep(20)
        assert (world.kv.at("pv.power"), world.kv.errors()) == (500, [])
        device.put(device.chain((1, 65), (113, 60))[113] + 22, 600, "f32")
        await anyio.sleep(130)
        assert world.kv.at("pv.power") == 600


async def test_storage_is_commanded_through_the_chain(device):
    at = device.chain((1, 66), (160, 88), (124, 24))
    device.words |= {at[124] + 2: 500, at[124] + 18: 1, at[124] + 8: 62, at[124] + 25: 0xFFFE}
    device.words |= {at[160] + 8: 4, at[160] + 61: 1400, at[160] + 81: 0xFFFF}
    async with running(b={"device": "sunspec-battery", "dest": "b", "src": "b", "turn": "turn"}) as world:
        assert [world.kv.at(f"b.{name}") for name in ("soc", "power", "limit.charge")] == [62, -1400, 5000]
        world.kv.put("b.set.power", -3000, author=Turn.from_value(world.kv.at("turn")).answered("ems", "w"))
        await anyio.sleep(3)
        assert [device.words[at[124] + offset] for offset in (5, 12, 13, 15)] == [3, 0x10000 - 6000, 6000, 60]


async def test_a_value_and_its_factor_stay_together_after_a_device_failure(device):
    device.words[40069] = 103
    forms, is_failing = itertools.cycle([{40083: 3000, 40084: 0}, {40083: 30000, 40084: 0xFFFF}]), False

    def habit(_):
        device.words.update(next(forms))
        return 4 if is_failing else None

    device.habit = habit
    async with running(pv={"device": "solaredge", "dest": "pv", "interval": 1}) as world:
        is_failing = True
        await anyio.sleep(5)
        is_failing = False
        await anyio.sleep(30)
        device.reads = 0
        await anyio.sleep(10)
        assert {value for path, value in world.kv.writes if str(path) == "pv.power"} == {3000}
        assert device.reads < 25


async def test_a_factor_beyond_a_hole_is_read_apart(device):
    device.words |= {10: 25, 20: 1}
    device.habit = lambda places: 2 if 15 in places else None
    async with running(v={"register": 10, "scale_register": 20, "dest": "v"}) as world:
        assert (world.kv.at("v"), world.kv.errors()) == (250, [])


async def test_an_unknown_code_removes_the_old_state(device):
    async with running(v={"register": 1, "table": {"0": "idle"}, "dest": "v"}) as world:
        device.words[1] = 99
        await anyio.sleep(12)
        assert not has(world, "v")
        assert "no entry for 99" in world.kv.errors()[0]
        device.words[1] = 0
        await anyio.sleep(12)
        assert (world.kv.at("v"), world.kv.errors()) == ("idle", [])


async def test_entries_at_one_address_share_a_connection_and_each_reports_a_silence(device):
    async with running(a={"register": 1, "dest": "a"}, b={"register": 2, "dest": "b", "timeout": 3}) as world:
        device.is_off = True
        await anyio.sleep(20)
        assert (device.connections, len(world.kv.errors())) == (1, 2)


@pytest.mark.parametrize(("src", "times"), [({"src": True}, 2), ({}, 0)])
async def test_a_commanded_heidelberg_is_kept_awake_after_each_restart(device, src, times):
    async with running(box={"device": "heidelberg-energy-control", "dest": "box", **src}):
        device.restarts += 1
        await anyio.sleep(60)
        assert device.writes == [(6, 258, [4])] * times


async def test_a_heartbeat_is_repeated(device):
    async with running(box={"device": "mennekes-amtron-compact", "dest": "box", "src": True}):
        device.writes.clear()
        await anyio.sleep(60)
        assert 10 <= device.writes.count((6, 0x0D00, [0x55AA])) == len(device.writes)


async def test_a_lambda_gets_function_16_at_once(device):
    async with running(pump={"device": "lambda", "dest": "pump", "src": "set"}) as world:
        world.kv.put("set.surplus", 1500)
        await anyio.sleep(1)
        assert device.writes == [(16, 102, [1500])]


@pytest.mark.parametrize("units", [1, 4])
async def test_silent_units_leave_the_line_free_and_are_soon_found_again(device, units):
    async with running(**{f"u{n}": {"register": 0, "unit_id": n + 1, "dest": f"u{n}"} for n in range(units)}) as world:
        device.is_off = True
        await anyio.sleep(2000)
        before = device.reads
        await anyio.sleep(1000)
        assert device.reads - before == pytest.approx(50, abs=5)  # each takes a second
        device.put(0, 7)
        device.is_off = False
        await anyio.sleep(21 * units)
        assert [world.kv.at(f"u{n}") for n in range(units)] == [7] * units


async def test_the_error_of_a_silent_unit_ends_with_an_answer_on_another_connection(device):
    async with running(meter={"device": "eastron-sdm120", "dest": "meter", "interval": 5}) as world:
        device.is_off = True
        await anyio.sleep(60)
        assert len(world.kv.errors()) == 1
        device.is_off = False
        world.kv.put("agent.modbus.home.meter", {**world.kv.at("agent.modbus.home.meter"), "host": "127.0.0.1:1502"})
        await anyio.sleep(30)
        assert world.kv.errors() == []


async def test_a_coil_that_resets_itself_is_written_once(device, monkeypatch):
    async def pulse(unit, table, address, values):
        device.writes.append(list(values))

    monkeypatch.setattr(device, "write", pulse)
    async with running(bell={"register": 1, "register_type": "coil", "dest": "bell", "src": True}) as world:
        world.kv.put("bell.set", True, author="rules/house.bell [wish]")
        await anyio.sleep(100)
        assert (device.writes, world.kv.errors()) == ([[1]], ["bell.set: was set to true but reports false"])


@pytest.mark.parametrize("exception", [5, 6, 11])
async def test_a_busy_device_is_asked_again_and_then_reported_once(device, exception):
    async with running(meter={"device": "eastron-sdm120", "dest": "meter", "interval": 5}) as world:
        replies = iter([exception])
        device.habit = lambda _: next(replies, None)
        await anyio.sleep(30)
        assert [path for path, _ in world.kv.writes if path[:2] == ("@", "errors")] == []
        device.habit = lambda _: exception
        await anyio.sleep(30)
        assert len(world.kv.errors()) == 1
        device.habit = lambda _: None
        await anyio.sleep(60)
        assert world.kv.errors() == []
