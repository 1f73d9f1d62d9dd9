"""A test that hangs fails by name, and does not stall the run."""

import os
import subprocess
import sys

import pytest

from tests.support.programs import ROOT

STUCK = """
import pytest, threading

@pytest.mark.timeout(0.5)
def test_stuck():
    try:
        threading.Event().wait()
    finally:
        threading.Event().wait(60)

def test_next(): pass
"""


@pytest.mark.slow
def test_a_test_that_outlives_its_timeout_is_ended(tmp_path):
    (tmp_path / "test_it.py").write_text(STUCK)
    command = [sys.executable, "-m", "pytest", "-n1", "-p", "tests.support.watchdog"]
    env = os.environ | {"PYTHONPATH": str(ROOT), "PYTEST_ADDOPTS": ""}
    done = subprocess.run(command, cwd=tmp_path, env=env, capture_output=True, text=True, check=False)
    assert "crashed while running 'test_it.py::test_stuck'" in done.stdout
    assert "1 failed, 1 passed" in done.stdout
    assert "in test_stuck" in done.stderr
