"""Real hosts die in turn, under real devices: ``make proof-failover``. RUNS sets how often each fault strikes."""

from __future__ import annotations

import os
import subprocess
import sys

import pytest

from tests.support.zigbee2mqtt import NEEDS


@pytest.mark.proof
@NEEDS
@pytest.mark.needs("knxd", "knxtool", "unshare", "nsenter", "ip", "chromium")
@pytest.mark.timeout(3600)
@pytest.mark.parametrize("hosts", [2, 3])
def test_any_one_host_can_die(hosts: int, capfd: pytest.CaptureFixture[str]) -> None:
    apart = ["unshare", "--net", "--pid", "--fork", "--mount-proc", "--kill-child"]
    command = [*apart, sys.executable, "-m", "tests.failover.tour", str(hosts), os.environ.get("RUNS", "5")]
    with capfd.disabled():  # the tour reports each step
        done = subprocess.run(command, stderr=subprocess.PIPE, text=True, check=False)
    assert done.returncode == 0, done.stderr
