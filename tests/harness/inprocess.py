"""In-process nodes for tests: driver, peers and store, on an in-memory network.

Back-off and probe intervals are shortened to keep tests fast. Everything else behaves as in a real node.
"""

from __future__ import annotations

import itertools
import random
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import asynccontextmanager
from typing import Any, Final

import anyio

from kvnode.codec.values import pack, unpack
from kvnode.core.change import Change
from kvnode.core.effects import Now, Wrote
from kvnode.core.path import Path
from kvnode.core.policy import read
from kvnode.core.replica import Replica
from kvnode.node import acks
from kvnode.node.acks import AckLevel
from kvnode.node.driver import Driver, system_clock
from kvnode.node.peers.dial import DialLimits
from kvnode.node.peers.liveness import LivenessLimits
from kvnode.node.peers.manager import Peers
from kvnode.store.memory import MemoryDisk, MemoryStore
from kvnode.transport.address import Address, parse_address, parse_peer
from kvnode.transport.base import Transport
from kvnode.transport.connection import Connection
from kvnode.transport.frame_reader import Frames
from kvnode.transport.memory import MemoryTransport

FAST_DIAL: Final = DialLimits(
    first_s=0.01, most_s=0.1, stable_s=0.0, unfit_s=0.5, yield_s=0.01, learn_first_s=0.05, learn_again_s=0.2, look_s=0.1
)
FAST_LIVENESS: Final = LivenessLimits(
    idle_ms=60, answer_ms=60, probe_ms=60, suspect_least_ms=60, suspect_most_ms=120, slow_ms=400, late_ms=200
)
WAIT_S: Final = 60.0
"""The default timeout, generous enough for a slow and busy machine."""
_sessions: Final = itertools.count(1)


async def eventually(check: Callable[[], bool], timeout_s: float = WAIT_S) -> None:
    """Poll until `check` returns true. Use this where there is no event to wait for. Raises TimeoutError."""
    with anyio.fail_after(timeout_s):
        for pause_s in itertools.chain((0.0, 0.001, 0.002, 0.005), itertools.repeat(0.01)):
            if check():
                return
            await anyio.sleep(pause_s)


class TestNode:
    """An in-process node. To simulate a restart, create another with the same `disk`."""

    __test__ = False  # keep pytest from collecting this class

    def __init__(self, name: str, *, disk: MemoryDisk | None = None, seed: int = 0, cluster: str = "kvnode") -> None:
        rng = random.Random(f"{name} {seed}")
        self.name: Final = name
        self.disk: Final = disk or MemoryDisk()
        self.store: Final = MemoryStore(self.disk)
        self.clock = system_clock
        self.rng: Final = rng
        now = Now(0, 0)
        self.replica: Final = Replica(
            name,
            session=next(_sessions),
            random_bits=rng.getrandbits,
            now=now,
            loaded=self.store.load(),
            cluster=cluster,
        )
        self.driver: Final = Driver(self.replica, self.store)
        self.peers: Peers | None = None
        self.address = Address("memory", path=name)

    async def set(self, path: str, value: Any, ack: AckLevel = acks.DISK, timeout_s: float = WAIT_S) -> Wrote:
        """Write a value; None deletes."""
        data = None if value is None else pack(value)
        (wrote,) = await self.driver.propose([Change(Path.parse(path), data)], ack, timeout_s)
        return wrote

    def get(self, path: str) -> Any:
        """Return the value at a path, or None if it has no value."""
        where = Path.parse(path)
        reading = read(self.replica.tree.at(where), self.replica.policy_of(where), self.clock().wall, unpack)
        return None if reading is None else reading.value

    async def until(self, path: str, value: Any) -> None:
        """Wait until a path has this value. Raises TimeoutError."""
        changed = anyio.Event()

        def look(change: object) -> None:
            if self.get(path) == value:
                changed.set()

        remove = self.driver.on_notify(look)
        try:
            look(None)
            with anyio.fail_after(WAIT_S):
                await changed.wait()
        finally:
            remove()

    def linked(self) -> frozenset[str]:
        """Return the names of the linked peers."""
        rows = self.peers.rows() if self.peers else []
        return frozenset(row.name for row in rows if row.state == "linked")

    async def until_linked(self, *names: str) -> None:
        """Wait until these, and only these, peers are linked."""
        await eventually(lambda: self.linked() == frozenset(names))

    async def _accept(self, connection: Connection) -> None:
        frames = Frames(connection)
        first = await frames.first()
        assert self.peers is not None
        await self.peers.serve(connection, frames, first)


@asynccontextmanager
async def running_node(
    node: TestNode,
    network: Transport | None = None,
    *,
    seeds: Sequence[str] = (),
    discover: bool = False,
    advertise: bool = True,
    liveness: LivenessLimits = FAST_LIVENESS,
    dial: DialLimits = FAST_DIAL,
    listen: str | None = None,
) -> AsyncIterator[TestNode]:
    """Run a node for the duration of the block.

    It listens on `listen`, by default ``memory:NAME``, and dials `seeds`, which are names or addresses.
    """
    network = network or MemoryTransport()
    node.peers = Peers(
        node.driver,
        network,
        seeds=[parse_peer(seed if ":" in seed else f"memory:{seed}") for seed in seeds],
        clock=node.clock,
        random=node.rng.random,
        discover=discover,
        loopback=True,
        liveness=liveness,
        dial=dial,
    )
    listener = await network.listen(parse_address(listen or f"memory:{node.name}"))
    node.address = listener.address
    try:
        async with anyio.create_task_group() as tasks:
            await tasks.start(node.driver.run)
            tasks.start_soon(node.peers.run)
            tasks.start_soon(listener.serve, node._accept)
            if advertise:
                await node.driver.call(lambda replica, now: replica.set_addresses([], now))
            yield node
            node.driver.stop()
            tasks.cancel_scope.cancel()
    finally:
        await listener.aclose()
        node.store.close()
