"""The contract of agents. It provides no points and dials no bus, so those checks do not apply."""

from __future__ import annotations

import json
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from pathlib import Path as FilePath
from threading import Event

from aiohomekit.exceptions import HomeKitException

from kvagents.framework.testing import contract
from kvagents.homekit.agent import HomeKit
from kvnode.cli.processes.ports import free_port
from kvnode.client import sync
from kvnode.core.path import Path
from kvnode.testing.processes import NodeProcess
from tests.agents.homekit.phone import phone
from tests.support.agents import AgentBench, AgentContract

IDENTITY = json.loads((FilePath(__file__).parent / "identity.json").read_text())
"""An entry below ``@.homekit`` in its first format, and the keys of its phone."""


class HomeKitBench(AgentBench):
    """A paired phone keeps setting a dimmer, each time in a new session."""

    bad_key = "listen"

    def __init__(self, node: NodeProcess, name: str) -> None:
        super().__init__(node, name)
        self.kind = HomeKit()
        self._port = free_port()
        self.reading = Path((name, "lamp"))
        self.good = {"pattern": f"{name}.#", "listen": f"127.0.0.1:{self._port}"}
        self.bad = {**self.good, "listen": "[::]:1"}
        self._level = 1

    def open(self, stack: ExitStack) -> None:
        threads, is_over = stack.enter_context(ThreadPoolExecutor()), Event()
        self.start_node()
        threads.submit(self._prepare).result()
        stack.callback(threads.submit(self._tap, is_over).result)
        stack.callback(is_over.set)

    def _prepare(self) -> None:
        with sync.connect(self.address) as kv:
            kv.set(f"@.about.{self.reading}", {"kind": "brightness", "name": "Lamp"})
            for name in (self.name, f"{self.name}2"):
                kv.set(f"@.homekit.{name}", IDENTITY["entry"])

    def _tap(self, is_over: Event) -> None:
        keys = IDENTITY["phone"] | {"AccessoryPort": self._port}
        with phone() as iphone:
            while not is_over.wait(0.1):
                if iphone.dial(keys) and "Lamp" in iphone.numbers:
                    with suppress(OSError, HomeKitException):
                        iphone.write("Lamp", BRIGHTNESS=self._level)

    def change(self) -> int:
        self._level = self._level % 100 + 1
        return self._level

    def lose_bus(self) -> None:
        raise NotImplementedError

    restore_bus = lose_bus


class TestContract(AgentContract):
    bench_type = HomeKitBench
    backend = ("asyncio", {})
    checks = (
        contract.survives_a_restart_of_its_node,
        contract.is_told_of_a_bad_configuration_and_takes_a_good_one,
        contract.ends_in_order_on_sigterm,
        contract.of_two_instances_one_drives,
        contract.of_two_agents_on_one_bus_one_drives,
    )
