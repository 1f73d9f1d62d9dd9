"""Executes a fault plan, and measures how long the cluster takes to heal."""

from __future__ import annotations

import time
from collections.abc import Iterable, Mapping
from typing import Final

import anyio
from anyio.to_thread import run_sync

from kvnode.client import KvError
from kvnode.testing.processes import ProcessError

from .cluster import Cluster
from .history import Fault, History, WriteOf
from .load import Recorder
from .network import Cut, partition
from .plan import FaultStep, Round

HEAL_LIMIT_S: Final = 90.0
POLL_S: Final = 0.05
SIGN_PATH: Final = "heal"
"""Each node writes a probe value below this path just before the network is healed."""


class Faults:
    """Injects faults and records them in the history. `hands` holds one client per node.

    `done` counts the steps by kind. `healing_s` lists the seconds from each healing until all nodes had each other's
    probe values, or infinity after :data:`HEAL_LIMIT_S`.
    """

    def __init__(self, cluster: Cluster, hands: Mapping[str, Recorder], history: History) -> None:
        self.done: Final[dict[str, int]] = {}
        self.healing_s: Final[list[float]] = []
        self._cluster: Final = cluster
        self._hands: Final = hands
        self._history: Final = history
        self._cuts: frozenset[Cut] = frozenset()
        self._turns: Final = {node: anyio.Lock() for node in hands}

    async def go_through(self, round: Round) -> float:
        """Run a round, heal the network, and return the seconds until the nodes have caught up.

        Raises ProcessError, possibly in a group, if a node fails to start or exits unexpectedly.
        """
        begin = anyio.current_time()
        async with anyio.create_task_group() as tasks:  # a start takes a while, and must not hold up other nodes
            for step in round.steps:
                await anyio.sleep_until(begin + step.at_s)
                tasks.start_soon(self._do, step)
        await anyio.sleep_until(begin + round.length_s)
        return await self.heal()

    async def heal(self) -> float:
        """Heal the network, and return the seconds until the nodes have caught up. Raises ProcessError."""
        for name, node in self._cluster.nodes.items():
            if not node.is_running:
                raise ProcessError(f"{name} ended by itself; its log is {node.log}")
        probes = await self._write_probes()
        healed = time.monotonic()
        await self.block(frozenset())
        with anyio.move_on_after(HEAL_LIMIT_S) as limit:
            await self._until_seen(probes)
        took_s = float("inf") if limit.cancelled_caught else time.monotonic() - healed
        self.healing_s.append(took_s)
        return took_s

    def count(self, what: str) -> None:
        """Count a fault in `done`."""
        self.done[what] = self.done.get(what, 0) + 1

    async def lose_reading(self, name: str) -> None:
        """Kill a node whose reading has reached the others, and write the path again there while it is cut off.

        Return once all nodes show the new value alone. There must be no other load, which would store the reading.
        """
        hand, path = self._hands[name], f"reading.{self._hands[name].name}.lost"
        node, others = self._cluster.nodes[name], set(self._hands) - {name}
        await self._report(hand, path, self._hands.values())
        await self.block(partition({name}, others))
        self._history.add(Fault(self._history.now, "kill", name))
        await run_sync(node.kill)
        self._history.add(Fault(self._history.now, "start", name))
        await run_sync(node.start)
        while (found := await hand.read(path)) is None:  # noqa: ASYNC110  # the client is reconnecting
            await anyio.sleep(POLL_S)
        self.done["lost reading"] = self.done.get("lost reading", 0) + (not found)
        await self._report(hand, path, (hand,))
        await self.block(frozenset())
        await self._until_seen(await self._write_probes())
        for other in self._hands.values():
            await _until_one_value(other, path)

    async def _report(self, hand: Recorder, path: str, readers: Iterable[Recorder]) -> None:
        """Write a reading, and wait until these clients see it."""
        while not await hand.write(WriteOf(path, hand.value()), ack="lazy"):  # noqa: ASYNC110  # as above
            await anyio.sleep(POLL_S)
        for reader in readers:
            await _until_one_value(reader, path)

    # -- doing -----------------------------------------------------------------------------------------------

    async def _do(self, step: FaultStep) -> None:
        self.count(step.what)
        if step.what == "block":
            await self.block(step.cuts)
            return
        node = self._cluster.nodes[step.node]
        action = {"kill": node.kill, "start": node.start, "stop": node.pause, "cont": node.resume}[step.what]
        async with self._turns[step.node]:
            self._history.add(Fault(self._history.now, step.what, step.node))
            await run_sync(action)

    async def block(self, cuts: frozenset[Cut]) -> None:
        """Change the cuts. During the change, the history lists only those that are in both the old and the new set."""
        history = self._history
        history.add(Fault(history.now, "cuts", cuts=tuple(sorted(self._cuts & cuts))))
        await run_sync(self._cluster.network.block, cuts)
        history.add(Fault(history.now, "cuts", cuts=tuple(sorted(cuts))))
        self._cuts = cuts

    # -- healing ---------------------------------------------------------------------------------------------

    async def _write_probes(self) -> dict[str, str]:
        """Write a new probe value on each node. Return the values by path."""
        probes: dict[str, str] = {}

        async def one(hand: Recorder) -> None:
            path, value = f"{SIGN_PATH}.{hand.node}", hand.value()
            while not await hand.write(WriteOf(path, value)):
                value = hand.value()
            probes[path] = value

        async with anyio.create_task_group() as tasks:
            for hand in self._hands.values():
                tasks.start_soon(one, hand)
        return probes

    async def _until_seen(self, probes: Mapping[str, str]) -> None:
        async with anyio.create_task_group() as tasks:
            for hand in self._hands.values():
                tasks.start_soon(_until_node_shows, hand, probes)


async def _until_one_value(hand: Recorder, path: str) -> None:
    while len(await hand.read(path) or ()) != 1:  # noqa: ASYNC110  # every read goes into the history
        await anyio.sleep(POLL_S)


async def _until_node_shows(hand: Recorder, probes: Mapping[str, str]) -> None:
    while True:
        try:
            async with hand.client.tree(SIGN_PATH) as rows:
                found = {str(row.path): row.value async for row in rows}
        except KvError:
            found = {}
        if probes.items() <= found.items():
            return
        await anyio.sleep(POLL_S)
