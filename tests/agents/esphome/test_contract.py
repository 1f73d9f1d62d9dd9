"""The contract of agents, with a board that is bound by hand."""

from __future__ import annotations

import math
from contextlib import ExitStack

from kvagents.esphome.agent import Esphome
from kvagents.framework.testing.contract import CONTRACT, OUTPUT_CONTRACT, of_two_agents_on_one_bus_one_drives
from kvagents.framework.testing.freshness import DEVICE_CONTRACT, DEVICE_OUTPUT_CONTRACT
from kvnode.core.path import Path
from tests.agents.esphome.fake_board import FakeBoard
from tests.support.agents import AgentBench, AgentContract
from tests.support.cables import leaves_nothing_for_tcp_to_deliver


class EsphomeBench(AgentBench):
    bad_key = "port"
    commands = (40, 60)

    def open(self, stack: ExitStack) -> None:
        self._board = FakeBoard()
        self._board.start()
        stack.callback(self._board.stop)
        self.port = self._board.port
        self.kind = Esphome()
        self.reading = Path((self.name, "level"))
        self.good = {"host": "127.0.0.1", "port": self._board.port, "discovery": False}
        self.good |= {"entity": "level", "dest": str(self.reading)}
        self.bad = {**self.good, "port": "api"}
        self.output = {"src": f"{self.reading}.set"}
        self.prompt = {"stale_after": 3}

    def truth(self) -> float:
        return self._board.level

    def power_on(self) -> None:
        """A number that is not restored starts at its initial value."""
        self._board.stop()
        self._board.level = 0
        self._board.is_booting = True
        self._board.start()

    def fall_silent(self) -> None:
        """When a sensor dies, its board goes on, and gives each new client the last state. It never repeats one."""

    def override(self, command: float) -> None:
        self._board.set(command)

    def on_off(self):
        return {"expr": "value % 2 >= 1", "inverse": "value * 1"}

    def change(self) -> float:
        return self._board.set(self._board.level + 1)

    def obey_late(self, delay_s: float) -> None:
        self.delay(self._board, "set", delay_s)

    @property
    def bindings(self):
        return [self.good, {**self.good, **self.output}]

    def normal_states(self):
        for state, level in (("without a value", math.nan), ("at zero", 0)):
            self._board.set(level)
            yield state

    def lose_bus(self) -> None:
        self._board.stop()

    def restore_bus(self) -> None:
        self._board.start()

    def writes(self) -> int:
        names = [type(request).__name__ for request in self._board.requests]
        return sum(name.endswith("CommandRequest") or name == "GetTimeResponse" for name in names)

    def obeyed(self) -> float:
        return self._board.level


class TestContract(AgentContract):
    bench_type = EsphomeBench
    backend = ("asyncio", {})
    checks = (
        *(check for check in CONTRACT if check is not of_two_agents_on_one_bus_one_drives),
        *OUTPUT_CONTRACT,
        *DEVICE_CONTRACT,
        *DEVICE_OUTPUT_CONTRACT,
        leaves_nothing_for_tcp_to_deliver,
    )
