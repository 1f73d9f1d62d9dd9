"""The contract of agents, on a simulated board."""

from __future__ import annotations

import tempfile
from contextlib import ExitStack
from pathlib import Path as FilePath

from kvagents.framework.testing.contract import CONTRACT, OUTPUT_CONTRACT, of_two_agents_on_one_bus_one_drives
from kvagents.framework.testing.freshness import (
    DEVICE_CONTRACT,
    output_is_true_after_power_on,
    silent_device_is_not_fresh,
)
from kvagents.satellite.agent import Satellite
from kvagents.satellite.layout import Wiring, encode
from kvagents.satellite.simulated import SimulatedBoard
from kvnode.core.path import Path
from tests.support.agents import AgentBench, AgentContract


class SatelliteBench(AgentBench):
    kind = Satellite()
    report_s = 0.3
    bad_key = "pin"
    commands = (True, False)

    def open(self, stack: ExitStack) -> None:
        folder = FilePath(stack.enter_context(tempfile.TemporaryDirectory()))
        self._board = SimulatedBoard(folder, folder / "tty")
        self._board.flash(self.name)
        self._board.garbles_every = 9
        (folder / "config.a").write_bytes(encode([Wiring.of("input", {}, 1)], [], 0))  # saves a restart
        stack.enter_context(self._board)
        self.reading = Path(("home", self.name))
        self.good = {"port": str(self._board.port), "driver": "input", "pin": 1, "dest": str(self.reading)}
        self.bad = {**self.good, "pin": -1}
        self.output = {"driver": "relay", "pin": 2, "src": f"set.{self.name}"}

    def on_off(self):
        return {}

    def change(self) -> bool:
        self._board[1] ^= 1
        return bool(self._board[1])

    def truth(self) -> bool:
        return bool(self._board[1])

    def power_on(self) -> None:
        self._board.unplug()
        self._board.cut = False
        self._board[2] = 0  # without waiting for its start
        self.change()
        self._board.plug()

    def fall_silent(self) -> None:
        """Its USB adapter stays."""
        self._board.cut = True

    def obeyed(self) -> bool:
        return bool(self._board[2])

    def normal_states(self):
        for _ in range(2):
            yield f"the input is {self.change()}"

    def lose_bus(self) -> None:
        self._board.unplug()

    def restore_bus(self) -> None:
        self._board.plug()


class TestContract(AgentContract):
    bench_type = SatelliteBench
    # A board answers only to the agent in its name.
    checks = tuple(one for one in (*CONTRACT, *OUTPUT_CONTRACT) if one is not of_two_agents_on_one_bus_one_drives)
    checks += (*DEVICE_CONTRACT, output_is_true_after_power_on)
    proofs = (silent_device_is_not_fresh,)
