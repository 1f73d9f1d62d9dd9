"""Real nodes and clients in virtual time, connected in memory, for tests of one agent or of the framework.

A test reads and writes a node's tree directly, without waiting. For devices, power cuts and several hosts, use
:mod:`kvhouse.testing`.
"""

from __future__ import annotations

import asyncio
import contextvars
import itertools
import random
from collections.abc import AsyncIterator, Callable, Iterator, Mapping, Sequence
from contextlib import AbstractAsyncContextManager, asynccontextmanager, contextmanager
from datetime import UTC, datetime, timedelta
from typing import Any

import anyio
import pytest
import trio.lowlevel
import trio.testing

from kvagents.framework.kind import AgentKind
from kvagents.framework.running.agent import Agent
from kvhouse.testing.loop import VirtualLoop
from kvnode.building.service import Node
from kvnode.client import ABSENT, Client, Reading, connect
from kvnode.codec.values import pack, unpack
from kvnode.core.change import Change
from kvnode.core.effects import Now, Refused
from kvnode.core.path import Path
from kvnode.core.policy import read
from kvnode.data.clock import Clock, running_on
from kvnode.data.errors import ERRORS
from kvnode.node.clock import NodeClock
from kvnode.node.config.model import NodeConfig
from kvnode.node.startup import load_replica
from kvnode.store.memory import MemoryStore
from kvnode.transport.frame_reader import Frames
from kvnode.transport.wakeups import on_asyncio
from tests.support.virtual_port import ADDRESS, Port

T0 = datetime(2026, 3, 1, 12, tzinfo=UTC)
_NUMBERS = itertools.count()


@pytest.fixture
def anyio_backend() -> Any:
    return "asyncio", {"loop_factory": VirtualLoop}


@pytest.fixture(name="anyio_backend")
def on_trio() -> Any:
    """Slower, but it shows that the framework needs no asyncio."""
    return "trio", {"clock": trio.testing.MockClock(autojump_threshold=0)}


def wall() -> datetime:
    """The virtual time, which starts at 12:00 UTC on Sunday, 1 March 2026."""
    return T0 + timedelta(seconds=anyio.current_time())


class VirtualNode:
    """A node that runs until the test ends. `wall` is its clock, and `author` signs what the test writes.

    `writes`, `batches` and `sent` record what its clients do. It refuses writes and events at the paths in `refuses`.
    """

    def __init__(self, entries: Mapping[str, Any] | None = None, wall: Callable[[], datetime] = wall) -> None:
        self.wall = wall
        self.author = "test"
        self.writes: list[tuple[Path, Any]] = []
        self.batches = 0
        self.sent: list[tuple[str, Any]] = []
        self.refuses: set[Path] = set()
        self._clients, self._peers = Port(), Port()
        self._cables: dict[VirtualNode, anyio.CancelScope] = {}
        self._tasks: list[asyncio.Task[None]] = []
        self._clock = Clock(lambda: self.wall().timestamp())
        number = next(_NUMBERS)
        rng, store = random.Random(number), MemoryStore()
        self.name = f"n{number:06}"
        config = NodeConfig(self.name, store="memory", socket="none")
        self._replica = replica = load_replica(config, store, NodeClock(self._clock).now(), rng.getrandbits)
        listeners = [self._clients.listener, self._peers.listener]
        self._node = Node(
            config, store, replica, listeners, advertise=[str(ADDRESS)], discover=False, clock=self._clock, rng=rng
        )
        self._propose, self._send_event = replica.propose, replica.send_event
        replica.propose, replica.send_event = self._record_writes, self._record_event
        self._start(self._node.run, anyio.Event(), lambda address: None)
        for path, value in (entries or {}).items():
            self.put(path, value)

    def _start(self, task: Callable[..., Any], *args: Any) -> None:
        with running_on(self._clock):
            if on_asyncio():
                self._tasks.append(asyncio.create_task(task(*args)))
            else:
                trio.lowlevel.spawn_system_task(task, *args, context=contextvars.copy_context())

    def _record_writes(self, changes: Sequence[Change], now: Now, **options: Any) -> Any:
        for change in changes:
            if change.path in self.refuses:
                return Refused("reserved", change.path, "not there")
        result = self._propose(changes, now, **options)
        if not isinstance(result, Refused) and any(change.author != "lease" for change in changes):
            self.batches += 1
            self.writes += [(Path(one.path), ABSENT if one.value is None else unpack(one.value)) for one in changes]
        return result

    def _record_event(self, path: Path, value: bytes, *args: Any) -> Any:
        if path in self.refuses:
            return Refused("reserved", path, "not there")
        self.sent.append((str(Path(path)), unpack(value)))
        return self._send_event(path, value, *args)

    # -- the tree ----------------------------------------------------------------------------------------------

    def put(self, path: Path | str, value: Any, *, lease_s: float | None = None, author: str | None = None) -> None:
        """Write at once. ABSENT deletes."""
        ttl_ms = None if lease_s is None else round(lease_s * 1000)
        change = Change(_path(path), None if value is ABSENT else pack(value), author or self.author, ttl_ms=ttl_ms)
        result = self._propose([change], self._node.driver.now())
        assert not isinstance(result, Refused), result
        self._node.driver._schedule_turn()

    def at(self, path: Path | str) -> Any:
        """The value at a path, or None."""
        path, replica = _path(path), self._replica
        found = read(replica.tree.at(path), replica.policy_of(path), self._node.driver.wall_ms(), unpack)
        return None if found is None else found.value

    @property
    def entries(self) -> dict[Path, Any]:
        """All values, except for the records of nodes."""
        paths = (Path.from_key(key) for key, versions in self._replica.tree.scan() if _has_value(versions))
        return {path: self.at(path) for path in paths if path[:2] != ("@", "nodes")}

    def written(self, path: str) -> list[Any]:
        """All values that clients wrote at a path."""
        return [value for where, value in self.writes if str(where) == path]

    def error(self, path: str) -> str | None:
        """The message of the open error at ``@.errors.PATH``."""
        record = self.at(f"@.errors.{path}")
        return record["message"] if record and record["resolved"] is None else None

    def errors(self) -> list[str]:
        """The messages of all open errors."""
        return [one["message"] for path, one in self.entries.items() if path.is_below(ERRORS) and not one["resolved"]]

    # -- clients -----------------------------------------------------------------------------------------------

    def connect(self, author: str = "", **more: Any) -> AbstractAsyncContextManager[Client]:
        """Open a client, which waits for the node if that is away."""
        author = author or self.author
        more.setdefault("random", lambda: 0.0)
        return connect(str(ADDRESS), author=author, patient=True, transport=self._clients, **more)

    async def get(self, path: Path | str) -> Reading:
        async with self.connect() as kv:
            return await kv.get(path)

    async def send(self, path: Path | str, value: Any) -> None:
        async with self.connect() as kv:
            await kv.send(path, value)

    # -- faults ------------------------------------------------------------------------------------------------

    @property
    def away(self) -> bool:
        """While this is true, clients cannot reach the node."""
        return not self._clients.opened.is_set()

    @away.setter
    def away(self, away: bool) -> None:
        if away:
            self._clients.close()
        else:
            self._clients.opened.set()

    @contextmanager
    def stalled(self) -> Iterator[None]:
        """During the block, the node reads nothing from its clients, although their connections stay open."""
        self._clients.stall()
        yield
        self._clients.resume()

    def join(self, other: VirtualNode) -> None:
        """Link two nodes, unless they are linked."""
        if other not in self._cables:
            self._cables[other] = other._cables[self] = scope = anyio.CancelScope()
            self._start(self._link, other, scope)

    async def _link(self, other: VirtualNode, scope: anyio.CancelScope) -> None:
        peers = self._node.peers
        with scope:
            async with other._peers.dial(ADDRESS) as connection:
                await peers._run_link(connection, Frames(connection), target=peers._targets._target((ADDRESS,)))

    def cut(self, other: VirtualNode | None = None) -> None:
        """End the link to a node, or all links."""
        for far in [far for far in self._cables if other in (far, None)]:
            del far._cables[self]
            self._cables.pop(far).cancel()


def _path(path: Path | str) -> Path:
    return path if isinstance(path, Path) else Path.parse(path)


def _has_value(versions: Sequence[Any]) -> bool:
    return any(not version.is_tombstone for version in versions)


class RunningAgent:
    """An agent with a client of its own. As in a process, that client ends with the agent."""

    agent: Agent[Any]

    def __init__(self, kind: AgentKind[Any], node: VirtualNode, name: str, **options: Any) -> None:
        self._node = node
        self._author = f"{kind.kind}/{name}"
        self._make = lambda kv: Agent(kind, name, kv, **{"wall": wall, "random": lambda: 0.0} | options)
        self._scope = anyio.CancelScope()
        self._ended = anyio.Event()

    async def run(self, *, task_status: Any = anyio.TASK_STATUS_IGNORED) -> None:
        with self._scope:
            async with self._node.connect(self._author) as kv:
                self.agent = self._make(kv)
                task_status.started()
                await self.agent.run()
        self._ended.set()

    async def kill(self) -> None:
        """End it without another write."""
        self._scope.cancel()
        await self._ended.wait()

    async def stop(self) -> None:
        """End it as SIGTERM does: it says goodbye on a new connection."""
        await self.kill()
        if not self._node.away:
            async with self._node.connect(self._author) as kv:
                await self.agent.farewell(kv)


@asynccontextmanager
async def running(
    kind: AgentKind[Any],
    node: VirtualNode,
    name: str = "house",
    *,
    wait_s: float = 1,
    crash: bool = False,
    **options: Any,
) -> AsyncIterator[Agent[Any]]:
    """Run an agent. The block begins `wait_s` after its start. With `crash`, it ends without writing anything."""
    instance = RunningAgent(kind, node, name, **options)
    async with anyio.create_task_group() as tasks:
        await tasks.start(instance.run)
        await anyio.sleep(wait_s)
        yield instance.agent
        await (instance.kill() if crash else instance.stop())


def running_agent(kind: Callable[[], AgentKind[Any]], node: VirtualNode) -> AbstractAsyncContextManager[Agent[Any]]:
    """Run a device's agent under the name ``t``."""
    return running(kind(), node, "t", wait_s=0.5)
