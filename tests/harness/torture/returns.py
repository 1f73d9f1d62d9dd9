"""Faults from which a node returns with less than its peers have.

Random kills nearly never fall between the sending of a write and its storing. An aimed kill holds that moment open: the
node's files are first limited to a size of zero.

A write that only a lost store held may vanish, so before a store is replaced, the node's clients wait until all members
have their writes. They go on as soon as the node serves again.
"""

from __future__ import annotations

import random
import sys
from collections.abc import Mapping
from contextlib import suppress
from functools import partial
from typing import Final

import anyio
from anyio.to_thread import run_sync

from kvnode.client import KvError
from kvnode.testing.processes import NodeProcess, run_kv

from .cluster import Cluster
from .faults import POLL_S, SIGN_PATH, Faults
from .history import TOOLS, BecameCurrent, Fault, History, WriteOf
from .load import Recorder
from .network import partition
from .readers import Readers
from .tools import Tools

KINDS: Final = ("aimed kill", "restore", "new disk", "new address")
CUT_SHARE: Final = 0.75
"""The share of returns after which the node is cut off at first."""
CUT_S: Final = 1.5
"""How long it then stays cut off, with its clients at work."""
AIMED_PATH: Final = f"{TOOLS}.aimed"
"""The last write before an aimed kill. The kill has hit if the node returns without it."""
_KEYS: Final = ("key.pem", "trust", "members")


class Returns:
    """Lets nodes return in each of the :data:`KINDS` in turn. The network must be healed before each."""

    def __init__(
        self,
        cluster: Cluster,
        hands: Mapping[str, Recorder],
        *,
        faults: Faults,
        tools: Tools,
        readers: Readers,
        history: History,
        rng: random.Random,
    ) -> None:
        self._cluster: Final = cluster
        self._hands: Final = hands
        self._faults: Final = faults
        self._tools: Final = tools
        self._readers: Final = readers
        self._history: Final = history
        self._rng: Final = rng
        self._count = 0

    async def back_up(self, name: str) -> None:
        """Replace the backup of a running node."""
        async with self._hands[name].client.backup() as chunks:
            content = b"".join([chunk async for chunk in chunks])
        await anyio.Path(self._cluster.nodes[name].data.with_suffix(".backup")).write_bytes(content)

    async def next(self) -> None:
        """Take a node away, let it return, and heal the network."""
        kind = KINDS[self._count % len(KINDS)]
        self._count += 1
        name, witness = self._rng.sample(list(self._hands), 2)
        is_for_broker = kind == "new disk" and self._count <= len(KINDS)  # even the shortest run has this case
        if is_for_broker and name != self._readers.broker_node:
            witness = name
            name = self._readers.broker_node
        hand = self._hands[name]
        node = self._cluster.nodes[name]
        if is_for_broker or kind == "aimed kill":
            is_cut = True
        else:
            is_cut = kind != "new address" and self._rng.random() < CUT_SHARE
        async with hand.turnstile.closed():
            await _write_until_acked(hand, "all")
            is_hit = kind == "aimed kill" and await self._write_past_the_disk(hand, node)
            if is_cut:
                await self._faults.block(partition({name}, set(self._hands) - {name}))
            self._history.add(Fault(self._history.now, "kill", name))
            await run_sync(node.kill)
            if kind in ("restore", "new disk"):
                self._history.add(Fault(self._history.now, kind, name))
                await run_sync(_restore if kind == "restore" else _wipe, node)
            probe = await _write_until_acked(self._hands[witness], "disk")
            self._history.add(Fault(self._history.now, "start", name))
            await run_sync(partial(self._cluster.start, name, moved=kind == "new address"))
            if is_hit:
                is_hit = not await _holds(hand, AIMED_PATH, self._count)
        await self._check_current(hand, probe, is_cut=is_cut)
        if is_cut:
            await anyio.sleep(CUT_S)
            await self._readers.probe(hand)
        if kind == "new address":  # back to the address that the peers' settings and backups name
            self._history.add(Fault(self._history.now, "kill", name))
            await run_sync(node.kill)
            self._history.add(Fault(self._history.now, "start", name))
            await run_sync(node.start)
        await self._faults.heal()
        self._faults.count(kind)
        if is_hit:
            self._faults.count("aimed hit")
        await self.back_up(witness)

    async def _write_past_the_disk(self, hand: Recorder, node: NodeProcess) -> bool:
        """Make writes that reach a peer, but not the node's store. Return False if that fails."""
        if sys.platform != "linux":
            return False
        import resource

        resource.prlimit(node.pid, resource.RLIMIT_FSIZE, (0, 0))
        await self._tools.add(hand, "peer:1")
        await self._tools.add(hand, "peer:1")
        await self._tools.update(hand, "peer:1")
        await self._tools.write_mirrored(hand, "peer:1")
        try:
            await hand.client.set(AIMED_PATH, self._count, ack="peer:1")
        except KvError:
            return False
        return True

    async def _check_current(self, hand: Recorder, probe: WriteOf, *, is_cut: bool) -> None:
        """Wait as ``kv wait --current`` does, and then look for a write that was made while the node was down."""
        while True:
            with suppress(KvError):
                status = await hand.client.status()
                if status["current"] and status["behind"] == 0:
                    break
                if is_cut and not status["starting"]:
                    return  # it knows that it has lost its store
            await anyio.sleep(POLL_S)
        has_probe = await _holds(hand, probe.path, probe.value)
        self._history.add(BecameCurrent(self._history.now, hand.node, is_cut, status.get("alone", False), has_probe))


async def _holds(hand: Recorder, path: str, value: object) -> bool:
    async with hand.client.tree(path, depth=0) as readings:
        return value in [version.value async for reading in readings for version in reading.siblings]


async def _write_until_acked(hand: Recorder, ack: str) -> WriteOf:
    while True:
        write = WriteOf(f"{SIGN_PATH}.{hand.node}", hand.value())
        if await hand.write(write, ack=ack):
            return write
        await anyio.sleep(POLL_S)


def _restore(node: NodeProcess) -> None:
    _wipe(node)
    run_kv("store", "restore", str(node.data.with_suffix(".backup")), "--data", str(node.data))


def _wipe(node: NodeProcess) -> None:
    """Empty the data folder. The keys stay, which spares a new invitation."""
    for file in node.data.iterdir():
        if file.name not in _KEYS:
            file.unlink()
