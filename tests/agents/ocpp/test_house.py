"""A secured house from its files, with a wallbox that comes from another controller."""

import json
import subprocess
import sys
import tempfile
from pathlib import Path

import pytest

from kvnode.cli.processes.ports import free_port
from tests.house.test_up import Machine

pytestmark = [pytest.mark.integration, pytest.mark.timeout(400)]
HABITS = ("old-profile", "level-zero", "needs-start", "no-power", "extra-field", "ignores-triggers")


def test_a_limit_holds_in_a_wallbox_with_bad_habits():
    with tempfile.TemporaryDirectory(prefix="kv") as folder:  # short enough for sockets
        machine, house, port = Machine(Path(folder, "host"), "house"), Path(folder, "house"), free_port()
        house.mkdir()
        car = {"listen": f"127.0.0.1:{port}", "id": "garage", "dest": "home.car", "remote_start": True}
        (house / "house.yaml").write_text(f"agents:\n  ocpp: {json.dumps(car)}\n")
        command = [sys.executable, "-m", "kvagents.ocpp.simulated", f"--port={port}", "--house"]
        command += [f"--secrets={house}/secrets.yaml", *(f"--habit={habit}" for habit in HABITS)]
        with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as box:
            try:
                assert "dials" in box.stdout.readline()
                with machine.up(house, "--free-ports"):
                    assert "ocpp" in machine.kv("user", "list")
                    machine.until("home.car.power", str(6 * 690))
                    machine.kv("set", "home.car.limit", "8", "--timeout", "60")
                    machine.until("home.car.power", str(8 * 690))
            finally:
                box.terminate()
