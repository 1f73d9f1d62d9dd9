"""The contract of agents. What this one reads and writes is the tree, so there is no bus to lose."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import anyio

from kvagents.framework.testing.contract import (
    ends_in_order_on_sigterm,
    is_told_of_a_bad_configuration_and_takes_a_good_one,
    of_two_agents_on_one_bus_one_drives,
    of_two_instances_one_drives,
)
from kvagents.framework.toolbox.topics import message_path
from kvagents.hass.agent import Hass
from kvagents.hass.messages import messages_of
from kvnode.client import connect
from kvnode.testing.processes import NodeProcess
from tests.agents.hass.house import show
from tests.support.agents import AgentBench, AgentContract


class HassBench(AgentBench):
    """People give a lamp one name after the other; each is to stand in the discovery message."""

    bad_key = "form"

    def __init__(self, node: NodeProcess, name: str) -> None:
        super().__init__(node, name)
        self.kind = Hass(digest_s=0.05)
        self.good = {"pattern": f"{name}.#", "prefix": name}
        self.bad = {**self.good, "form": "square"}
        self.reading = message_path(f"{name}/device/kv_{name.replace('_', '-')}/config")
        self._names = 0

    def open(self, stack: ExitStack) -> None:
        pass

    def change(self) -> str:
        self._names += 1
        lamp, about = f"{self.name}.lamp", {"kind": "switch", "name": f"Lamp {self._names}"}
        with ThreadPoolExecutor() as threads:  # an event loop runs here already
            threads.submit(anyio.run, self._say, f"@.about.{lamp}", about).result()
        (message,) = messages_of(show({}, {lamp: about}), self.name, form="device").values()
        return message.payload()

    async def _say(self, path: str, about: dict[str, str]) -> None:
        async with connect(self.address, author="people") as kv:
            await kv.set(path, about)

    def lose_bus(self) -> None:
        raise NotImplementedError

    restore_bus = lose_bus


class TestContract(AgentContract):
    bench_type = HassBench
    checks = (
        is_told_of_a_bad_configuration_and_takes_a_good_one,
        ends_in_order_on_sigterm,
        of_two_instances_one_drives,
        of_two_agents_on_one_bus_one_drives,
    )
