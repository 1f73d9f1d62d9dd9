"""Bytes and ranges of bits, which share a register."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import anyio
import pytest
from hypothesis import given
from hypothesis import strategies as st

from kvagents.modbus.bus import Master, NoAnswer, open_master
from kvagents.modbus.commands.lines import points_of
from kvagents.modbus.config import Line, read_register
from kvagents.modbus.writes import write_point
from tests.agents.modbus.counterparts import Server, Unit
from tests.support.commands import Result

Kv = Callable[..., Result]


@pytest.fixture
def anyio_backend() -> str:
    return "asyncio"


async def write(master: Master, entry: dict[str, Any], value: Any) -> None:
    (point,) = points_of("127.0.0.1", ("7",), entry).values()
    assert point.output is not None
    raw = point.output.converter.to_device(value)
    assert await write_point(master, point, raw) == raw


@given(st.sets(st.integers(0, 15), min_size=2, max_size=2), st.sampled_from(["u16", "s16"]), st.integers(0, 0xFFFF))
def test_a_field_is_encoded_as_it_was_decoded(ends: set[int], type: str, word: int):
    register = read_register({"register": 0, "bit": "{}-{}".format(*ends), "type": type})
    assert register.mask == sum(1 << bit for bit in range(min(ends), max(ends) + 1))
    assert register.placed(register.encode(register.decode([word]))) == [word & register.mask]


@pytest.mark.anyio
@pytest.mark.parametrize("refused", [set(), {22}], ids=["mask write", "read and write"])
async def test_a_write_keeps_the_rest_of_the_register(refused: set[int]):
    unit = Unit(functions_refused=refused)
    with Server(unit) as server:
        async with open_master(Line("127.0.0.1", server.port, timeout_s=20)) as master:
            for entry, value, word in (
                ({"bit": "8-15"}, 0xAB, 0xAB34),
                ({"bit": "7-4", "write_function": 16}, 15, 0x12F4),
                ({"bit": "0-7", "type": "s16", "scale": 0.5}, -1, 0x12FE),
                ({"expr": "value % 256", "inverse": "value"}, 0xAB, 0x12AB),
                ({"expr": "value // 256", "inverse": "value * 256"}, 0xAB, 0xAB34),
                ({"expr": "value // 16 % 16", "inverse": "value * 16"}, 15, 0x12F4),
                ({"expr": "value % 256", "inverse": "value + 256"}, 5, 0x0105),
                ({"expr": "value // 10", "inverse": "value * 10"}, 8, 80),
                ({"expr": "value == 1", "inverse": "1 if value else 0"}, True, 1),
            ):
                unit.holding[7] = 0x1234
                await write(master, entry, value)
                assert unit.holding[7] == word, entry


@pytest.mark.anyio
async def test_two_bytes_that_are_written_at_once_both_arrive():
    unit = Unit()
    with Server(unit) as server:
        line = Line("127.0.0.1", server.port, timeout_s=20)
        async with open_master(line) as master, anyio.create_task_group() as tasks:
            tasks.start_soon(write, master, {"bit": "8-15", "write_function": 16}, 0x12)
            tasks.start_soon(write, master, {"bit": "0-7", "write_function": 16}, 0x34)
    assert unit.holding[7] == 0x1234


@pytest.mark.anyio
@pytest.mark.slow
async def test_a_unit_that_ignores_mask_writes_gets_the_next_attempt_whole():
    unit = Unit(holding={7: 0x1234}, functions_ignored={22})
    with Server(unit) as server:
        async with open_master(Line("127.0.0.1", server.port, timeout_s=2)) as master:
            with pytest.raises(NoAnswer):
                await write(master, {"bit": "0-7"}, 0)
            await write(master, {"bit": "0-7"}, 0)
    assert unit.holding[7] == 0x1200


@pytest.mark.parametrize(
    ("words", "message"),
    [
        ("256 --bit 0-7", "256 does not fit into 8 bits"),
        ("128 --bit 0-7 --type s16", "128 does not fit into 8 bits"),
        ("1 --bit 8-16", "a range such as 8-15"),
        ("1 --bit high", "a range such as 8-15"),
        ("1 --bit 0-7 --type f32", "only to the types u16 and s16"),
    ],
)
def test_mistakes_are_explained(kv_here: Kv, words: str, message: str):
    with Server(Unit()) as server:
        assert message in kv_here("modbus", "write", server.address, "7", *words.split()).err
