"""The contract of agents, on a simulated GX device over D-Bus and over MQTT."""

from functools import partial
from pathlib import Path as FilePath
from tempfile import TemporaryDirectory
from unittest.mock import patch

import pytest

from kvagents.dbus.access import Address
from kvagents.dbus.agent import Dbus
from kvagents.dbus.simulated import SETPOINT, Driver
from kvagents.framework.testing.contract import CONTRACT, OUTPUT_CONTRACT
from kvagents.framework.testing.freshness import DEVICE_CONTRACT, DEVICE_OUTPUT_CONTRACT
from kvnode.core.path import Path
from kvnode.testing.processes import free_port
from tests.agents.dbus.counterparts import Gx
from tests.support.agents import AgentBench, AgentContract, spy_on
from tests.support.cables import leaves_nothing_for_tcp_to_deliver

pytestmark = pytest.mark.needs("dbus-daemon")


class DbusBench(AgentBench):
    bad_key = "item"
    commands = (-500, 900)

    def open(self, stack):
        self.kind, self.reading, self._soc = Dbus(), Path(("home", self.name)), 0.0
        self.gx = stack.push(Gx())
        self.good = {"bus": self.restore_bus(), "item": "battery/512/Soc", "dest": str(self.reading)}
        self.port = Address.parse(self.good["bus"]).port
        self.bad = {**self.good, "item": "battery/#"}
        self._spy = stack.enter_context(spy_on(Driver, "answer"))
        self.output = {"item": f"vebus/276{SETPOINT}", "src": f"set.{self.name}"}

    def on_off(self):
        return {"expr": "value % 2 >= 1"}

    def change(self):
        self._soc += 1
        self.gx.update("battery", {"/Soc": self._soc})
        return self._soc

    def truth(self):
        return self.gx.drivers["battery"].values["/Soc"]

    def power_on(self):
        self.lose_bus()
        self.restore_bus()

    def fall_silent(self):
        self.gx.lose_device("battery")

    def override(self, command):
        self.gx.update("vebus", {SETPOINT: command})

    def writes(self) -> int:
        return sum(call.args[1].member in ("SetValue", "AddSetting") for call in self._spy.call_args_list)

    def obeyed(self):
        return self.gx.drivers["vebus"].values[SETPOINT]

    def obey_late(self, delay_s):
        inverter = self.gx.drivers["vebus"]
        self.delay(inverter, "update", delay_s, partial(self.gx.call, inverter.update))

    def hang(self):
        self.stack.enter_context(patch("kvagents.dbus.bus.TIMEOUT_S", 2))
        self.gx.hang("battery")

    @property
    def bindings(self):
        override = {"bus": self.good["bus"], "item": f"vebus/276{SETPOINT}", "src": "set"}
        return [
            {**self.good, "item": "battery/512/TimeToGo"},
            {**override, "dest": "home.override"},
            {**override, "state": "home.state"},
            {"bus": self.good["bus"], "dest": "home.mirror"},
        ]

    def normal_states(self):
        for state, value in (("discharging, with an override", 3000), ("charging, and released", None)):
            self.gx.update("battery", {"/TimeToGo": value})
            self.gx.update("vebus", {SETPOINT: value})
            yield state

    def lose_bus(self):
        self.gx.close()

    def restore_bus(self):
        self.gx.boot()
        return self.gx.bus


class MqttBench(DbusBench):
    report_s = 0.3

    def open(self, stack):
        self._broker = FilePath(stack.enter_context(TemporaryDirectory())), free_port()
        stack.enter_context(patch.multiple("kvagents.dbus.venus_mqtt", PROBE_S=1, FIRST_PROBE_S=3))
        super().open(stack)

    def hang(self):
        self.gx.hung.add("battery")

    def restore_bus(self):
        self.gx.boot()
        return self.gx.start_broker(*self._broker)


class TestContract(AgentContract):
    bench_type = DbusBench
    checks = (*CONTRACT, *OUTPUT_CONTRACT, *DEVICE_CONTRACT, *DEVICE_OUTPUT_CONTRACT, leaves_nothing_for_tcp_to_deliver)
    backend = ("asyncio", {"use_uvloop": True})


@pytest.mark.proof
@pytest.mark.needs("mosquitto")
class TestContractOverMqtt(TestContract):
    bench_type = MqttBench
