"""A pipe into a running ``kv load -`` loses no late change, and says at once what it leaves out."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from datetime import UTC, datetime, timedelta

import pytest

from kvnode.cli.entries.piped import Pipe
from kvnode.cli.inputs.lines import item_of
from kvnode.testing.processes import environment
from tests.cli.test_saved_values import house, tree
from tests.harness.inprocess import WAIT_S

__all__ = ["house", "tree"]
pytestmark = pytest.mark.usefixtures("house")

MARKER = {"uptodate": True}
COMMAND = "home.lock.set"
HOUR = timedelta(hours=1)


def watched(value, age=timedelta(0), path=COMMAND):
    time = (datetime.now(UTC) - age).isoformat()
    return {"path": path, "value": value, "time": time, "author": "kv", "dot": "a~0123456789abcdef:7"}


@pytest.fixture
def load(tree):
    command = [sys.executable, "-m", "kvnode", "load", "-", "--node", os.environ["KV_NODE"]]
    pipes = dict.fromkeys(("stdin", "stdout", "stderr"), subprocess.PIPE)
    with subprocess.Popen(command, env=environment({"KV_HELPER": "0"}), text=True, **pipes) as process:
        yield process
        process.kill()


def send(load, *lines):
    load.stdin.write("".join(f"{line if isinstance(line, str) else json.dumps(line)}\n" for line in lines))
    load.stdin.flush()


def exit_code(load):
    load.stdin.close()
    return load.wait(WAIT_S)


def test_a_late_off_follows_its_on(load, tree):
    send(load, watched(True))
    tree.wait_for(COMMAND, True, timeout=WAIT_S)
    send(load, watched(False, HOUR))
    assert tree.wait_for(COMMAND, False, timeout=WAIT_S).author == "kv"
    assert exit_code(load) == 0


def test_a_change_since_the_start_is_live_however_late():
    pipe = Pipe(datetime.now(UTC) - 2 * HOUR)
    rows = [watched(True, 3 * HOUR), watched(False, HOUR)]
    assert [pipe.judge("", row, item_of("", row)).saved_by for row in rows] == ["kv", None]


def test_a_running_watch_needs_no_clock(load, tree):
    send(load, watched("eggs", HOUR, "home.note"), MARKER)
    tree.wait_for("home.note", "eggs", timeout=WAIT_S)
    send(load, watched(True, HOUR))
    assert tree.wait_for(COMMAND, True, timeout=WAIT_S).author == "kv"


def test_a_saved_watch_moves_nothing_and_says_so_at_once(load, tree):
    send(load, MARKER, watched(True, HOUR), watched(1.0, HOUR, "home.meter"))
    assert load.stderr.readline() == f"kv: standard input, line 2: {COMMAND} was not written: it is a saved command\n"
    assert "line 3: home.meter was not written" in load.stderr.readline()
    assert tree.get(COMMAND).value is False
    assert exit_code(load) == 4


def test_a_dump_and_a_listing_still_succeed(load, tree):
    version = {"dot": "a~0123456789abcdef:7", "stamp": 1, "value": True}
    send(load, {"path": COMMAND, "versions": [version]}, watched(True, HOUR) | {"conflict": False})
    assert exit_code(load) == 0
    assert [line.split(": ")[1] for line in load.stderr] == ["standard input, line 2"]
    assert tree.get(COMMAND).value is False


def test_lines_of_yaml_are_written_as_they_arrive(load, tree):
    for value in (True, False):
        send(load, f"{COMMAND}: {json.dumps(value)}")
        tree.wait_for(COMMAND, value, timeout=WAIT_S)
    send(load, "home.note:", "  - milk")
    assert exit_code(load) == 0
    assert tree.get("home.note").value == ["milk"]


@pytest.mark.parametrize("line", ['{"path": "home.note", "value": }', "starting up"])
def test_a_malformed_first_line_does_not_wait_for_the_end(load, line):
    send(load, line)
    assert load.wait(WAIT_S) == 2
    assert "line 1: not a line of a dump" in load.stderr.read()
