"""The contract of agents, on the 1-Wire agent and a simulated owserver."""

from __future__ import annotations

from contextlib import ExitStack

from kvagents.framework.testing.contract import CONTRACT, OUTPUT_CONTRACT
from kvagents.framework.testing.freshness import DEVICE_CONTRACT, DEVICE_OUTPUT_CONTRACT
from kvagents.framework.testing.habits import HUNG_CONTRACT
from kvagents.onewire.agent import OneWire
from kvagents.onewire.model import Rom
from kvagents.onewire.simulated.chips_io import Switch2
from kvagents.onewire.simulated.tree import SimulatedBus
from kvnode.core.path import Path
from kvnode.testing.processes import NodeProcess
from tests.agents.onewire.counterparts import COLD, WARM, simulated
from tests.support.agents import AgentBench, AgentContract, spy_on

PINS = Rom.parse("3A.67452301EF11")


class OneWireBench(AgentBench):
    report_s = 0.8
    bad_key = "interval"
    commands = (True, False)

    def __init__(self, node: NodeProcess, name: str) -> None:
        super().__init__(node, name)
        self.kind = OneWire()
        self.dest = Path(("home", name))
        self.reading = self.dest / str(WARM)

    def open(self, stack: ExitStack) -> None:
        self._bus = stack.enter_context(simulated())
        self.good = {"server": self._bus.address, "dest": str(self.dest), "interval": 0.1, "precision": 9}
        self.bad = {**self.good, "interval": "often"}
        self.prompt = {"rescan": 1}
        self._spy = stack.enter_context(spy_on(SimulatedBus, "write"))
        self.output = {"device": str(PINS), "attr": "PIO.B", "src": f"set.{self.name}"}
        self._switch = Switch2(PINS)
        assert self._bus.plug is not None
        assert self._bus.unplug is not None
        self._bus.plug(self._switch)
        self._bus.unplug(COLD)  # its conversion takes 0.75 s, for which the others would wait
        self._bus.celsius[WARM] = 81.0  # near the power-on value
        self._thermometer = self._bus.unplug(WARM)
        self._bus.plug(self._thermometer)

    def on_off(self):
        return {"device": str(WARM), "dest": str(self.reading), "expr": "value % 2 >= 1", "kind": "problem"}

    def change(self) -> float:
        self._bus.celsius[WARM] = self._bus.celsius[WARM] // 1 + 1.5
        return self._bus.celsius[WARM]

    def truth(self) -> float:
        return self._bus.celsius[WARM]

    def power_on(self) -> None:
        self.change()
        self._thermometer.has_supply = True
        self._bus.plug(self._thermometer)
        self._bus.plug(self._switch)

    def fall_silent(self) -> None:
        self._bus.unplug(WARM)

    def override(self, command: bool) -> None:
        self._switch.set_outputs(0b01 if command else 0b11)

    def writes(self) -> int:
        """The start of a conversion asks for a state."""
        return sum("simultaneous" not in call.args[1] for call in self._spy.call_args_list)

    def obeyed(self) -> bool:
        return self._switch.outputs == 0b01

    def obey_late(self, delay_s: float) -> None:
        self.delay(self._switch, "set_outputs", delay_s)

    def hang(self) -> None:
        self._thermometer.has_supply = False

    def normal_states(self):
        for celsius in (85.0, 0.0, -55.0, 125.0):
            self._bus.celsius[WARM] = celsius
            yield f"{celsius} degC"

    def lose_bus(self) -> None:
        self._bus.kill()

    def restore_bus(self) -> None:
        self._bus.start()


class ReadBackBench(OneWireBench):
    """Its switch has a ``state``, and no ``dest``."""

    hang = normal_states = on_off = None  # it has no thermometer

    def open(self, stack: ExitStack) -> None:
        super().open(stack)
        self.good = {key: value for key, value in self.good.items() if key != "dest"}
        self.output = {**self.output, "state": str(self.dest)}


class TestReadBack(AgentContract):
    bench_type = ReadBackBench
    checks = DEVICE_OUTPUT_CONTRACT
    backend = ("asyncio", {"use_uvloop": True})


class TestContract(AgentContract):
    bench_type = OneWireBench
    gate_habits = HUNG_CONTRACT
    checks = (*CONTRACT, *OUTPUT_CONTRACT, *DEVICE_CONTRACT, *DEVICE_OUTPUT_CONTRACT)
    backend = ("asyncio", {"use_uvloop": True})
