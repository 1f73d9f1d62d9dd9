"""A guard against slow creep: how many function calls an operation takes, which no load of the machine changes.

Two linked nodes and their clients run in this process, on stores and a network in memory, and Python counts each call
of a function, its own and those in C. Time is virtual, so the same timers fire in every run. :mod:`bench.reaction`
adds a house with a broker and a rule, and :mod:`bench.modules` the number of modules that each program loads.

``python -m bench.guard`` prints the counts beside those on record in
guard.json, with ``--write`` they go on record. A test (tests/unit/bench/test_guard.py) fails where a count exceeds
its slack: then either the change is worth its price and the new counts go on record, or it is not.

What a call costs is not seen here, nor the disk and the kernel: for these there is ``python -m bench``.
"""

from __future__ import annotations

import asyncio
import json
import random
import sys
import tempfile
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from functools import partial
from pathlib import Path
from typing import Any, Final

import anyio

from bench import modules, reaction
from bench.calls import Calls, OwnCalls
from bench.credentials import provision
from bench.systems.kv import ROOT, RULES
from kvhouse.testing.loop import VirtualLoop
from kvnode.cli.benchmark.kv import KvStore
from kvnode.cli.benchmark.store import BATCH
from kvnode.cli.benchmark.timing import in_flight
from kvnode.client import Client, Put, connect
from kvnode.codec.client import first_frame
from kvnode.codec.client_messages import ClientHello
from kvnode.core.path import Path as KvPath
from kvnode.data.clock import SET_SINCE_S, Clock, running_on
from kvnode.node.membership import Caller
from kvnode.node.peers.dial import DialLimits
from kvnode.node.peers.liveness import LivenessLimits
from kvnode.transport.connection import Connection
from kvnode.transport.frame_reader import Frames
from kvnode.transport.memory import MemoryTransport
from tests.harness.inprocess import eventually, running_node
from tests.harness.served import ServedNode

RECORD: Final = Path(__file__).with_name("guard.json")
SLACK: Final = 1.05
"""Versions of Python and of libraries differ by a few calls."""
USERS_GET: Final = "get by a user, 64 in flight: kvnode's own calls"
CATCH_UP: Final = "value of a catch-up: kvnode's own calls"
OWN_SLACK: Final = {USERS_GET: 1.02}
"""This count does not depend on libraries, so one more call for each operation is too many."""
MISSED: Final = 6_000
"""The values of a catch-up. With a third of them overwritten, they exceed the limit `many_holes`."""
COUNT: Final = 200
PACE_S: Final = 0.05
"""The time between two messages of a house."""
DEVICES: Final = 10
SETTLE_S: Final = 0.2
"""Follow-up work counts for this long after the last operation."""
_CALM: Final[dict[str, Any]] = {"liveness": LivenessLimits(), "dial": DialLimits()}
"""The limits of a node in service, with which few timers fire."""


@asynccontextmanager
async def _pair() -> AsyncIterator[tuple[Client, Client]]:
    """Clients of two linked nodes."""
    network = MemoryTransport()
    async with (
        running_node(ServedNode("a"), network, **_CALM) as a,
        running_node(ServedNode("b"), network, seeds=["a"], **_CALM) as b,
        connect(str(a.address), transport=network) as near,
        connect(str(b.address), transport=network) as far,
    ):
        await b.until_linked("a")
        await a.until_linked("b")
        yield near, far


async def _puts(near: KvStore, far: KvStore, width: int) -> int:
    await in_flight(near.put, COUNT, width)
    return COUNT


async def _batches(near: KvStore, far: KvStore) -> int:
    await in_flight(lambda n: near.put_batch(range(n * BATCH, (n + 1) * BATCH)), COUNT // BATCH, 1)
    return COUNT


async def _gets(near: KvStore, far: KvStore) -> int:
    await in_flight(near.get, COUNT, 64)
    return COUNT


async def _watched(near: KvStore, far: KvStore) -> int:
    async with far.watch() as keys:
        await near.put_batch(range(COUNT))
        for _ in range(COUNT):
            await anext(keys)
    return COUNT


async def _scanned(near: KvStore, far: KvStore) -> int:
    return sum([await near.scan(COUNT) for _ in range(5)])


async def _messages(near: Client, far: Client) -> int:
    """Send three readings at a time, at a house's pace, to a follower at the other node."""
    async with far.follow(["home.#"], initial=False) as changes:
        await anext(changes)
        for number in range(5 * DEVICES):
            readings = [Put(f"home.device{number % DEVICES}.{name}", number) for name in ("volts", "amps", "watts")]
            near.post_batch(readings, lambda: None)
            await changes.take()
            await anyio.sleep(PACE_S)
    return 5 * DEVICES


async def _commands(near: Client, far: Client) -> int:
    """Send commands at a house's pace, to a follower at the other node."""
    async with far.follow(["home.lamp.set"], initial=False) as changes:
        await anext(changes)
        for number in range(DEVICES):
            await near.set("home.lamp.set", number)
            await anext(changes)
            await anyio.sleep(PACE_S)
    return DEVICES


HOUSE: Final[dict[str, Callable[[Client, Client], Awaitable[int]]]] = {
    "message of three readings, followed at the other node": _messages,
    "command, followed at the other node": _commands,
}
OPERATIONS: Final[dict[str, Callable[[KvStore, KvStore], Awaitable[int]]]] = {
    "put, one at a time": partial(_puts, width=1),
    "put, 64 in flight": partial(_puts, width=64),
    "put, in batches of 100": _batches,
    "get, 64 in flight": _gets,
    "update, written in a batch and watched at the other node": _watched,
    "entry of a tree": _scanned,
}


async def _count(operation: Callable[[], Awaitable[int]]) -> float:
    await operation()  # caches fill, pools grow
    calls = Calls()
    with calls.counted():
        done = await operation()
        await anyio.sleep(SETTLE_S)
    return calls.count / done


class _UsersNode(ServedNode):
    """A node that treats each client as the user of ``python -m bench``, without TLS."""

    def __init__(self) -> None:
        super().__init__("a")
        with tempfile.TemporaryDirectory() as folder:
            self.clients.membership.identity = provision(Path(folder), [self.name], RULES)[self.name]

    async def _accept(self, connection: Connection) -> None:
        frames = Frames(connection)
        hello = first_frame(await frames.first())
        assert isinstance(hello, ClientHello)
        await self.clients.serve(connection, frames, hello, Caller(user="user", operator=False))


async def _count_users_get() -> float:
    network = MemoryTransport()
    async with (
        running_node(_UsersNode(), network, **_CALM) as node,
        connect(str(node.address), transport=network) as client,
    ):
        store = KvStore(client, ROOT)
        await store.put_batch(range(COUNT))
        await in_flight(store.get, COUNT, 64)  # caches fill
        calls = OwnCalls()
        with calls.counted():
            await in_flight(store.get, COUNT, 64)
    return calls.count / COUNT


async def _count_catch_up() -> float:
    network = MemoryTransport()
    async with running_node(ServedNode("a"), network, **_CALM) as sender:
        async with connect(str(sender.address), transport=network) as client:
            store = KvStore(client, ROOT)
            await store.put_batch(range(MISSED))
            await store.put_batch(random.Random(1).sample(range(MISSED), MISSED // 3))
        written = sender.replica.known.copy()
        calls = OwnCalls()
        async with running_node(ServedNode("b"), network, seeds=["a"], advertise=False, **_CALM) as receiver:
            with calls.counted():
                await eventually(lambda: written <= receiver.replica.state.durable)
    return calls.count / MISSED


async def _counts() -> dict[str, float]:
    found = {}
    loop = asyncio.get_running_loop()
    with running_on(Clock(lambda: SET_SINCE_S + loop.time())):
        async with _pair() as clients:
            near, far = (KvStore(client, KvPath.parse("bench")) for client in clients)
            await near.put_batch(range(COUNT))
            for name, operation in OPERATIONS.items():
                found[name] = await _count(partial(operation, near, far))
            for name, work in HOUSE.items():
                found[name] = await _count(partial(work, *clients))
            replicated = KvStore(clients[0], KvPath.parse("bench"), ack="peer:1")
            for name in ("put, one at a time", "put, in batches of 100"):
                found[f"{name}, with peer:1"] = await _count(partial(OPERATIONS[name], replicated, far))
        found[USERS_GET] = await _count_users_get()
        found[CATCH_UP] = await _count_catch_up()
    return found


def counts() -> dict[str, float]:
    """Calls for one operation, of all nodes, clients and agents together, and the modules of each program."""
    of_store = anyio.run(_counts, backend_options={"loop_factory": VirtualLoop})
    return of_store | reaction.counts() | modules.counts()


def on_record() -> dict[str, float]:
    """Return the recorded counts."""
    found: dict[str, float] = json.loads(RECORD.read_text())
    return found


def too_many(found: dict[str, float], record: dict[str, float]) -> dict[str, str]:
    """List the operations that exceed their limit. Raises KeyError for one that is not on record."""
    return {
        name: f"{count:.0f}, on record are {record[name]:.0f}"
        for name, count in found.items()
        if count > record[name] * OWN_SLACK.get(name, SLACK)
    }


def main() -> int:
    """Print the counts; write them down with --write."""
    found, record = counts(), on_record() if RECORD.exists() else {}
    for name, count in found.items():
        print(f"{name:58s} {count:8.1f}, on record {record.get(name, 0):8.1f}")
    if "--write" in sys.argv[1:]:
        RECORD.write_text(json.dumps({name: round(count, 1) for name, count in found.items()}, indent=1) + "\n")
        return 0
    return 1 if too_many(found, record) else 0


if __name__ == "__main__":
    sys.exit(main())
