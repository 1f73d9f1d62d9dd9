"""The contract of agents, on a simulated wallbox."""

from pathlib import Path as FilePath
from tempfile import TemporaryDirectory
from unittest.mock import patch

from anyio.from_thread import start_blocking_portal

from kvagents.framework.testing.contract import CONTRACT, OUTPUT_CONTRACT
from kvagents.framework.testing.freshness import DEVICE_CONTRACT, output_is_true_after_power_on
from kvagents.ocpp import attendant
from kvagents.ocpp.agent import Ocpp
from kvagents.ocpp.simulated import Wallbox
from kvnode.cli.processes.ports import free_port
from kvnode.core.path import Path
from kvnode.data.clock import SYSTEM
from tests.support.agents import AgentBench, AgentContract


class OcppBench(AgentBench):
    bad_key = "listen"
    commands = (10, 8)
    can_read_output = False

    def open(self, stack):
        self._stack = stack
        folder = stack.enter_context(TemporaryDirectory())
        secrets = FilePath(folder, "secrets.yaml")
        secrets.write_text("garage: {password: sesame}")
        secrets.chmod(0o600)
        self.environ = {"STATE_DIRECTORY": folder}
        stack.enter_context(patch.dict("os.environ", self.environ))
        self._portal = stack.enter_context(start_blocking_portal())
        self._box, self._port = Wallbox("garage", "sesame", 0.2), free_port()
        self.restore_bus()
        stack.callback(self.lose_bus)
        self.kind, self.reading = Ocpp(), Path(("home", self.name, "soc"))
        self.good = {"listen": f"127.0.0.1:{self._port}", "id": "garage", "dest": f"home.{self.name}"}
        self.bad = {**self.good, "listen": "no such host"}
        self.output = {"src": f"set.{self.name}"}

    def change(self):
        self._box.soc += 1
        return self._box.soc

    def truth(self):
        return self._box.soc

    def power_on(self):
        self.lose_bus()
        self._box.power_on()
        self.change()
        self.restore_bus()

    def fall_silent(self):
        self._stack.enter_context(patch.multiple(attendant, LIVE_STALE_S=2.0, IDLE_EVERY_S=0.2))
        self._box.has_meter = False

    def obeyed(self):
        return self._box.limit(SYSTEM.now())

    def obey_late(self, delay_s):
        self.delay(self._box, "_keep", delay_s)

    def normal_states(self):
        for state in ("SuspendedEV", "Finishing", "Available", "Reserved", "Unavailable", "Preparing", "Charging"):
            self._box.state = state
            yield state

    def lose_bus(self):
        self._task.cancel()

    def restore_bus(self):
        self._task = self._portal.start_task_soon(self._box.run, "127.0.0.1", self._port)


class TestContract(AgentContract):
    bench_type = OcppBench
    backend = ("asyncio", {})
    # A wallbox has one central system, so no other master sets its limit.
    checks = (*CONTRACT, *OUTPUT_CONTRACT, *DEVICE_CONTRACT, output_is_true_after_power_on)
