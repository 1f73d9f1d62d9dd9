"""Real agents on a cluster of real nodes, in virtual time, with cut links and crashes."""

from __future__ import annotations

import itertools
import random
from collections.abc import AsyncIterator, Iterable, Mapping
from contextlib import asynccontextmanager
from datetime import UTC, datetime, timedelta
from typing import Any

import anyio
from anyio.abc import TaskGroup

from kvagents.framework.claims.process import Process
from kvagents.framework.kind import AgentKind
from tests.support.virtual_node import RunningAgent as Running
from tests.support.virtual_node import VirtualNode

START = datetime(2026, 4, 14, 18, tzinfo=UTC)


class World:
    """Fully linked nodes; `kv` is the first. Add to `clock_offset_s` to make the wall clock jump."""

    def __init__(self, tasks: TaskGroup, size: int, start: datetime) -> None:
        self.tasks = tasks
        self.clock_offset_s = -anyio.current_time()
        self._hosts = itertools.count(1)
        self._start = start
        self.nodes = [VirtualNode(wall=self.wall) for _ in range(size)]
        self.kv = self.nodes[0]
        self.link(itertools.combinations(range(size), 2))

    def wall(self) -> datetime:
        return self._start + timedelta(seconds=anyio.current_time() + self.clock_offset_s)

    def link(self, links: Iterable[tuple[int, int]]) -> None:
        """Keep only these links. A link that heals delivers what was written meanwhile."""
        kept = {frozenset(link) for link in links}
        for (a, one), (b, other) in itertools.combinations(enumerate(self.nodes), 2):
            if {a, b} in kept:
                one.join(other)
            else:
                one.cut(other)

    def start(self, kind: AgentKind[Any], name: str = "home", node: int = 0, **options: Any) -> Running:
        process = Process(f"host{next(self._hosts)}", 1)
        options = {"wall": self.wall, "random": random.Random(1).random, "process": process} | options
        running = Running(kind, self.nodes[node], name, **options)
        self.tasks.start_soon(running.run)
        return running


@asynccontextmanager
async def open_world(entries: Mapping[str, Any], size: int = 1, start: datetime = START) -> AsyncIterator[World]:
    async with anyio.create_task_group() as tasks:
        world = World(tasks, size, start)
        for path, value in entries.items():
            world.kv.put(path, value)
        yield world
        tasks.cancel_scope.cancel()
