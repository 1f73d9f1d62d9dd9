"""A simulated GPIO chip, whose relay closes its contact."""

import subprocess
import sys

import pytest

from kvnode.testing.processes import environment, free_port


class Chip:
    def __init__(self):
        self.port = free_port()
        self.name = f"sim:127.0.0.1:{self.port}"
        self.plug()

    def plug(self):
        command = [sys.executable, "-m", "kvagents.gpio.simulated", "--port", str(self.port)]
        self._process = subprocess.Popen(command, env=environment(), stdout=subprocess.PIPE)
        self._process.stdout.readline()

    def unplug(self):
        self._process.kill()
        self._process.wait()
        self._process.stdout.close()


@pytest.fixture
def chip():
    plugged = Chip()
    yield plugged
    plugged.unplug()
