"""``make proof-mutants`` finds its files, and counts only what a mutant has caused."""

from __future__ import annotations

import json
import shutil
import subprocess
import sys

import pytest

from tests.mutants import scope

HEATING = """
COMFORT = 20


def heats(temperature):
    return temperature < COMFORT


def minutes_until_warm(temperature):
    minutes = 0
    while heats(temperature):
        temperature += 1
        minutes += 10
    return minutes


def is_frosty(temperature):
    return temperature < 0
"""
TESTS = """
import pathlib, subprocess, sys
import heating


def test_passes_only_while_it_is_traced():
    heating.minutes_until_warm(18)
    marker = pathlib.Path(__file__).with_name("has-run")
    assert not marker.exists()
    marker.touch()


def test_warms_up():
    assert heating.minutes_until_warm(19) > 0


def test_in_another_process():
    program = "import heating; assert not heating.heats(20)"
    subprocess.run([sys.executable, "-c", program], cwd=pathlib.Path(heating.__file__).parent, check=True)
"""


def test_each_pattern_matches_a_file() -> None:
    assert scope.files(scope.DECIDING)
    assert scope.files_of_tests()
    with pytest.raises(SystemExit, match=r"kvnode/moved/\*.py matches no file"):
        scope.files(["kvnode/core/*.py", "kvnode/moved/*.py"])


@pytest.mark.proof
def test_the_verdicts_on_a_small_project(tmp_path) -> None:
    shutil.copytree(scope.ROOT / "tests/mutants", tmp_path / "tests/mutants")
    with (tmp_path / "tests/mutants/scope.py").open("a") as file:
        file.write("DECIDING = ['heating.py']\nTESTS = ['test_heating.py']\nTESTS_OF_THE_LAWS = []\n")
    (tmp_path / "tests/__init__.py").touch()
    (tmp_path / "pytest.ini").touch()
    (tmp_path / "heating.py").write_text(HEATING)
    (tmp_path / "test_heating.py").write_text(TESTS)

    command = [sys.executable, "-E", "-m", "tests.mutants", "--size", "14"]
    output = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=True).stdout

    records = json.loads((tmp_path / "build/mutants/seed-1-of-14.json").read_text())

    def reason(line: str) -> str:
        return next(record["reason"] for record in records if line + "\n" in record["mutant"]["after"])

    assert reason("COMFORT = 21").endswith("test_in_another_process")
    assert reason("temperature <= COMFORT").endswith("test_in_another_process")
    assert reason("temperature -= 1").endswith("test_warms_up")  # it never ends
    assert reason("minutes += 11") == "1 of 2 covering tests have run"
    assert reason("temperature <= 0") == "no test covers it"
    assert "caught 8 of 14" in output
    assert (tmp_path / "heating.py").read_text() == HEATING
