"""Real agents on a cluster in memory, in virtual time: with authors, leases, cut links and crashes."""

from __future__ import annotations

import itertools
import math
import random
from collections.abc import AsyncIterator, Iterable, Mapping
from contextlib import asynccontextmanager
from datetime import UTC, datetime, timedelta
from typing import Any

import anyio
from anyio.abc import TaskGroup

from kvagents.framework.claims.keeper import Process
from kvagents.framework.running.agent import Agent, AgentKind
from kvnode.client import ABSENT, Change, Del, Put, Unavailable, Uptodate
from kvnode.core.entry import Lease
from kvnode.core.path import Path, Pattern
from kvnode.data.errors import ERRORS
from tests.unit.kvagents.fake_kv import FakeKv

START = datetime(2026, 4, 14, 18, tzinfo=UTC)


class Node(FakeKv):
    """A node that passes writes on to its `peers`. The last write wins."""

    def __init__(self, world: World) -> None:
        super().__init__(wall=world.wall)
        self.peers: list[Node] = []
        self.streams: list[Stream] = []
        self.versions: dict[Path, tuple[int, Any, str, datetime, Lease | None]] = {}
        self.lease_ends: dict[Path, float] = {}
        self._world = world

    def put(self, path: Path | str, value: Any, lease: Any = None, author: str = "test") -> None:
        path = Path.parse(path) if isinstance(path, str) else path
        self.receive(path, (next(self._world.counter), value, author, self._world.wall(), lease))

    def receive(self, path: Path, version: tuple[int, Any, str, datetime, Lease | None]) -> None:
        if path in self.versions and self.versions[path][0] >= version[0]:
            return
        self.versions[path] = _, value, self.author, time, lease = version
        self.lease_ends.pop(path, None)
        super().put(path, value, lease)
        self._times[path] = time
        for stream in self.streams:
            stream.offer(path)
        for peer in self.peers:
            peer.receive(path, version)

    def watch(self, path: Path | str, pattern: Pattern | str | None = None) -> Any:
        """Only patterns of the form ``PREFIX.#``."""
        return super().watch(str(getattr(pattern, "text", pattern)).removesuffix(".#") if pattern else path)

    def change(self, path: Path) -> Change:
        return self._row(Change, path, self.entries.get(path, ABSENT))

    def errors(self) -> list[str]:
        """The messages of all open errors."""
        return [one["message"] for path, one in self.entries.items() if path.is_below(ERRORS) and not one["resolved"]]


class Stream:
    """What ``Client.follow`` returns."""

    def __init__(self, node: Node) -> None:
        self._node = node
        self._patterns: list[Pattern] = []
        self._matches: dict[Path, bool] = {}
        self._items: list[Any] = []
        self._news = anyio.Event()

    def add(self, *patterns: Pattern) -> None:
        self._patterns += patterns
        self._matches.clear()
        self._items += [
            self._node.change(path) for path in self._node.entries if any(p.matches(path) for p in patterns)
        ]
        self._items.append(Uptodate(patterns=tuple(pattern.text for pattern in patterns)))
        self._news.set()

    def remove(self, *patterns: Pattern) -> None:
        self._patterns = [pattern for pattern in self._patterns if pattern not in patterns]
        self._matches.clear()

    def offer(self, path: Path) -> None:
        if path not in self._matches:
            self._matches[path] = any(pattern.matches(path) for pattern in self._patterns)
        if self._matches[path]:
            self._items.append(self._node.change(path))
            self._news.set()

    async def take(self) -> list[Any]:
        await self._news.wait()
        if self._node.away:
            raise Unavailable("unavailable", "the node is away")
        items, self._items, self._news = self._items, [], anyio.Event()
        return items


class Running:
    """An agent, and its connection to a node."""

    def __init__(self, world: World, node: Node, kind: AgentKind[Any], name: str, **options: Any) -> None:
        self._node = node
        self._author = f"{kind.kind}/{name}"
        self._scope = anyio.CancelScope()
        self._ended = anyio.Event()
        self._is_killed = False
        process = Process(f"host{next(world.counter)}", 1)
        options = {"wall": world.wall, "random": random.Random(1).random, "process": process} | options
        self.agent = Agent(kind, name, self, **options)

    def __getattr__(self, name: str) -> Any:
        return getattr(self._node, name)

    async def run(self) -> None:
        with self._scope:
            await self.agent.run()
        self._ended.set()

    async def stop(self) -> None:
        """End it as SIGTERM does: its connection goes, and it says goodbye on a new one."""
        await self.kill()
        self._is_killed = False
        await self.agent.farewell(self)

    async def kill(self) -> None:
        """End it without another write."""
        self._is_killed = True
        self._scope.cancel()
        await self._ended.wait()

    async def batch(self, writes: Iterable[Put | Del], *, author: str | None = None, **_: Any) -> list[Any]:
        await anyio.lowlevel.checkpoint()
        if self._node.away or self._is_killed:
            raise Unavailable("unavailable", "the node is away")
        for write in writes:
            value = ABSENT if isinstance(write, Del) else write.value
            self._node.writes.append((write.path, value))
            lease = Lease("fake~0", write.ttl_ms) if isinstance(write, Put) and write.ttl_ms else None
            self._node.put(write.path, value, lease, author or self._author)
            if lease is not None:
                self._node.lease_ends[write.path] = anyio.current_time() + write.ttl_ms / 1000
        return []

    @asynccontextmanager
    async def follow(self, patterns: Iterable[Pattern]) -> AsyncIterator[Stream]:
        stream = Stream(self._node)
        stream.add(*patterns)
        self._node.streams.append(stream)
        try:
            yield stream
        finally:
            self._node.streams.remove(stream)


class World:
    """Fully linked nodes; `kv` is the first. Add to `clock_offset_s` to make the wall clock jump."""

    def __init__(self, tasks: TaskGroup, size: int, start: datetime) -> None:
        self.tasks = tasks
        self.counter = itertools.count(1)
        self.clock_offset_s = -anyio.current_time()
        self._start = start
        self.nodes = [Node(self) for _ in range(size)]
        self.kv = self.nodes[0]
        self.link(itertools.combinations(range(size), 2))

    def wall(self) -> datetime:
        return self._start + timedelta(seconds=anyio.current_time() + self.clock_offset_s)

    def link(self, links: Iterable[tuple[int, int]]) -> None:
        """Keep only these links. A link that heals delivers what was written meanwhile."""
        for node in self.nodes:
            node.peers = []
        for a, b in links:
            self.nodes[a].peers.append(self.nodes[b])
            self.nodes[b].peers.append(self.nodes[a])
        for node in self.nodes:
            for peer, (path, version) in itertools.product(node.peers, list(node.versions.items())):
                peer.receive(path, version)

    def start(self, kind: AgentKind[Any], name: str = "home", node: int = 0, **options: Any) -> Running:
        running = Running(self, self.nodes[node], kind, name, **options)
        self.tasks.start_soon(running.run)
        return running

    async def end_leases(self) -> None:
        while True:
            await anyio.sleep(1)
            for node in self.nodes:
                for path in list(node.lease_ends):
                    if node.lease_ends.get(path, math.inf) <= anyio.current_time():
                        node.put(path, ABSENT)


@asynccontextmanager
async def open_world(entries: Mapping[str, Any], size: int = 1, start: datetime = START) -> AsyncIterator[World]:
    async with anyio.create_task_group() as tasks:
        world = World(tasks, size, start)
        for path, value in entries.items():
            world.kv.put(path, value)
        tasks.start_soon(world.end_leases)
        yield world
        tasks.cancel_scope.cancel()
