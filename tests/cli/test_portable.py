"""Commands load without the modules that Python lacks on Windows."""

import subprocess
import sys

import pytest

LOAD_ALL = """
import importlib.metadata, sys
sys.modules.update(dict.fromkeys(["fcntl", "grp", "pwd", "resource", "termios", "uvloop"]))
import kvnode.cli.main, kvnode.client.sync
for entry in importlib.metadata.entry_points(group="kvnode.commands"):
    print(entry.load().name)
"""


@pytest.mark.slow
def test_commands_load_without_unix_modules() -> None:
    done = subprocess.run([sys.executable, "-c", LOAD_ALL], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    assert {"agent", "modbus", "mqtt"} <= set(done.stdout.split())
