"""Runs firmware/tests on both interpreters, and checks how the firmware is packed."""

from __future__ import annotations

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

from kvagents.framework.errors import Failed
from kvagents.satellite.compact import compact
from kvagents.satellite.image import firmware
from tests.agents.satellite.boards import ON_MICROPYTHON

TESTS = Path(__file__).parents[3] / "firmware/tests"


@pytest.mark.integration
@pytest.mark.parametrize("python", [ON_MICROPYTHON, pytest.param(sys.executable, id="cpython")])
def test_the_firmware_as_it_is_shipped(python, tmp_path):
    for name, data in firmware({}, compiled=python != sys.executable).items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_bytes(data)
    (tmp_path / "kvsat/board/boot.py").symlink_to(TESTS.parent / "kvsat/board/boot.py")
    (tmp_path / "work").mkdir()
    env = dict.fromkeys(("MICROPYPATH", "PYTHONPATH"), str(tmp_path)) | {"PATH": os.environ["PATH"]}
    done = subprocess.run(
        [python, TESTS / "run.py"], cwd=tmp_path / "work", env=env, input="", capture_output=True, text=True
    )
    assert done.returncode == 0, done.stdout + done.stderr
    written = re.findall(r"def (test_\w+)", "".join(file.read_text() for file in TESTS.glob("*.py")))
    assert sorted(re.findall(r"^test_\w+$", done.stdout, re.MULTILINE)) == sorted(written)


def test_compacting_keeps_lines_strings_and_ambiguous_constants():
    sources = {"a": "UP = -1\nN = 1\n", "b": "from a import (\n    UP,\n)\nN = 2\n_x = UP**N, pin.UP, '_x UP', _x\n"}
    assert compact(sources) == {"a": "\nN = 1\n", "b": "\n\n\nN = 2\n_0 = (-1)**N, pin.UP, '_x UP', _0\n"}


def test_compacting_keeps_parameters_that_are_passed_by_keyword():
    sources = {"inner": "def f(size, key): return size\n", "outer": "def g(size): f(size, key=1)\n"}
    assert compact(sources, ("inner",)) == {**sources, "inner": "def f(_0, key): return _0\n"}


def test_compacting_borrows_unused_names_from_the_rom_but_not_for_functions():
    sources = {"inner": "def _f(size): return size, _f, cos\n"}
    assert compact(sources, ("inner",), ("sin", "cos")) == {"inner": "def _0(sin): return sin, _0, cos\n"}


@pytest.mark.parametrize("name", ["relay", "rule", "../boot", "My Tank"])
def test_a_custom_driver_needs_a_plain_unused_name(name):
    with pytest.raises(Failed, match="name"):
        firmware({name: ""}, compiled=False)
