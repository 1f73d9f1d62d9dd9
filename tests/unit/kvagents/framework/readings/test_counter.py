"""A counter that starts from an outdated total, as on a host that was restored from a backup."""

from __future__ import annotations

from functools import partial
from pathlib import Path as FilePath
from typing import ClassVar

import anyio
import pytest

from kvagents.framework import AgentKind, Config, Input, Link, Plan
from kvagents.framework.machine import Machine
from kvagents.framework.planning.convert import IDENTITY
from kvagents.framework.planning.deadband import Filter
from kvagents.framework.running.agent import Agent
from kvagents.framework.toolbox.counter import Counter, Counting, Totals
from kvnode.core.path import Path
from kvnode.transport.memory import MemoryTransport
from tests.harness.inprocess import running_node
from tests.harness.served import ServedNode, served_client

pytestmark = [pytest.mark.anyio, pytest.mark.parametrize("anyio_backend", ["asyncio"])]
METER = Path.parse("home.meter")


class Meter(AgentKind[int]):
    kind: ClassVar[str] = "meter"

    def plan(self, config: Config) -> Plan[int]:
        return Plan({config.root: 3}, ())

    async def run(self, path: Path, spec: int, link: Link) -> None:
        counter = Counter(link, Counting(Input(path, METER, IDENTITY, Filter(), None), None, None, 0.05, 60), Totals())

        async def count(pulses: int) -> None:
            counter.add(pulses, 0)
            await anyio.sleep_forever()

        await counter.run(partial(count, spec))


async def test_its_pulses_are_added_to_the_higher_total_that_the_cluster_has(tmp_path: FilePath):
    network = MemoryTransport()
    async with served_client("a", network=network) as (a, kv_a), served_client("b", network=network) as (b, kv_b):
        await kv_a.set(METER, 1012)
        await kv_b.set(METER, 1000)
        await kv_b.set("agent.meter.house", {})
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(Agent(Meter(), "house", kv_b, machine=Machine(tmp_path)).run)
            await b.until("home.meter", 1003)
            async with running_node(ServedNode("c"), network, seeds=["a", "b"]):
                await a.until("home.meter", 1015)
            tasks.cancel_scope.cancel()
