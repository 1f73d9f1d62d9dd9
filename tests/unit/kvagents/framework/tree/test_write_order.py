"""The tree ends with a binding's newest value, whether each was queued or written directly."""

from __future__ import annotations

from functools import partial
from typing import ClassVar

import anyio
import anyio.lowlevel
import pytest

from kvagents.framework import AgentKind, Config, Link, Plan
from kvnode.client import ABSENT
from kvnode.core.path import Path
from tests.support.virtual_node import VirtualNode, anyio_backend, running_agent
from tests.unit.kvagents.framework.driving.test_drive import Pump, running

__all__ = ["anyio_backend"]
pytestmark = pytest.mark.anyio

LEVEL = Path(("level",))


class Idle(AgentKind[None]):
    """Lends its link to the test."""

    kind: ClassVar[str] = "idle"

    def plan(self, config: Config) -> Plan[None]:
        return Plan({config.root: None})

    async def run(self, path: Path, spec: None, link: Link) -> None:
        self.link = link
        await anyio.sleep_forever()


async def put(link: Link, value: int) -> None:
    await link.put(LEVEL, value)


async def lease(link: Link, value: int) -> None:
    await link.write({LEVEL: value}, ttl=600)


@pytest.mark.parametrize("write", [put, lease])
@pytest.mark.parametrize(("old", "options"), [(1, {}), (1, {"lazy": True}), (1, {"if_changed": True}), (ABSENT, {})])
async def test_a_queued_value_does_not_replace_a_newer_one(write, old, options):
    node = VirtualNode({"agent.idle.t": {}})
    idle = Idle()
    async with running_agent(lambda: idle, node):
        for head_start in range(12):
            stored = anyio.Event()
            idle.link.tell(LEVEL, old, on_stored=stored.set, **options)
            for _ in range(head_start):
                await anyio.lowlevel.checkpoint()
            await write(idle.link, 2)
            await anyio.sleep(5)
            assert node.at(LEVEL) == 2, head_start
            assert stored.is_set()


@pytest.mark.parametrize("write", [put, lease])
async def test_a_queued_value_outlasts_a_write_that_finds_no_node(write):
    node = VirtualNode({"agent.idle.t": {}})
    idle = Idle()
    async with running_agent(lambda: idle, node):
        node.away = True
        idle.link.tell(LEVEL, 1)
        await write(idle.link, 2)
        node.away = False
        await anyio.sleep(5)
        assert node.at(LEVEL) == 1


async def test_a_value_that_is_queued_during_a_failing_write_wins():
    node = VirtualNode({"agent.idle.t": {}})
    idle = Idle()
    async with running_agent(lambda: idle, node):
        node.away = True
        idle.link.tell(LEVEL, 1)
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(put, idle.link, 2)
            await anyio.sleep(1)
            idle.link.tell(LEVEL, 3)
        node.away = False
        await anyio.sleep(5)
        assert node.at(LEVEL) == 3


async def test_a_polled_reading_replaces_a_queued_one():
    node = VirtualNode({"agent.pump.t": {"dest": "level"}})
    pump = Pump()
    async with running(node, pump):
        pump.feed.tell(1)
        await pump.feed.take(2)
        await anyio.sleep(5)
        assert node.at(LEVEL) == 2


@pytest.mark.parametrize("write", [put, lease])
async def test_a_batch_that_is_split_after_a_refusal_leaves_out_what_is_outdated(write):
    node = VirtualNode({"agent.idle.t": {}})
    forbidden = Path(("forbidden",))
    node.refuses.add(forbidden)
    idle = Idle()
    async with running_agent(lambda: idle, node):
        for head_start in range(24):
            stored = []
            idle.link.tell(forbidden, 0)
            idle.link.tell(LEVEL, 1, on_stored=partial(stored.append, 1))
            idle.link.tell(Path(("other",)), head_start)
            for _ in range(head_start):
                await anyio.lowlevel.checkpoint()
            await write(idle.link, 2)
            await anyio.sleep(5)
            assert (node.at(LEVEL), node.at("other"), stored) == (2, head_start, [1])
