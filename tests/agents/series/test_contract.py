"""The contract of agents. What this one reads is the tree, and each instance works, so there is no bus and no claim."""

from __future__ import annotations

import os
import platform
import threading
from contextlib import ExitStack
from datetime import UTC, datetime
from functools import partial
from tempfile import TemporaryDirectory
from unittest.mock import patch

import anyio

from kvagents.framework.errors import Failed
from kvagents.framework.past.track import HOUR, micros
from kvagents.framework.past.wire import to_points
from kvagents.framework.testing.contract import (
    ends_in_order_on_sigterm,
    is_told_of_a_bad_configuration_and_takes_a_good_one,
    survives_a_restart_of_its_node,
)
from kvagents.framework.tree.questions import ask
from kvagents.series.agent import Series
from kvnode.client import Client, KvError, connect
from kvnode.core.path import Path
from kvnode.testing.processes import NodeProcess
from tests.support.agents import AgentBench, AgentContract


class SeriesBench(AgentBench):
    """A value changes; somebody who looks at its past writes down what was recorded last."""

    bad_key = "delta"

    def __init__(self, node: NodeProcess, name: str) -> None:
        super().__init__(node, name)
        self.kind = Series()
        self.good = {"pattern": f"{name}.value"}
        self.bad = {**self.good, "delta": "much"}
        self.reading = Path((name, "recorded"))
        self._value = 0
        self._is_over = threading.Event()

    def open(self, stack: ExitStack) -> None:
        folder = stack.enter_context(TemporaryDirectory())
        stack.enter_context(patch.dict(os.environ, {"XDG_STATE_HOME": folder}))
        looking = threading.Thread(target=partial(anyio.run, self._look))
        looking.start()
        stack.callback(looking.join)
        stack.callback(self._is_over.set)

    async def _look(self) -> None:
        async with connect(self.address, author="people", patient=True) as kv:
            written = seen = 0
            while not self._is_over.is_set():
                try:
                    if written != self._value:
                        written = self._value
                        await kv.set(f"{self.name}.value", written, timeout=1.0)
                    recorded = await self._recorded(kv)
                    if recorded not in (None, seen):
                        await kv.set(self.reading, recorded)
                        seen = recorded
                except (KvError, Failed):  # no node, or no agent
                    written = 0
                await anyio.sleep(0.05)

    async def _recorded(self, kv: Client) -> int | None:
        """The newest value that the agent knows."""
        now = micros(datetime.now(UTC))
        question = {"paths": [Path((self.name, "value"))], "start": now - HOUR, "end": now, "most": 10}
        async with ask(
            kv, f"{self.kind.kind}/{self.name}/{platform.node()}", "points", question, timeout_s=0.5
        ) as parts:
            found = [to_points(part) async for part in parts]
        return int(found[0].mean[-1]) if found and found[0].times else None

    def change(self) -> int:
        self._value += 1
        return self._value

    def lose_bus(self) -> None:
        raise NotImplementedError

    restore_bus = lose_bus


class TestContract(AgentContract):
    bench_type = SeriesBench
    checks = (
        survives_a_restart_of_its_node,
        is_told_of_a_bad_configuration_and_takes_a_good_one,
        ends_in_order_on_sigterm,
    )
