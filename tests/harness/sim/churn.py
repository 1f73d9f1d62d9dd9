"""Checks that a node's state does not grow with the number of writes and deletes.

It runs three linked replicas outside the simulated world, whose ledger would remember every write. Each cycle writes a
path on one replica and deletes it on the next. Every second cycle uses a new path. For the full test, run ``python -m
tests.harness.sim --churn 1000000``.
"""

from __future__ import annotations

import resource
from collections import deque
from random import Random
from typing import Final, NamedTuple

import msgspec

from kvnode.core.change import Change
from kvnode.core.effects import Now, Persist, Refused, Send
from kvnode.core.messages import PeerMessage
from kvnode.core.path import Path
from kvnode.core.replica import Replica

from .disk import Disk

NAMES: Final = ("A", "B", "C")
PATHS: Final = 8
_WALL_0: Final = 1_700_000_000_000
_LULL_MS: Final = 60
"""Long enough for acknowledgements and forgetting."""
_REST_MS: Final = 5_000
_GROWTH_KB: Final = 10_000
"""Memory growth beyond this, after the first tenth of the cycles, counts as a leak."""


class Kept(NamedTuple):
    """The sizes of a node's data structures, in items."""

    rows: int
    live: int
    tombstones: int
    unsettled: int
    ranges: int
    told: int

    @property
    def bound(self) -> Kept:
        """The allowed sizes, which depend only on the number of nodes and paths."""
        most = 2 * PATHS + len(NAMES)
        return Kept(most, 2 * most, most, most, 2 * len(NAMES), 2 * len(NAMES) ** 2)


class Churned(NamedTuple):
    """The result: the peak sizes on any node, and the process's memory after a tenth of the cycles and at the end."""

    cycles: int
    most: Kept
    memory_early_kb: int
    memory_kb: int

    @property
    def problems(self) -> list[str]:
        """A message for each bound that was exceeded."""
        pairs = zip(Kept._fields, self.most, self.most.bound, strict=True)
        out = [f"{name}: {found} kept, at most {bound} are allowed" for name, found, bound in pairs if found > bound]
        if self.memory_kb - self.memory_early_kb > _GROWTH_KB:
            out.append(f"memory: it grew from {self.memory_early_kb} to {self.memory_kb} kB")
        return out


class _Node:
    def __init__(self, name: str, rng: Random, now: Now) -> None:
        self.disk: Final = Disk()
        self.replica: Final = Replica(name, session=rng.getrandbits(64), random_bits=rng.getrandbits, now=now)
        self.ends: Final[dict[int, tuple[_Node, int]]] = {}
        """The peer and its link id, by local link id."""

    def kept(self) -> Kept:
        state = self.replica.state
        told = sum(len(t.known) for link in self.replica.links.values() for t in link.acks.told.values())
        return Kept(
            len(self.disk.rows),
            sum(places.count for places in state.live.values()),
            state.tombstones,
            len(state.unsettled),
            sum(len(ticks.bounds) // 2 for ticks in state.known.map.values()),
            told,
        )


class _Cluster:
    """Replicas whose messages arrive at once, and whose disks sync at once."""

    def __init__(self, seed: int) -> None:
        self.ms = 0
        rng = Random(f"kvnode churn {seed}")
        self.nodes: Final = [_Node(name, rng, self.now()) for name in NAMES]
        self._mail: deque[tuple[_Node, int, int, PeerMessage]] = deque()
        for number, (a, b) in enumerate([(0, 1), (0, 2), (1, 2)], 1):
            one, two = self.nodes[a], self.nodes[b]
            one.ends[number], two.ends[number] = (two, number), (one, number)
            one.replica.linked(number, self.now(), dialled=True)
            two.replica.linked(number, self.now(), dialled=False)
        for node in self.nodes:
            node.replica.set_addresses((f"{node.replica.name}:27590",), self.now())

    def now(self) -> Now:
        return Now(self.ms, _WALL_0 + self.ms)

    def settle(self) -> None:
        """Carry out effects and deliver messages until none are left."""
        busy = True
        while busy:
            busy = sum(map(self._carry_out, self.nodes)) > 0
            while self._mail:
                node, link, seq, message = self._mail.popleft()
                node.replica.receive(link, seq, message, self.now())
                self._carry_out(node)

    def _carry_out(self, node: _Node) -> bool:
        effects = node.replica.take_effects()
        for effect in effects:
            if isinstance(effect, Persist):
                node.disk.stage(effect)
            elif isinstance(effect, Send):
                peer, link = node.ends[effect.link]
                self._mail.append((peer, link, effect.seq, effect.message))
                node.replica.writable(effect.link, self.now())
        token = node.disk.sync(len(node.disk.staged))
        node.disk.take_fresh()
        node.disk.forgotten.clear()  # kept for the ledger's laws, and there is no ledger here
        if token is not None:
            node.replica.persisted(token, self.now())
        return bool(effects)

    def pass_time(self, ms: int) -> None:
        """Advance the clock by `ms`, waking each replica when it is due."""
        end = self.ms + ms
        while self.ms < end:
            due = [node.replica.next_deadline for node in self.nodes]
            self.ms = min(max(min(due, default=end), self.ms + 1), end)
            for node in self.nodes:
                if node.replica.next_deadline <= self.ms:
                    node.replica.wake(self.now())
            self.settle()

    def propose(self, node: _Node, path: Path, value: bytes | None) -> None:
        """Apply a change, which must be accepted."""
        got = node.replica.propose([Change(path, value, "churn")], self.now())
        assert not isinstance(got, Refused)
        self.settle()


def churn(cycles: int, seed: int = 1) -> Churned:
    """Run the cycles and let the cluster settle. Raises AssertionError if tombstones or vectors remain."""
    cluster = _Cluster(seed)
    cluster.settle()
    cluster.pass_time(_REST_MS)
    most = Kept(*[0] * len(Kept._fields))
    early = _memory_kb()
    for cycle in range(cycles):
        path = Path(("again", cycle % PATHS)) if cycle % 2 else Path(("new", cycle))
        cluster.propose(cluster.nodes[cycle % 3], path, msgspec.msgpack.encode(cycle))
        cluster.propose(cluster.nodes[(cycle + 1) % 3], path, None)
        cluster.pass_time(_LULL_MS if cycle % PATHS == 0 else 1)
        for node in cluster.nodes:
            most = Kept(*map(max, most, node.kept()))
        if cycle == cycles // 10:
            early = _memory_kb()
    cluster.pass_time(_REST_MS)
    for node in cluster.nodes:
        left = node.kept()
        assert left.tombstones == left.unsettled == 0, f"{node.replica.name} still keeps {left}"
    return Churned(cycles, most, early, _memory_kb())


def _memory_kb() -> int:
    """Return this process's peak resident memory."""
    return resource.getrusage(resource.RUSAGE_SELF).ru_maxrss
