"""Simulated nodes for :mod:`.histories`: versions that know what they have seen, siblings, links that break.

As kvnode has them: a batch is atomic on the node that takes it; a value beats a concurrent delete, else the newest
stamp shows; events are flooded once and lost with a link; a reader is told of every change in the node's order.
"""

from __future__ import annotations

import heapq
import random
from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from itertools import combinations
from typing import Any, Protocol

from kvnode.client import ABSENT, Change, Del, EventItem, Put, Sibling
from kvnode.core.path import Path
from kvnode.core.ticks import Dot


class Time:
    """A clock that runs as fast as its calls are made, and the dice."""

    def __init__(self, seed: int) -> None:
        self.now = 0.0
        self.rng = random.Random(seed)
        self._calls: list[tuple[float, int, Callable[..., None], tuple[Any, ...]]] = []
        self._count = 0

    def after(self, delay: float, call: Callable[..., None], *args: Any) -> None:
        self._count += 1
        heapq.heappush(self._calls, (self.now + delay, self._count, call, args))

    def run(self, until: float) -> None:
        while self._calls and self._calls[0][0] <= until:
            self.now, _, call, args = heapq.heappop(self._calls)
            call(*args)
        self.now = until


@dataclass(frozen=True, eq=False)
class Version:
    path: Path
    dot: Dot
    seen: dict[str, int]
    stamp: float
    value: Any
    author: str

    def fields(self) -> tuple[Any, ...]:
        return self.path, self.value, self.dot, int(self.stamp * 1000 * 65_536), self.author, None, None

    def covers(self, other: Version) -> bool:
        return self.seen.get(other.dot.inc, 0) >= other.dot.tick


class Reader(Protocol):
    """Whoever follows a node."""

    def tell(self, item: Change | EventItem) -> None: ...


class SimNode:
    def __init__(self, time: Time, name: str, skew: float) -> None:
        self.time, self.name, self.skew = time, name, skew
        self.up, self.run, self.tick, self.last, self.count = True, 1, 0, 0.0, 0
        self.tree: dict[Path, list[Version]] = defaultdict(list)
        self.links: list[SimLink] = []
        self.heard: dict[str, int] = {}
        self.reader: Reader | None = None

    def shown(self, path: Path) -> Version | None:
        held = [version for version in self.tree[path] if version.value is not ABSENT]
        return max(held or self.tree[path], key=lambda version: (version.stamp, version.dot), default=None)

    def change(self, path: Path) -> Change:
        version = self.shown(path)
        assert version is not None
        others = tuple(Sibling(*other.fields()) for other in self.tree[path] if other is not version)
        return Change(*version.fields(), conflict=bool(others) and version.value is not ABSENT, others=others)

    def write(self, writes: Sequence[Put | Del], author: str) -> bool:
        """All or none."""
        for write in writes:
            live = {version.dot for version in self.tree[Path(write.path)] if version.value is not ABSENT}
            if write.expect is not None and (write.expect or frozenset()) != live:
                return False
        made = [self._made(write, author) for write in writes if not self._stands(write)]
        self.take(made, None)
        return True

    def _stands(self, write: Put | Del) -> bool:
        version = self.shown(Path(write.path))
        return isinstance(write, Put) and write.if_changed and version is not None and version.value == write.value

    def _made(self, write: Put | Del, author: str) -> Version:
        path = Path(write.path)
        held = self.tree[path]
        self.tick += 1
        dot = Dot(f"{self.name}.{self.run}", self.tick)
        seen: dict[str, int] = {dot.inc: dot.tick}
        for old in held:
            for inc, tick in old.seen.items():
                seen[inc] = max(seen.get(inc, 0), tick)
        self.last = max(self.time.now + self.skew, self.last + 1e-3, *(old.stamp + 1e-3 for old in held))
        return Version(path, dot, seen, self.last, write.value if isinstance(write, Put) else ABSENT, author)

    def take(self, versions: Sequence[Version], source: SimNode | None) -> None:
        new: dict[Path, None] = {}
        passed_on = []
        for version in versions:
            held = self.tree[version.path]
            if any(other is version or other.covers(version) for other in held):
                continue
            self.tree[version.path] = [other for other in held if not version.covers(other)] + [version]
            self.last = max(self.last, min(version.stamp, self.time.now + self.skew + 60))
            new[version.path] = None
            passed_on.append(version)
        for path in new:
            if self.reader is not None:
                self.reader.tell(self.change(path))
        for link in self.links if passed_on else ():
            if link.up and link.other(self) is not source:
                link.send(self, link.other(self).take, passed_on, self)

    def event(self, path: Path, value: Any, author: str) -> None:
        self.count += 1
        self.hear(EventItem(path, value, author, self.name, self.count, self.run), None)

    def hear(self, event: EventItem, source: SimNode | None) -> None:
        session = f"{event.node}.{event.session}"
        if event.seq <= self.heard.get(session, 0):
            return
        self.heard[session] = event.seq
        if source is not None and self.reader is not None:
            self.reader.tell(event)
        for link in self.links:
            if link.up and link.other(self) is not source:
                link.send(self, link.other(self).hear, event, self)

    def stop(self) -> None:
        self.up, self.reader = False, None
        for link in self.links:
            link.cut()

    def start(self) -> None:
        if not self.up:
            self.up, self.run, self.tick, self.count = True, self.run + 1, 0, 0


class SimLink:
    """In order and without loss until it breaks; then what was under way is lost, and a new one begins with a sync."""

    def __init__(self, time: Time, a: SimNode, b: SimNode) -> None:
        self.time, self.ends, self.up, self.life, self.slow = time, (a, b), True, 0, 0.001
        self.free = {a: 0.0, b: 0.0}
        for node in self.ends:
            node.links.append(self)

    def other(self, node: SimNode) -> SimNode:
        return self.ends[self.ends[0] is node]

    def send(self, source: SimNode, call: Callable[..., None], *args: Any) -> None:
        at = max(self.free[source], self.time.now + self.slow * self.time.rng.uniform(0.5, 2))
        self.free[source] = at
        self.time.after(at - self.time.now, self._arrive, self.life, call, args)

    def _arrive(self, life: int, call: Callable[..., None], args: tuple[Any, ...]) -> None:
        if self.up and life == self.life:
            call(*args)

    def cut(self) -> None:
        self.up, self.life = False, self.life + 1

    def heal(self) -> None:
        if self.up or not all(node.up for node in self.ends):
            return
        self.up = True
        for node in self.ends:
            paths = [path for path, held in node.tree.items() if held]
            self.time.rng.shuffle(paths)
            for path in paths:
                self.send(node, self.other(node).take, node.tree[path], node)


def meshed(time: Time, names: str) -> tuple[dict[str, SimNode], list[SimLink]]:
    """Nodes, each linked to each other one."""
    nodes = {name: SimNode(time, name, time.rng.uniform(-0.1, 0.1)) for name in names}
    return nodes, [SimLink(time, a, b) for a, b in combinations(nodes.values(), 2)]


def joined(node: SimNode) -> set[str]:
    """The nodes that this one hears, if need be through others."""
    return set(_reached(node))


def _reached(node: SimNode) -> Iterator[str]:
    found = [node] if node.up else []
    for one in found:
        found += [other for link in one.links if link.up and (other := link.other(one)) not in found]
        yield one.name
