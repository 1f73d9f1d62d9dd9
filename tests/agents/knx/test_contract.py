"""The contract of agents, on the KNX agent and a simulated installation."""

from __future__ import annotations

from contextlib import ExitStack

from kvagents.framework.testing.contract import CONTRACT, OUTPUT_CONTRACT
from kvagents.framework.testing.freshness import DEVICE_CONTRACT, DEVICE_OUTPUT_CONTRACT, silent_device_is_not_fresh
from kvagents.knx.agent import Knx
from kvagents.knx.datapoints import Datapoint, address_number
from kvnode.core.path import Path
from kvnode.testing.processes import NodeProcess
from tests.agents.knx.counterparts import Simulated
from tests.support.agents import AgentBench, AgentContract
from tests.support.lag import Lag


class KnxBench(AgentBench):
    bad_key = "dpt"
    commands = (5, 9)

    def __init__(self, node: NodeProcess, name: str) -> None:
        super().__init__(node, name)
        self.kind = Knx()
        self.reading = Path(("home", name))
        self._level = 100

    def open(self, stack: ExitStack) -> None:
        self._bus = stack.enter_context(Simulated(repeats_frames=True))
        self._bus.house.values[address_number("4/0/3")] = Datapoint("7.001").encode(0)
        self.prompt = {"read": 0.2}
        self.good = {"host": self._bus.address, "address": "4/0/1", "dpt": "7.001", "dest": str(self.reading)}
        self.bad = {**self.good, "dpt": "99.123"}
        self.output = {"address": "4/0/2", "state_address": "4/0/3", "dpt": "7.001", "src": f"set.{self.name}"}

    def on_off(self):
        return {"expr": "value % 2 >= 1"}

    def change(self) -> int:
        self._level += 1
        self._bus.say("4/0/1", Datapoint("7.001").encode(self._level))
        return self._level

    def truth(self) -> int:
        return self._level

    def power_on(self) -> None:
        self._level += 1
        self._bus.house.values[address_number("4/0/1")] = Datapoint("7.001").encode(self._level)
        self._bus.house.power_on()

    def fall_silent(self) -> None:
        self._bus.house.silent.add(address_number("4/0/1"))

    def override(self, command: int) -> None:
        self._bus.say("4/0/2", Datapoint("7.001").encode(command))

    def writes(self) -> int:
        return sum(payload is not None for _, payload in self._bus.house.telegrams)

    def obeyed(self) -> int | None:
        payload = self._bus.house.values.get(address_number("4/0/2"))
        return None if payload is None else Datapoint("7.001").decode(payload)

    def obey_late(self, delay_s: float) -> None:
        gateway = self._bus._gateway
        obey = gateway._obey
        lag = Lag(self.stack, delay_s)

        async def obey_later(address, payload):
            if address in self._bus.house.reports:
                lag.call(self._bus._portal.call, obey, address, payload)
            else:
                await obey(address, payload)

        gateway._obey = obey_later

    @property
    def bindings(self):
        return [self.good, {**self.good, **self.output}]

    def normal_states(self):
        yield "without a read flag"
        self.change()
        self.override(self.commands[0])
        yield "operated at the wall"

    def lose_bus(self) -> None:
        self._bus.stop()

    def restore_bus(self) -> None:
        self._bus.start()


class TestContract(AgentContract):
    bench_type = KnxBench
    checks = (*CONTRACT, *OUTPUT_CONTRACT, *DEVICE_CONTRACT, *DEVICE_OUTPUT_CONTRACT)
    proofs = (silent_device_is_not_fresh,)  # test_silence.py has it in virtual time
    backend = ("asyncio", {"use_uvloop": True})
