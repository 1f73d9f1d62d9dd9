"""``kv gpio`` on a simulated chip."""

from __future__ import annotations

import subprocess
import sys
from collections.abc import Callable, Iterator

import pytest

from kvagents.gpio.simulated import NAMES
from kvnode.testing.processes import environment
from tests.agents.gpio.counterparts import SimulatedBoard
from tests.support.commands import Result

RELAY, CONTACT = NAMES.index("relay"), NAMES.index("contact")
Kv = Callable[..., Result]


@pytest.fixture
def board() -> Iterator[SimulatedBoard]:
    with SimulatedBoard() as made:
        yield made


def test_lines_are_listed(board: SimulatedBoard, kv_here: Kv):
    found = kv_here("gpio", "list", board.name, "--format", "jsonl").lines
    assert [line["name"] for line in found] == list(NAMES)
    assert found[0] == {
        "chip": board.name,
        "label": None,
        "line": 0,
        "name": "button",
        "direction": "input",
        "used_by": None,
    }


def test_a_line_is_written_and_read_without_turning_it_off(board: SimulatedBoard, kv_here: Kv):
    assert kv_here("gpio", "write", board.name, "relay", "on").out == "line relay is true now\n"
    assert board.level(RELAY)
    assert kv_here("gpio", "read", board.name, "relay", "--format", "json").json[0]["value"] is True
    assert board.level(RELAY)
    assert kv_here("gpio", "write", board.name, str(RELAY), "on", "--active-low", "--for", "10ms").code == 0
    assert board.level(RELAY)


@pytest.mark.parametrize(
    ("args", "code", "message"),
    [
        (("read", "CHIP", "99"), 2, "the chip has no line 99; its 8 lines count from 0"),
        (("read", "gpiochip77", "0"), 3, "gpiochip77 is gone: no chip has this name or label"),
        (("write", "CHIP", "relay", "2"), 2, "'2' is not a valid boolean"),
    ],
)
def test_what_goes_wrong_is_one_line(
    board: SimulatedBoard, kv_here: Kv, args: tuple[str, ...], code: int, message: str
):
    done = kv_here("gpio", *(board.name if arg == "CHIP" else arg for arg in args))
    assert done.code == code
    assert message in done.err
    assert "Traceback" not in done.err


def test_a_stopped_simulator_is_unreachable(board: SimulatedBoard, kv_here: Kv):
    board.unplug()
    done = kv_here("gpio", "read", board.name, "0")
    assert done.code == 3
    assert f"{board.name} is gone: no simulator listens there" in done.err


@pytest.mark.integration
def test_watch_shows_levels_until_it_is_interrupted(board: SimulatedBoard):
    command = [sys.executable, "-m", "kvnode", "gpio", "watch", board.name, "contact", "--active-low"]
    with subprocess.Popen(command, env=environment(), stdout=subprocess.PIPE, text=True) as process:
        assert process.stdout is not None
        assert process.stdout.readline() == "contact  true\n"
        board.pull(CONTACT, True)
        assert process.stdout.readline() == "contact  false\n"
        process.send_signal(2)
        assert process.wait(60) == 0


def test_a_simulator_needs_a_port(kv_here: Kv):
    done = kv_here("gpio", "read", "sim:127.0.0.1", "0")
    assert done.code == 2
    assert "expected HOST:PORT" in done.err
