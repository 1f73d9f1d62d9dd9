"""``kv wago`` and the demo, on a simulated controller."""

from __future__ import annotations

import signal
import subprocess
import sys
from collections.abc import Callable, Iterator

import pytest

from kvnode.testing.processes import environment
from tests.agents.wago.counterparts import Listening, listening
from tests.support.commands import Result

Kv = Callable[..., Result]


@pytest.fixture
def controller() -> Iterator[Listening]:
    with listening() as made:
        yield made


def test_list(controller: Listening, kv_here: Kv):
    controller.set((1, 2), True)
    assert "0100 0000" in kv_here("wago", "list", controller.host).out
    cards = kv_here("wago", "list", controller.host, "--format", "json").json
    assert [card["type"] for card in cards] == ["digital input", "digital output", "unknown device"]


def test_write_and_read(controller: Listening, kv_here: Kv):
    assert kv_here("wago", "write", controller.host, "2:4", "on", "--for", "1h").out == "2:4 is true for 3600 s\n"
    rows = kv_here("wago", "read", controller.host, "1:4", "2.4", "--format", "json").json
    assert [row["value"] for row in rows] == [False, True]
    assert kv_here("wago", "write", controller.host, "2:4", "off").out == "2:4 is false\n"
    assert not controller.daemon.levels[2, 4]


@pytest.mark.parametrize(
    ("words", "message"),
    [
        ("read 4", "write CARD:CHANNEL"),
        ("write 1:1 on", "card 1 has inputs, not outputs"),
        ("write 2:1 on --for 30d", "at most 864000 seconds"),
        ("watch 1:0", "card 1 has channels 1 to 8, not 0"),
    ],
)
def test_mistakes_are_explained(controller: Listening, kv_here: Kv, words: str, message: str):
    verb, *rest = words.split()
    done = kv_here("wago", verb, controller.host, *rest)
    assert done.code == 2
    assert message in done.err


def test_a_stopped_controller_is_unreachable(controller: Listening, kv_here: Kv):
    controller.stop()
    done = kv_here("wago", "list", controller.host)
    assert done.code == 3
    assert f"cannot connect to {controller.host}: Connection refused" in done.err


@pytest.mark.integration
def test_watch_covers_all_inputs(controller: Listening):
    command = [sys.executable, "-m", "kvnode", "wago", "watch", controller.host]
    with subprocess.Popen(command, env=environment(), stdout=subprocess.PIPE, text=True) as process:
        assert process.stdout is not None
        first = {process.stdout.readline() for _ in range(8)}
        controller.set((1, 5), True)
        change = process.stdout.readline()
        process.send_signal(signal.SIGINT)
    assert (first, change, process.returncode) == ({f"1:{n}  false\n" for n in range(1, 9)}, "1:5  true\n", 0)
