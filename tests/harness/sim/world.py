"""The simulated world: a cluster with its observers, and the faults of its hosts.

It is built in layers, each of which knows only those before it: time (timeline.py), network (net.py), processes
(host.py), hosts (cluster.py), and observers (watch.py, watcher.py).
"""

from __future__ import annotations

from collections import Counter
from typing import Final

from kvnode.core.path import Path, pattern
from kvnode.core.ticks import Dot

from . import happened
from .cluster import Cluster
from .disk import Disk
from .host import Host, Process, Snapshot
from .plan import Plan
from .timeline import MAX_BROKEN
from .watch import Watch
from .watcher import Watcher


class World(Cluster):
    """The state of one run. Each component has its own random stream, derived from the seed and its name."""

    def __init__(self, plan: Plan, *, keep_trace: bool = False, most_broken: int = MAX_BROKEN) -> None:
        super().__init__(plan, keep_trace=keep_trace, most_broken=most_broken)
        self.performed: Counter[str] = Counter()
        """The number of steps performed, by kind."""
        self.values = 0
        self.healed = False
        self.last_read: dict[str, frozenset[Dot]] = {}
        self.watch: Watch = Watch(self, self.ledger)
        self.watchers: Final = self.watch.watchers
        for a, b in plan.edges:
            self.add_edge(a, b)
        happened.look_at_plan(self)

    def traffic(self) -> dict[str, int]:
        """Count the messages sent, by kind."""
        return self.watch.sent_kinds

    def look_for_members(self) -> None:
        """Update `joined`, and repeat periodically until the world is healed."""
        running = self.processes()
        if len(running) == len(self.hosts):
            for name in [h.name for h in self.hosts.values() if h.name not in self.joined]:
                if all(name in p.replica.members() for p in running):
                    self.joined[name] = self.now
        if not self.healed:
            self.after(200, self.look_for_members)

    def watcher(self, number: int, how: str = "all") -> Watcher:
        """Return the watcher with this number, creating it if necessary."""
        if number not in self.watchers:
            self.watchers[number] = Watcher(self, number, latest=how == "latest")
        return self.watchers[number]

    def go_on(self, host: Host, snapshot: Snapshot) -> None:
        """Resume a host from a snapshot."""
        self.log("go on", host.label)
        host.process = Process(self, host, snapshot)
        self._dial_from(host)

    def start(self, host: Host) -> None:
        """Start the host's process on its store."""
        if host.process is not None:
            return
        self.log("start", host.label)
        self._look_at_start(host)
        host.process = Process(self, host)
        self._dial_from(host)

    def _look_at_start(self, host: Host) -> None:
        aged, retired = self.aged_ms > host.aged_ms, host.name in self.retired
        self.happened["back after a year"] += aged
        self.happened["retired and back"] += retired
        self.happened["retired and back after a year"] += aged and retired
        self.happened["store in doubt"] += bool(host.disk.doubts)

    def _dial_from(self, host: Host) -> None:
        for edge in self.edges.values():
            if host.label in (edge.a, edge.b):
                self.dial_later(edge)

    def start_later(self, host: Host, delay: int) -> None:
        """Start the host after a delay, unless it is already running by then."""
        host.up_at = self.now + delay
        self.after(delay, self._start_due, host)

    def _start_due(self, host: Host) -> None:
        if host.up_at <= self.now and not host.retired:
            self.start(host)

    def crash(self, host: Host, survive: int, *, silently: bool = False) -> None:
        """Kill the process; `survive` of the staged transactions are on disk."""
        process = host.process
        if process is None:
            return
        self.log("crash", host.label, survive, len(host.disk.staged))
        self.happened["transactions lost in a crash"] += survive < len(host.disk.staged)
        self.happened["readings lost in a crash"] += process.replica.state.store_at is not None
        host.process = None
        host.aged_ms = self.aged_ms
        host.disk.crash(survive)
        self.watch.on_disk(host)
        process.end(silently=silently)
        for watcher in self.watchers.values():
            watcher.lost(process)
        self.ledger.process_ended((process.label, process.run))

    def end_clone(self, host: Host) -> None:
        """Stop a clone and throw its store away."""
        if host.label in self.hosts and not host.retired:
            host.retired = True
            self.crash(host, len(host.disk.staged))
            self.destroyed()

    def set_clock(self, host: Host, offset_ms: int) -> None:
        """Set a host's clock offset."""
        host.clock_ms = offset_ms
        happened.clock_set(self, offset_ms)
        self.max_clock_ms = max(self.max_clock_ms, offset_ms)
        if host.process is not None:
            self.watch.clock_stepped(host.process)
            host.process.feed(lambda replica, now: replica.wake(now))

    def destroyed(self) -> None:
        """Update the ledger after a fault has destroyed durable state."""
        holders: dict[Dot, set[tuple[str, int]]] = {}
        for process in self.processes():
            for _, version in process.replica.tree.versions():
                holders.setdefault(version.dot, set()).add((process.label, process.run))
        self.ledger.destroyed(self._disks_for, holders, self.wall(latest=True))

    def _disks_for(self, key: bytes) -> list[Disk]:
        """Return the disks that may hold a path. A partial replica also knows ticks outside its view (R8)."""
        path = Path.from_key(key)
        hosts = (host for host in self.hosts.values() if not host.retired)
        return [h.disk for h in hosts if h.view is None or any(pattern(text).matches(path) for text in h.view)]
