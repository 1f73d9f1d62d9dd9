"""``make test`` passes with any part of the counterparts, because a test sees only those that it declares."""

import os
import shutil
import subprocess
import sys

import pytest

from tests.support.programs import ROOT, is_available, listed, programs_of


def finds(package):
    return subprocess.run(["node", "-e", f"require('{package}')"], capture_output=True, check=False).returncode == 0


def test_a_test_that_declares_nothing_finds_nothing():
    assert not any(map(shutil.which, ["mosquitto", "node", "gcc", "micropython", "tsc", "ip"]))
    assert shutil.which("sh")


@pytest.mark.needs("mosquitto")
def test_a_server_does_not_bring_its_clients():
    assert shutil.which("mosquitto")
    assert not shutil.which("mosquitto_pub")


@pytest.mark.slow
@pytest.mark.needs("node", "npm:ocpp-rpc")
def test_only_the_declared_npm_packages_are_found():
    assert finds("ocpp-rpc")
    assert not finds("typescript")


@pytest.mark.slow
@pytest.mark.needs("deb:libmodbus-dev")
def test_packages_without_programs_are_declared_by_name():
    """They cannot be hidden."""
    tests = "".join(file.read_text() for file in ROOT.glob("tests/**/*.py"))
    installed = [name for name in listed("debian-packages.txt") if is_available(f"deb:{name}")]
    undeclared = {name for name in installed if not programs_of(name) and f'"deb:{name}"' not in tests}
    assert undeclared <= {"fonts-dejavu-core"}  # Chromium depends on some font, and any will do


HALF_THERE = """
import pytest

def test_plain(): pass

@pytest.mark.needs("sh", "npm:not-installed")
def test_a_program_without_its_package(): assert False

@pytest.mark.needs("deb:not-installed")
def test_a_library(): assert False

@pytest.mark.needs("unshare")
def test_a_program_that_is_not_permitted(): assert False
"""


@pytest.mark.slow
@pytest.mark.parametrize(("required", "summary"), [("", "1 passed, 3 deselected"), ("1", "3 failed, 1 passed")])
def test_what_is_half_there_is_left_out_except_in_the_gate(tmp_path, required, summary):
    (tmp_path / "test_half.py").write_text(HALF_THERE)
    (tmp_path / "unshare").symlink_to(shutil.which("false"))
    env = {"PATH": f"{tmp_path}:{os.environ['PATH']}", "PYTHONPATH": str(ROOT), "REQUIRE_COUNTERPARTS": required}
    command = [sys.executable, "-m", "pytest", "--disable-plugin-autoload", "-p", "tests.support.programs", "-q"]
    done = subprocess.run(command, cwd=tmp_path, env=env, capture_output=True, text=True, check=False)
    assert summary in done.stdout
    assert ("left out: 1 that need npm:not-installed" in done.stdout) == (not required)
