"""The contract of agents, on a simulated chip."""

from __future__ import annotations

from contextlib import ExitStack

from kvagents.framework.testing.contract import CONTRACT, OUTPUT_CONTRACT, of_two_agents_on_one_bus_one_drives
from kvagents.framework.testing.freshness import DEVICE_CONTRACT, DEVICE_OUTPUT_CONTRACT
from kvagents.gpio.agent import Gpio
from kvnode.core.path import Path
from kvnode.testing.processes import NodeProcess
from tests.agents.gpio.counterparts import SimulatedBoard
from tests.support.agents import AgentBench, AgentContract
from tests.support.lag import Lag


class GpioBench(AgentBench):
    report_s = 0.2
    bad_key = "line"
    commands = (True, False)

    def __init__(self, node: NodeProcess, name: str) -> None:
        super().__init__(node, name)
        self.kind = Gpio(look_s=0.1)
        self.reading = Path(("home", name))

    def open(self, stack: ExitStack) -> None:
        self._board = stack.enter_context(SimulatedBoard())
        self._level = False
        self.good = {"chip": self._board.name, "line": 1, "dest": str(self.reading)}
        self.bad = {**self.good, "line": -1}
        self.output = {"line": 2, "mode": "write", "src": f"set.{self.name}"}

    def on_off(self):
        return {}

    def change(self) -> bool:
        self._level = not self._level
        self._board.pull(1, self._level)
        return self._level

    def truth(self) -> bool:
        return self._level

    def power_on(self) -> None:
        self._board.unplug()
        self._board.chip.power_on()
        self._level = not self._level
        self._board.chip.pull(1, self._level)
        self._board.plug()

    def fall_silent(self) -> None:
        self._board.chip.is_silent = True

    def override(self, command: bool) -> None:
        self._board.chip.override(2, command)

    def obeyed(self) -> bool:
        return self._board.chip.level(2)

    def obey_late(self, delay_s: float) -> None:
        chip = self._board.chip
        answer = chip.answer
        lag = Lag(self.stack, delay_s)

        def answer_early(owner, asked):
            return lag.call(chip.override, 2, asked["active"]) if asked["do"] == "set" else answer(owner, asked)

        chip.answer = answer_early

    @property
    def bindings(self):
        inputs = [{**self.good, "mode": mode, "dest": f"home.{mode}"} for mode in ("read", "count", "button")]
        return [*inputs, {**self.good, **self.output}]

    def normal_states(self):
        for level in (True, False):
            self._board.pull(1, level)
            self.override(level)
            yield f"input and output are {level}"

    def lose_bus(self) -> None:
        self._board.unplug()

    def restore_bus(self) -> None:
        self._board.plug()


class TestContract(AgentContract):
    bench_type = GpioBench
    checks = tuple(
        check
        for check in (*CONTRACT, *OUTPUT_CONTRACT, *DEVICE_CONTRACT, *DEVICE_OUTPUT_CONTRACT)
        if check is not of_two_agents_on_one_bus_one_drives
    )  # agents share a chip, and the kernel lets only one have a line
