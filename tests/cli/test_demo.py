"""The demos of the house and of the cluster do what they say, and leave nothing behind."""

from __future__ import annotations

import json
import os
import re
import shutil
import signal
import subprocess
import sys
import urllib.request
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

from kvnode.data.system.entry_points import DEMOS, installed
from kvnode.testing.processes import environment

pytestmark = [pytest.mark.integration, pytest.mark.timeout(200)]

LIMIT_S = "150"


def _demo(folder: Path, *args: str) -> subprocess.Popen[str]:
    return subprocess.Popen(
        [sys.executable, "-m", "kvnode", "demo", "--limit", LIMIT_S, *args],
        env=environment({"TMPDIR": str(folder)}),
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
    )


def _children(of: str) -> list[str]:
    """Command lines of processes that have `of` in them."""
    found = []
    for pid in filter(str.isdigit, os.listdir("/proc")):
        try:
            found.append(Path(f"/proc/{pid}/cmdline").read_bytes().replace(b"\0", b" ").decode(errors="replace"))
        except OSError:
            continue
    return [line for line in found if of in line]


@pytest.mark.needs("owserver")
def test_the_story_of_the_cluster(tmp_path: Path) -> None:
    demo = _demo(tmp_path, "--cluster")
    out, err = demo.communicate()
    assert (demo.returncode, err) == (0, ""), out
    _check_story(out)
    assert list(tmp_path.iterdir()) == []
    assert _children(str(tmp_path)) == []


def _check_story(out: str) -> None:
    assert [int(n) for n in re.findall(r"^(\d)\. ", out, re.MULTILINE)] == list(range(1, 9))
    digests = re.findall(r"b2sum +([0-9a-f]{16})$", out, re.MULTILINE)
    assert len(digests) == 3
    assert len(set(digests)) == 1
    for room in ("attic", "kitchen", "cellar"):
        assert re.search(rf"home\.{room}\.temp = [\d.]+  \(written at a\)", out)
    assert "equal, and nothing that was acknowledged is missing" in out


def test_ctrl_c_ends_it_silently_with_nothing_left(tmp_path: Path) -> None:
    with _demo(tmp_path, "--cluster", "--simulated") as demo:
        assert demo.stdout is not None
        for line in demo.stdout:
            if line.startswith("3."):
                break
        assert _children(str(tmp_path))
        demo.send_signal(signal.SIGINT)
        _, err = demo.communicate()
    assert (demo.returncode, err) == (130, "")
    assert list(tmp_path.iterdir()) == []
    assert _children(str(tmp_path)) == []


@pytest.mark.parametrize(("number", "step"), [(signal.SIGTERM, "1."), (signal.SIGHUP, "2."), (signal.SIGTERM, "4.")])
def test_any_signal_at_any_step_leaves_nothing(tmp_path: Path, number: signal.Signals, step: str) -> None:
    with _demo(tmp_path, "--cluster", "--simulated") as demo:
        assert demo.stdout is not None
        for line in demo.stdout:
            if line.startswith(step):
                break
        while not _children(str(tmp_path)):
            assert demo.poll() is None
        demo.send_signal(number)
        _, err = demo.communicate()
    assert (demo.returncode, err) == (-number, "")
    assert list(tmp_path.iterdir()) == []
    assert _children(str(tmp_path)) == []


def test_a_hail_of_signals_leaves_nothing(tmp_path: Path) -> None:
    with _demo(tmp_path, "--cluster", "--simulated") as demo:
        assert demo.stdout is not None
        for line in demo.stdout:
            if line.startswith("3."):
                break
        demo.send_signal(signal.SIGINT)
        for _ in range(20):  # not without end: CPython may hang once a hundred signals wait for its event loop
            demo.send_signal(signal.SIGTERM)
            demo.send_signal(signal.SIGINT)
        _, err = demo.communicate()
    assert (demo.returncode, err) in [(130, ""), (-signal.SIGTERM, "")]  # as the system delivers them, in no order
    assert list(tmp_path.iterdir()) == []
    assert _children(str(tmp_path)) == []


def _until_it_keeps_running(demo: subprocess.Popen[str]) -> str:
    """Return what the demo prints up to its first hint."""
    assert demo.stdout is not None
    out = ""
    for line in demo.stdout:
        out += line
        if line.startswith("Everything is still running"):
            return out + demo.stdout.readline()
    pytest.fail(f"the demo has ended:\n{out}{demo.communicate()[1]}")


def test_the_story_of_the_house_which_goes_on_until_ctrl_c(tmp_path: Path) -> None:
    with _demo(tmp_path, "--keep") as demo:
        try:
            out = _until_it_keeps_running(demo)
            with urllib.request.urlopen(f"{out.split()[-1]}api/v1/entries/home.roof.skylight") as reply:
                assert json.load(reply)["value"] == 100
        finally:
            demo.send_signal(signal.SIGINT)
        _, err = demo.communicate()
    assert (demo.returncode, err) == (0, "")
    assert [int(n) for n in re.findall(r"^(\d)\. ", out, re.MULTILINE)] == list(range(1, 6))
    assert "by the rule house.hall" in out
    assert out.count("overruled: the safety rule house.storm holds it") == 2
    assert list(tmp_path.iterdir()) == []
    assert _children(str(tmp_path)) == []


SIMULATED = {
    "cal": "Pills  acknowledged",
    "dbus": "target = -1500",
    "energy": "charge 5000 W",
    "gpio": "water = 0 ",
    "heat": ", stops at 55.0",
    "http": "home.tariff.buy: 48 h in steps of 60 min",
    "inv": "192.0.2.3 camera",
    "mqtt": "lamp = true",
    "satellite": "temp = 20",
    "wago": "water = 0 ",
}


@pytest.mark.parametrize(
    "name", [name if name == "mqtt" else pytest.param(name, marks=pytest.mark.proof) for name in SIMULATED]
)
def test_the_demo_of_an_agent_simulates_its_house(name: str) -> None:
    with TemporaryDirectory() as folder:  # short enough for the path of a socket
        demo = _demo(Path(folder), f"--{name}")
        out, err = demo.communicate()
        assert (demo.returncode, err) == (0, ""), out
        assert SIMULATED[name] in out
        assert os.listdir(folder) == []
        assert _children(folder) == []


@pytest.mark.parametrize("name", [entry.name for entry in installed(DEMOS) if entry.attr is None])
def test_the_house_of_a_demo_has_no_mistakes(name: str, tmp_path: Path, kv_here) -> None:
    (entry,) = (entry for entry in installed(DEMOS) if entry.name == name)
    shutil.copy(Path(entry.load().__path__[0], "demo.yaml"), tmp_path)
    assert "has no mistakes" in kv_here("plan", str(tmp_path), "--node", f"unix:{tmp_path}/none.sock").err


def test_too_little_time_is_one_line(tmp_path: Path) -> None:
    demo = _demo(tmp_path, "--limit", "0.05")
    _, err = demo.communicate()
    assert demo.returncode == 70
    assert err.startswith("kv: the demo did not finish within 0.05 s: step 1")
    assert list(tmp_path.iterdir()) == []
