"""Channels on a real port with fake hardware."""

import json

from fakes import world

from kvsat.board.channels import Channels
from kvsat.board.startup import load
from kvsat.ports import esp32


class Rig(Channels):
    def __init__(self, *lines, safe=False, port=esp32, host_required=0):
        super().__init__(port.Port())
        load(self, map(json.dumps, ([sum(len(line[2]) for line in lines), host_required],) + lines), safe)

    def after(self, ms, silence=0, stopping=False):
        """Let time pass, and return the values."""
        for delta in (0, 0, ms, 0):
            world.ticks += delta
            self.settled = self.step(self.port.now(), silence, stopping)
        return self.values
