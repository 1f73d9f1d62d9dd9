"""Several units on one serial line, and ``kv modbus`` in front of it."""

from __future__ import annotations

import termios
from collections.abc import Callable, Iterator
from typing import Any

import pytest
import serial

from kvagents.framework.planning.config import Config
from kvagents.framework.supervision.connection import Lost
from kvagents.modbus.agent import Modbus
from kvagents.modbus.bus import Master
from kvagents.modbus.commands.lines import line_of
from kvnode.core.path import Path
from tests.agents.modbus.counterparts import Unit, on_line
from tests.agents.modbus.lines import Line
from tests.support.commands import Result

pytestmark = pytest.mark.integration
Kv = Callable[..., Result]
PORT = "/dev/nothing"


@pytest.fixture
def port() -> Iterator[str]:
    with Line() as line, on_line(line.device_port, Unit(1), Unit(2, refused={0})):
        yield line.port


def connections(one: dict[str, Any], other: dict[str, Any]) -> set[Any]:
    root, kind = Path.parse("agent.modbus.house"), Modbus()
    entries = {root: {"dest": "home"}, root / "a": {"register": 0, **one}}
    plan = kind.plan(Config(root, {**entries, root / "b": {"device": "sunspec-hybrid", **other}}))
    assert not plan.problems
    return {kind.connection(spec).spec for spec in plan.bindings.values()}


@pytest.mark.parametrize(
    "line", [{"port": PORT}, {"host": "converter.invalid", "framing": "rtu"}, {"host": "a.invalid"}]
)
def test_entries_share_a_line_at_the_pace_of_the_slowest(line: dict[str, Any]):
    (shared,) = connections({**line, "pause": 0.1}, {**line, "timeout": 3})
    assert (shared.pause_s, shared.timeout_s) == (0.1, 3)


def test_other_settings_are_not_shared():
    assert len(connections({"port": PORT}, {"port": PORT, "baud": 9600})) == 2
    assert len(connections({"host": "gateway.invalid"}, {"host": "gateway.invalid:503"})) == 2


@pytest.mark.parametrize("baud", [1200, 2400, 4800, 9600, 115200])
def test_the_defaults_leave_time_for_the_longest_reply_and_between_frames(baud: int):
    line, character_s = line_of(PORT, {"baud": baud}), 11 / baud
    assert line.timeout_s > (8 + 255) * character_s
    assert line.silence_s >= max(3.5 * character_s, 0.00175)


def test_scan_finds_units_that_answer_or_refuse(kv_here: Kv, port: str):
    done = kv_here("modbus", "scan", port, "--units", "1-2", "--wait", "20", "--stop-bits", "2", "--format", "jsonl")
    assert ([line["unit_id"] for line in done.lines], done.err) == ([1, 2], "")


def test_a_scan_that_is_cut_short_shows_what_it_found(kv_here: Kv, port: str, monkeypatch: pytest.MonkeyPatch):
    async def read(master: Master, unit: int, *_: object) -> None:
        if unit == 2:
            raise Lost("connection", "unplugged")

    monkeypatch.setattr(Master, "read", read)
    done = kv_here("modbus", "scan", port, "--format", "jsonl")
    assert (done.code, done.lines) == (3, [{"unit_id": 1}])


def test_scan_tells_garbage_from_silence(kv_here: Kv, monkeypatch: pytest.MonkeyPatch):
    from pymodbus.transport.serialtransport import SerialTransport

    with Line() as line:
        scan = "modbus", "scan", line.port, "--units", "1", "--wait", "0.02"
        assert "--baud" not in kv_here(*scan).err
        monkeypatch.setattr(SerialTransport, "write", lambda self, _: self.intern_protocol.data_received(b"\xff\0"))
        assert "--baud" in kv_here(*scan).err


def test_a_reversed_range_is_refused(kv_here: Kv):
    assert "--units: expected" in kv_here("modbus", "scan", PORT, "--units", "5-1").err


def test_identify_takes_a_refusal_as_an_answer(kv_here: Kv, port: str):
    done = kv_here("modbus", "identify", port, "-u", "2", "--wait", "20")
    assert done.out == "the device answers but does not identify itself\n"


def test_a_port_in_use_is_named(kv_here: Kv):
    with Line() as line, serial.Serial(line.port, exclusive=True):
        assert "the port is in use" in kv_here("modbus", "scan", line.port).err


def test_settings_that_the_port_rejects_are_named(kv_here: Kv, monkeypatch: pytest.MonkeyPatch):
    def reject(*_: object) -> None:
        raise termios.error(22, "Invalid argument")

    with Line() as line:
        monkeypatch.setattr(termios, "tcsetattr", reject)
        done = kv_here("modbus", "scan", line.port, "--parity", "E")
    assert (done.code, done.err) == (3, f"kv: {line.port}: the port does not support 19200 baud, 8E1\n")
