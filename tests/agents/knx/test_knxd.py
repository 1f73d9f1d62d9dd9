"""The agent on a real KNX bus, as far as one can be had without wires: `make proof-knx`."""

from __future__ import annotations

import os
import subprocess
import sys

import pytest


@pytest.mark.proof
@pytest.mark.needs("knxd", "knxtool", "unshare", "ip")
@pytest.mark.timeout(300)
@pytest.mark.parametrize("program", ["with_knxd", "with_routing", "with_two_leads"])
def test_in_a_network_of_its_own(program: str, capsys: pytest.CaptureFixture[str]) -> None:
    command = ["unshare", "--net", sys.executable, "-m", f"tests.agents.knx.{program}"]
    done = subprocess.run(
        command, env={**os.environ, "KNX_NAMESPACE": "1"}, capture_output=True, text=True, check=False
    )
    assert done.returncode == 0, done.stderr[-4000:]
    with capsys.disabled():
        sys.stdout.write(f"\n{done.stdout}")
