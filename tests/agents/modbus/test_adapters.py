"""RS-485 adapters that echo, or deliver a stray byte when the line turns round."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st
from pymodbus.framer.base import FramerRTU

from kvagents.modbus.rtu import ReplyFramer
from tests.agents.modbus.counterparts import Unit, on_line
from tests.agents.modbus.lines import Line
from tests.support.commands import Result

Kv = Callable[..., Result]
ADAPTERS = [{}, {"turn": b"\0"}, {"echoes": True}, {"echoes": True, "turn": b"\0"}]
READ, READING = bytes.fromhex("03 0007 0001"), bytes.fromhex("03 02 1234")
WRITE = bytes.fromhex("06 0007 0005")
WRITE_MANY, WROTE_MANY = bytes.fromhex("10 0007 0001 02 0005"), bytes.fromhex("10 0007 0001")


@given(
    unit=st.integers(1, 247),
    echoes=st.booleans(),
    turn=st.sampled_from([b"", b"\0", b"\xff", b"\0\0"]),
    piece=st.integers(1, 40),
    is_alive=st.booleans(),
)
def test_only_the_units_reply_is_taken(unit: int, echoes: bool, turn: bytes, piece: int, is_alive: bool):
    framer, device = ReplyFramer(), FramerRTU(is_request=True, get_mcb=None)
    for request, reply in ((READ, READING), (WRITE, WRITE), (WRITE, b"\x86\x02"), (WRITE_MANY, WROTE_MANY)):
        sent = framer.intern_encode(bytes([unit]) + request, 0)
        data = turn + (sent if echoes else b"") + turn
        if is_alive:
            data += device.intern_encode(bytes([unit]) + reply, 0) + turn
        frames = [framer.intern_decode(data[start : start + piece]) for start in range(0, len(data), piece)]
        assert [frame[1:] for *_, frame in frames if frame] == ([reply] if is_alive else [])


@pytest.mark.integration
@pytest.mark.parametrize("adapter", ADAPTERS, ids=str)
def test_a_unit_is_read_and_written(kv_here: Kv, adapter: dict[str, Any]):
    unit = Unit(1, holding={7: 21})
    with Line(**adapter) as line, on_line(line.device_port, unit):
        assert kv_here("modbus", "read", line.port, "7", "--wait", "20", "--format", "json").json[0]["value"] == 21
        assert kv_here("modbus", "write", line.port, "7", "5", "--wait", "20").out == "7 is 5 now\n"
    assert unit.holding[7] == 5


@pytest.mark.integration
@pytest.mark.parametrize("words", ["7 5", "7 true -t coil", "7 true --bit 3", "7 5 --type u32"])
def test_an_echo_does_not_confirm_a_write(kv_here: Kv, words: str):
    with Line(echoes=True) as line:
        done = kv_here("modbus", "write", line.port, *words.split(), "--wait", "0.2")
    assert (done.code, "no answer" in done.err) == (3, True)


@pytest.mark.integration
def test_scan_does_not_blame_the_settings_for_an_echo(kv_here: Kv):
    with Line(echoes=True, turn=b"\0") as line:
        done = kv_here("modbus", "scan", line.port, "--units", "1", "--wait", "0.2")
    assert "--baud" not in done.err
    assert "no unit answers" in done.out + done.err
