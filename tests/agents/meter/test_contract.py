"""The contract of agents, on a simulated meter."""

from anyio.from_thread import start_blocking_portal

from kvagents.framework.testing.contract import CONTRACT
from kvagents.framework.testing.freshness import DEVICE_CONTRACT
from kvagents.meter.agent import Meter
from kvagents.meter.simulated import dsmr_frame, serve, with_noise
from kvnode.core.path import Path
from tests.support.agents import AgentBench, AgentContract


class MeterBench(AgentBench):
    bad_key = "port"
    power = port = 0
    _noise = b""
    _is_silent = False

    def open(self, stack):
        self._portal = stack.enter_context(start_blocking_portal())
        self.restore_bus()
        stack.callback(self.lose_bus)
        self.kind, self.reading = Meter(), Path(("home", self.name, "power"))
        self.good = {"port": f"127.0.0.1:{self.port}", "dest": f"home.{self.name}"}
        self.bad = {**self.good, "port": "ttyUSB0"}
        self.prompt = {"timeout": 2}

    def _frame(self):
        if self._is_silent:
            return b""
        noise, self._noise = self._noise, b""
        return noise + dsmr_frame(self.power, 1)

    def truth(self):
        return self.power

    def power_on(self):
        """The line shows a break, and then a telegram that is cut off after its power."""
        self._noise = b"\x00\xff" + dsmr_frame(9999, 1)[:-30]
        self.change()
        self._is_silent = False

    def fall_silent(self):
        self._is_silent = True

    def change(self):
        self.power += 1
        return self.power

    def normal_states(self):
        for state, power in (("importing", 900), ("balanced", 0), ("exporting", -900)):
            self.power = power
            yield state

    def lose_bus(self):
        self._task.cancel()

    def restore_bus(self):
        self._task, self.port = self._portal.start_task(serve, "127.0.0.1", self.port, with_noise(self._frame), 0.05)


class TestContract(AgentContract):
    bench_type = MeterBench
    checks = (*CONTRACT, *DEVICE_CONTRACT)
