"""Real firmware in secured houses: ``make proof-esphome``. Each tour has a network of its own, which needs root."""

from __future__ import annotations

import subprocess
import sys

import pytest

from tests.agents.esphome.proof.build import firmware


@pytest.mark.proof
@pytest.mark.needs("g++", "micromamba", "unshare", "nsenter", "ip")
@pytest.mark.timeout(1800)
@pytest.mark.parametrize("tour", ["life_of_a_board", "takeover", "fifty_boards"])
def test_tour(tour: str, capfd: pytest.CaptureFixture[str]) -> None:
    for name in ("mains", "battery"):
        firmware(name)
    apart = ["unshare", "--net", "--pid", "--fork", "--mount-proc", "--kill-child"]
    command = [*apart, sys.executable, "-m", "tests.agents.esphome.proof.tours", tour]
    with capfd.disabled():  # a tour prints what it measures
        done = subprocess.run(command, stderr=subprocess.PIPE, text=True, check=False)
    assert done.returncode == 0, done.stderr
