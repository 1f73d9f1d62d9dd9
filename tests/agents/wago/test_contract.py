"""The contract of agents, on a simulated controller."""

from __future__ import annotations

from contextlib import ExitStack
from unittest.mock import patch

from kvagents.framework.testing.contract import CONTRACT, OUTPUT_CONTRACT
from kvagents.framework.testing.freshness import DEVICE_CONTRACT, DEVICE_OUTPUT_CONTRACT
from kvagents.wago.agent import Wago
from kvagents.wago.simulated.daemon import Daemon, Monitor
from kvnode.core.path import Path
from tests.agents.wago.counterparts import listening
from tests.support.agents import AgentBench, AgentContract, spy_on
from tests.support.cables import leaves_nothing_for_tcp_to_deliver


class WagoBench(AgentBench):
    report_s = 0.3
    bad_key = "channel"
    commands = (True, False)

    def open(self, stack: ExitStack) -> None:
        self._controller = stack.enter_context(listening())
        self.port = int(self._controller.host.rpartition(":")[2])
        self.kind = Wago()
        self.reading = Path(("home", self.name))
        self.good = {"host": self._controller.host, "card": 1, "channel": 2, "dest": str(self.reading)}
        self.bad = {**self.good, "channel": 0}
        self._spy = stack.enter_context(spy_on(Daemon, "execute"))
        self.output = {"card": 2, "channel": 4, "mode": "write", "src": f"set.{self.name}"}
        self.prompt = {"ping": 1}
        self._hang = stack.enter_context(ExitStack())

    def truth(self) -> bool:
        return self._controller.daemon.levels[1, 2]

    def power_on(self) -> None:
        self._controller.power_on({(1, 2): not self.truth()})
        self._hang.close()

    def fall_silent(self) -> None:
        """The daemon hangs, while its kernel keeps the connections and accepts new ones."""
        self._hang.enter_context(patch.object(Monitor, "send"))
        self._hang.enter_context(patch.object(self._controller.daemon, "execute"))

    def override(self, command: bool) -> None:
        self._controller.set((2, 4), command)

    def on_off(self):
        return {}

    def change(self) -> bool:
        level = not self._controller.daemon.levels[1, 2]
        self._controller.set((1, 2), level)
        return level

    def writes(self) -> int:
        return sum(call.args[2][:1] in ("s", "c", "d") for call in self._spy.call_args_list)

    def obeyed(self) -> bool:
        return self._controller.daemon.levels[2, 4]

    def obey_late(self, delay_s: float) -> None:
        self.delay(self._controller.daemon, "set", delay_s)

    @property
    def bindings(self):
        output = {**self.good, **self.output}
        timed = [{**output, "mode": "oneshot", "t_on": 1}, {**output, "mode": "pulse", "t_on": 1, "t_off": 1}]
        return [self.good, {**self.good, "mode": "count", "dest": "home.count"}, output, *timed]

    def normal_states(self):
        for level in (True, False):
            self._controller.set((1, 2), level)
            self.override(level)
            yield f"input and output are {level}"

    def lose_bus(self) -> None:
        self._controller.stop()

    def restore_bus(self) -> None:
        self._controller.start()


class TestContract(AgentContract):
    bench_type = WagoBench
    checks = (*CONTRACT, *OUTPUT_CONTRACT, *DEVICE_CONTRACT, *DEVICE_OUTPUT_CONTRACT, leaves_nothing_for_tcp_to_deliver)
