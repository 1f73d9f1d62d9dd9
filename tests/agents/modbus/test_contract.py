"""The contract of agents, on the Modbus agent and the server of pymodbus."""

from __future__ import annotations

from contextlib import ExitStack

from kvagents.framework.testing.contract import CONTRACT, OUTPUT_CONTRACT
from kvagents.framework.testing.freshness import DEVICE_CONTRACT, DEVICE_OUTPUT_CONTRACT
from kvagents.framework.testing.habits import LATE_CONTRACT
from kvagents.modbus.agent import Modbus
from kvnode.core.path import Path
from kvnode.testing.processes import NodeProcess
from tests.agents.modbus.counterparts import SIZE, Server, Unit
from tests.support.agents import AgentBench, AgentContract
from tests.support.cables import leaves_nothing_for_tcp_to_deliver


class ModbusBench(AgentBench):
    report_s = 0.5
    bad_key = "register"
    commands = (5, 9)

    def __init__(self, node: NodeProcess, name: str) -> None:
        super().__init__(node, name)
        self.kind = Modbus()
        self.reading = Path(("home", name))

    def open(self, stack: ExitStack) -> None:
        self._unit = Unit()
        self._server = stack.enter_context(Server(self._unit))
        self.port = self._server.port
        self.good = {"host": self._server.address, "register": 7, "dest": str(self.reading), "interval": 0.1}
        self.bad = {**self.good, "register": -1}
        self.output = {"register": 8, "src": f"set.{self.name}"}
        self.prompt = {"timeout": 0.5}

    def truth(self) -> int:
        return self._unit.holding.get(7, 0)

    def power_on(self) -> None:
        """The unit restarts behind a gateway, so the connection stays."""
        self.change()
        self._unit.holding[8] = 0
        self._unit.mute.clear()
        self._unit.is_hung = False

    def fall_silent(self) -> None:
        self._unit.mute.update(range(SIZE))

    def override(self, command: int) -> None:
        self._unit.holding[8] = command

    def on_off(self):
        return {"expr": "value % 2 >= 1"}

    def change(self) -> int:
        self._unit.holding[7] = self._unit.holding.get(7, 100) + 1
        return self._unit.holding[7]

    def writes(self) -> int:
        return sum(function > 4 for function, _, _ in self._unit.requests)

    def obeyed(self) -> int | None:
        return self._unit.holding.get(8)

    def obey_late(self, delay_s: float) -> None:
        self.delay(self._unit, "store", delay_s)

    def hang(self) -> None:
        self._unit.is_hung = True

    @property
    def bindings(self):
        state_only = {"host": self.good["host"], "register": 7, "interval": 0.1, "src": "set", "state": "state"}
        return [{**self.good, "kind": "power"}, {**self.good, "src": True, "missing": 0xFFFF}, state_only]

    def normal_states(self):
        for state, word in (("running", 900), ("asleep", 0xFFFF), ("idle", 0)):
            self._unit.holding[7] = word
            yield state

    def lose_bus(self) -> None:
        self._server.stop()

    def restore_bus(self) -> None:
        self._server.start()


class TestContract(AgentContract):
    bench_type = ModbusBench
    gate_habits = LATE_CONTRACT
    checks = (*CONTRACT, *OUTPUT_CONTRACT, *DEVICE_CONTRACT, *DEVICE_OUTPUT_CONTRACT, leaves_nothing_for_tcp_to_deliver)
    backend = ("asyncio", {"use_uvloop": True})
