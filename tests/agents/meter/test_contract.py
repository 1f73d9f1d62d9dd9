"""The contract of agents, on a simulated meter."""

from anyio.from_thread import start_blocking_portal

from kvagents.meter.agent import Meter
from kvagents.meter.simulated import dsmr_frame, serve
from kvnode.core.path import Path
from tests.support.agents import AgentBench, AgentContract


class MeterBench(AgentBench):
    bad_key = "port"
    power = port = 0

    def open(self, stack):
        self._portal = stack.enter_context(start_blocking_portal())
        self.restore_bus()
        stack.callback(self.lose_bus)
        self.kind, self.reading = Meter(), Path(("home", self.name, "power"))
        self.good = {"port": f"127.0.0.1:{self.port}", "dest": f"home.{self.name}"}
        self.bad = {**self.good, "port": "ttyUSB0"}

    def change(self):
        self.power += 1
        return self.power

    def lose_bus(self):
        self._task.cancel()

    def restore_bus(self):
        self._task, self.port = self._portal.start_task(
            serve, "127.0.0.1", self.port, lambda: dsmr_frame(self.power, 1), 0.05
        )


class TestContract(AgentContract):
    bench_type = MeterBench
