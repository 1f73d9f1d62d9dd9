"""The contract of agents, on the HTTP agent and a local server."""

from kvagents.framework.testing.contract import CONTRACT, of_two_agents_on_one_bus_one_drives
from kvagents.framework.testing.freshness import DEVICE_CONTRACT
from kvagents.framework.testing.habits import HEALTHY_CONTRACT
from kvagents.framework.testing.http_server import LocalServer, Response
from kvagents.http.agent import Http
from kvnode.core.path import Path
from tests.support.agents import AgentBench, AgentContract

BOOTING = (
    None,
    Response(b"<h1>502 Bad Gateway</h1>", 502),
    Response(b"<html>Please wait</html>"),
    Response(b'{"power": 9', headers={"Content-Length": "15"}),
    Response({"power": None}),
)
"""The replies of a device while it starts, the fourth of them cut off."""


class HttpBench(AgentBench):
    report_s = 0.5
    bad_key = "url"

    def open(self, stack):
        self._power = 0
        self._is_up = True
        self._is_silent = False
        self._booting = []
        server = stack.enter_context(LocalServer(self._answer))
        self.kind, self.reading, self.options = Http(), Path(("home", self.name)), {"allow": server.host}
        self.good = {"url": server.url, "field": "power", "interval": 0.1, "dest": str(self.reading)}
        self.bad = {**self.good, "url": server.host}

    def _answer(self, _):
        """A gateway goes on answering when the device behind it is gone."""
        if not self._is_up:
            return None
        if self._booting:
            return self._booting.pop(0)
        return Response({"power": None if self._is_silent else self._power})

    def truth(self):
        return self._power

    def power_on(self):
        self.change()
        self._booting = list(BOOTING)
        self._is_silent = False

    def fall_silent(self):
        self._is_silent = True

    def on_off(self):
        return {"expr": "value % 2 >= 1"}

    def change(self):
        self._power += 1
        return self._power

    def normal_states(self):
        for state, power in (("producing", 900), ("asleep, as an inverter at night", None), ("idle", 0)):
            self._power = power
            yield state

    def lose_bus(self):
        self._is_up = False

    def restore_bus(self):
        self._is_up = True


class TestContract(AgentContract):
    bench_type = HttpBench
    gate_habits = HEALTHY_CONTRACT
    checks = tuple(check for check in (*CONTRACT, *DEVICE_CONTRACT) if check is not of_two_agents_on_one_bus_one_drives)
