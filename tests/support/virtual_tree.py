"""Agents in virtual time, on a tree in memory that has events, authors, and a peer from which it can be cut off."""

from __future__ import annotations

import math
from collections.abc import AsyncIterator, Iterable
from contextlib import asynccontextmanager
from datetime import datetime, timedelta
from typing import Any

import anyio
import pytest
import trio.testing
from anyio.streams.memory import MemoryObjectSendStream

from kvagents.framework.running.agent import Agent, AgentKind
from kvnode.client import ABSENT, Change, Del, EventItem, Put, Refused, Uptodate, Written
from kvnode.core.path import Path, Pattern
from tests.unit.kvagents.fake_kv import T0, FakeKv


@pytest.fixture
def anyio_backend() -> Any:
    return "trio", {"clock": trio.testing.MockClock(autojump_threshold=0)}


def wall() -> datetime:
    """The virtual time, which starts at 12:00 UTC on Sunday, 1 March 2026."""
    return T0 + timedelta(seconds=anyio.current_time())


class Tree(FakeKv):
    """While `is_isolated`, no peer acknowledges its writes."""

    def __init__(self, entries: dict[str, Any] | None = None) -> None:
        self.peer: Tree | None = None
        self.is_isolated = False
        self.sent: list[tuple[str, Any]] = []
        self._watchers: list[tuple[Path, MemoryObjectSendStream[Any]]] = []
        super().__init__(entries, wall=wall)

    def join(self, other: Tree) -> None:
        """Replicate in both directions; the later write to a path wins."""
        for source, target in ((self, other), (other, self)):
            source.peer, source.is_isolated = target, False
            for path, time in list(source._times.items()):
                if path not in target._times or target._times[path] < time:
                    target._copy(source, path)

    def cut(self) -> None:
        """Isolate this side. The other side stands for the rest of the cluster."""
        assert self.peer is not None
        self.peer.peer = self.peer = None
        self.is_isolated = True

    def error(self, path: str) -> str | None:
        """The message of the open error at ``@.errors.PATH``."""
        record = self.at(f"@.errors.{path}")
        return record["message"] if record and record["resolved"] is None else None

    def written(self, path: str) -> list[Any]:
        """All values that agents wrote there."""
        return [value for where, value in self.writes if str(where) == path]

    def put(self, path: Path | str, value: Any, lease: Any = None) -> None:
        path = Path.parse(path) if isinstance(path, str) else path
        super().put(path, value, lease)
        self._publish(self._row(Change, path, value))
        if self.peer is not None:
            self.peer._copy(self, path)

    def _copy(self, source: Tree, path: Path) -> None:
        value = source.entries.get(path, ABSENT)
        super().put(path, value)
        self._times[path], self._authors[path] = source._times[path], source._authors[path]
        self._publish(self._row(Change, path, value))

    def _publish(self, item: Change | EventItem) -> None:
        for root, stream in self._watchers:
            if item.path.is_below(root):
                stream.send_nowait(item)

    async def set(self, path: Path | str, value: Any, *, ack: str = "disk", **options: Any) -> None:
        await super().set(path, value, **options)
        if ack != "disk" and self.is_isolated:
            await anyio.sleep_forever()

    async def batch(self, writes: Iterable[Put | Del], *, author: str | None = None, **options: Any) -> list[Written]:
        def signed() -> Iterable[Put | Del]:
            self.author = author or "agent"
            yield from writes

        try:
            return await super().batch(signed(), **options)
        finally:
            self.author = "fake"

    async def send(self, path: Path | str, value: Any, *, author: str | None = None) -> None:
        await self._round_trip()
        path = Path.parse(path) if isinstance(path, str) else path
        if path in self.refuses:
            raise Refused("denied", "not there")
        self.sent.append((str(path), value))
        self._publish(EventItem(path, value, author or "fake", "fake", len(self.sent)))

    @asynccontextmanager
    async def watch(self, path: Path, pattern: Pattern | None = None) -> AsyncIterator[AsyncIterator[Any]]:
        path = path if pattern is None else pattern.prefix
        await self._round_trip()
        send, receive = anyio.create_memory_object_stream[Any](math.inf)
        with send, receive:
            for found, value in self.entries.items():
                if found.is_below(path):
                    send.send_nowait(self._row(Change, found, value))
            send.send_nowait(Uptodate())
            self._watchers.append((path, send))
            try:
                yield receive
            finally:
                self._watchers.remove((path, send))


@asynccontextmanager
async def running(kind: AgentKind[Any], tree: Tree, *, crash: bool = False, **options: Any) -> AsyncIterator[None]:
    """Run the agent ``house``. With `crash` it ends without writing anything."""
    agent = Agent(kind, "house", tree, wall=wall, **options)
    async with anyio.create_task_group() as tasks:
        tasks.start_soon(agent.run)
        await anyio.sleep(1)
        yield
        tasks.cancel_scope.cancel()
    if not crash:
        await agent.farewell(tree)
