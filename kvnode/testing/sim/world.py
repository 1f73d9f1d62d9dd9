"""The simulated world: the event heap and its time, hosts, edges, and the faults that come and go."""

from __future__ import annotations

import heapq
from collections import Counter
from collections.abc import Callable, Iterable
from hashlib import blake2b
from random import Random
from typing import Any, Final, NamedTuple

from kvnode.codec import peer as codec
from kvnode.core.limits import Limits
from kvnode.core.messages import PeerMessage
from kvnode.core.ticks import Dot

from . import happened
from .disk import Disk
from .host import WALL_0, Host, Process, Snapshot
from .ledger import Ledger
from .net import QUIET, Connection, Edge, Noise
from .plan import Plan
from .watch import Watch
from .watcher import Watcher

MAX_EVENTS: Final = 400_000
"""A run that needs more is a message storm."""
MAX_BROKEN: Final = 20


class Broken(NamedTuple):
    """A law that did not hold."""

    law: str
    at: int
    text: str

    def __str__(self) -> str:
        return f"{self.law} at {self.at} ms: {self.text}"


class Stopped(Exception):
    """Raised to end a run after too many violations or events."""


LIMITS: Final[dict[str, Limits]] = {
    "scenario": Limits(
        chunk_bytes=1, window_bytes=400, ack_delay_ms=5, relay_ack_delay_ms=50, lazy_ms=100, hold_ms=300,
        held_most_ms=1_000, beat_ms=2_000, check_ms=6_000, close_delay_ms=1_000, duplicate_grace_ms=600,
        duplicate_clear_ms=6_000, max_lazy_ms=3_000,
    ),
    "default": Limits(),
    "small": Limits(
        chunk_bytes=2_000, window_bytes=4_000, recent_incarnations=4, beat_ms=5_000, check_ms=10_000, forget_batch=20,
        close_delay_ms=2_500, duplicate_grace_ms=1_500, duplicate_clear_ms=15_000, settle_parts=4, settle_leaf=4,
        settle_paths=8, partial_gaps=3, max_lazy_ms=8_000,
    ),
    "tiny": Limits(
        chunk_bytes=200, window_bytes=600, recent_incarnations=1, ack_delay_ms=5, lazy_ms=100, hold_ms=300,
        held_most_ms=1_000, beat_ms=2_000, check_ms=6_000, forget_batch=2, close_delay_ms=1_000, duplicate_grace_ms=600,
        duplicate_clear_ms=6_000, settle_parts=2, settle_leaf=1, settle_paths=1, partial_gaps=0,
        max_lazy_ms=3_000, max_lazy_rows=5,
    ),
}  # fmt: skip


class World:
    """The state of one run. Each component has its own random stream, derived from the seed and its name."""

    def __init__(self, plan: Plan, *, keep_trace: bool = False, most_broken: int = MAX_BROKEN) -> None:
        self.plan: Final = plan
        self.limits: Final = LIMITS[plan.limits]
        self.now = 0
        self.aged_ms = 0
        """Time skipped by ``year`` steps. It affects only wall clocks."""
        self.events = 0
        self.performed: Counter[str] = Counter()
        """The number of steps performed, by kind."""
        self.happened: Counter[str] = Counter()
        """The actual effects of faults; see happened.py."""
        self.parts: dict[str, int] = {}
        """Each host's partition in the last ``shatter`` step. `parts_wrote` lists those that wrote each path."""
        self.parts_until = -1
        self.parts_wrote: dict[str, set[int]] = {}
        self.values = 0
        self.healed = False
        self.brokens: list[Broken] = []
        self._most_broken: Final = most_broken
        self.trace: list[str] | None = [] if keep_trace else None
        self._hash = blake2b(digest_size=16)
        self._heap: list[tuple[int, int, Callable[..., object], tuple[Any, ...]]] = []
        self._count = 0
        self._conns = 0
        self.frozen_until = 0
        """The time at which the last paused process resumes."""
        self.noise: Noise = QUIET
        self.noise_until = 0
        self.last_read: dict[str, frozenset[Dot]] = {}
        self.harmed = False
        """True if a store was restored, cloned or damaged, a clock stepped or a node retired; see :meth:`sound`."""
        self.doubted = False
        """True if a store was ever in doubt, and so no longer knows the deletes that it had forgotten (R6)."""
        self.joined: dict[str, int] = {}
        """The time since which all nodes have known each name as a member."""
        self.all_conns: list[Connection] = []
        self.cloned: set[str] = set()
        self.retired: set[str] = set()
        self.max_clock_ms = max((h.clock_ms for h in plan.hosts), default=0)
        self.ledger: Final = Ledger()
        self.watch: Final = Watch(self, self.ledger)
        self.edges: Final[dict[tuple[str, str], Edge]] = {}
        self.hosts: Final[dict[str, Host]] = {
            h.name: Host(h.name, h.name, Disk(), h.clock_ms, h.sync_ms, h.view, h.announces, release=h.release)
            for h in plan.hosts
        }
        self.watchers: Final[dict[int, Watcher]] = {}
        for a, b in plan.edges:
            self.add_edge(a, b)
        happened.look_at_plan(self)

    # -- time ------------------------------------------------------------------------------------------------

    def at(self, time: int, call: Callable[..., object], *args: Any) -> None:
        """Schedule a call at a virtual time. Calls due at the same time run in the order scheduled."""
        self._count += 1
        heapq.heappush(self._heap, (max(time, self.now), self._count, call, args))

    def after(self, delay: int, call: Callable[..., object], *args: Any) -> None:
        """Schedule a call after a delay in milliseconds."""
        self.at(self.now + delay, call, *args)

    def run_until(self, time: int) -> None:
        """Run all events up to and including `time`."""
        while self._heap and self._heap[0][0] <= time:
            self.now, _, call, args = heapq.heappop(self._heap)
            self.events += 1
            if self.events > MAX_EVENTS:
                self.broken("bounds", f"more than {MAX_EVENTS} events: {self.watch.sent_kinds}")
                raise Stopped
            call(*args)
        self.now = max(self.now, time)

    def wall(self, *, latest: bool = False) -> int:
        """Return the true wall-clock time or, with `latest`, that of the clock that was ever furthest ahead."""
        return WALL_0 + self.aged_ms + self.now + (max(self.max_clock_ms, 0) if latest else 0)

    # -- what is seen ----------------------------------------------------------------------------------------

    def log(self, kind: str, *fields: object) -> None:
        """Append a line to the trace."""
        line = f"{self.now} {kind} {' '.join(map(str, fields))}"
        self._hash.update(line.encode())
        self._hash.update(b"\n")
        if self.trace is not None:
            self.trace.append(line)

    def saw(self, data: bytes) -> None:
        """Include bytes in the trace hash without adding a line."""
        self._hash.update(data)

    @property
    def trace_hash(self) -> str:
        """A hash that is equal for identical runs."""
        return self._hash.hexdigest()

    def broken(self, law: str, text: str) -> None:
        """Record a violation. Raises Stopped if there are too many."""
        self.log("BROKEN", law, text)
        self.brokens.append(Broken(law, self.now, text))
        if len(self.brokens) >= self._most_broken:
            raise Stopped

    def sound(self, process: Process, dot: Dot) -> bool:
        """Return whether nothing could excuse stripping, forgetting or dropping this write early.

        That is the case if all members wait for this process, and no fault has set `harmed`.
        """
        write = self.ledger.writes.get(dot)
        return not (self.harmed or write is None or write.volatile) and self.waited_for(process, dot)

    def waited_for(self, process: Process, dot: Dot) -> bool:
        """Return whether all nodes knew this process as a member when the write was made."""
        write = self.ledger.writes.get(dot)
        joined = self.joined.get(process.host.name)
        return write is not None and joined is not None and write.at > joined

    @property
    def may_forget_supersession(self) -> bool:
        """True if every record that one write superseded another may be lost.

        This takes a store in doubt (R6), and a node that can bring the older value back: one that was retired, was
        never a member, or was restored to before its acknowledgement.
        """
        late = any(h.name not in self.joined or h.disk.rewound for h in self.hosts.values())
        return self.doubted and (bool(self.retired) or late)

    def look_for_members(self) -> None:
        """Update `joined`, and repeat periodically until the world is healed."""
        running = self.processes()
        if len(running) == len(self.hosts):
            for name in [h.name for h in self.hosts.values() if h.name not in self.joined]:
                if all(name in p.replica.members() for p in running):
                    self.joined[name] = self.now
        if not self.healed:
            self.after(200, self.look_for_members)

    # -- messages --------------------------------------------------------------------------------------------

    def decode(self, seq: int, data: bytes | PeerMessage) -> PeerMessage:
        """Decode an incoming message, unless it bypassed the codec."""
        if isinstance(data, PeerMessage):
            return data
        framed = codec.decode(data)
        assert framed.seq == seq
        return framed.message

    def about_to_send(self, conn: Connection, side: int, message: PeerMessage) -> None:
        """Do nothing. Scenarios override this to hold messages back."""

    # -- edges -----------------------------------------------------------------------------------------------

    def edge(self, a: str, b: str) -> Edge | None:
        """Return the edge between two hosts, or None."""
        return self.edges.get((a, b) if a < b else (b, a))

    def add_edge(self, a: str, b: str) -> None:
        """Allow two hosts to connect."""
        pair = (a, b) if a < b else (b, a)
        if a != b and pair not in self.edges and a in self.hosts and b in self.hosts:
            rng = Random(f"kvnode edge {self.plan.seed} {pair}")
            self.edges[pair] = Edge(*pair, rng, rng.choice((0, 1, 5, 40)))
            self.dial_later(self.edges[pair])

    def latency(self, edge: Edge, rng: Random) -> int:
        """Choose the latency of one message."""
        return edge.base_ms + rng.choice((0, 0, 1, 3))

    def dial_later(self, edge: Edge) -> None:
        """Try to connect after a back-off."""
        if edge.dial_at <= self.now:
            edge.dial_at = self.now + edge.rng.choice((1, 10, 100, 700))
            self.at(edge.dial_at, self._dial, edge)

    def _dial(self, edge: Edge) -> None:
        edge.dial_at = -1
        if edge.is_open and not edge.conns:
            self.connect(edge)

    def connect(self, edge: Edge) -> None:
        """Make a connection, if both hosts are up."""
        a, b = self.hosts[edge.a].process, self.hosts[edge.b].process
        if a is None or b is None:
            return
        self._conns += 1
        conn = Connection(self, edge, (a, b), self._conns)
        edge.conns.append(conn)
        self.all_conns.append(conn)
        self.log("connect", str(conn))
        conn.start(edge.rng.randrange(2))

    def take_down(self, pairs: Iterable[tuple[str, str]], duration: int) -> None:
        """Break the connections on these edges, and prevent new ones for `duration`."""
        edges = [e for a, b in pairs if (e := self.edge(a, b)) is not None]
        for edge in edges:
            edge.down += 1
            for conn in list(edge.conns):
                conn.cut()
        self.after(duration, self._bring_up, edges)

    def _bring_up(self, edges: list[Edge]) -> None:
        for edge in edges:
            edge.down = max(edge.down - 1, 0)
            self.dial_later(edge)

    def block(self, a: str, b: str, duration: int) -> None:
        """Block messages from `a` to `b` for `duration`. Connections stay open until they time out."""
        edge = self.edge(a, b)
        if edge is not None:
            side = edge.side(a)
            edge.blocked[side] += 1
            self.after(duration, self._unblock, edge, side)

    def _unblock(self, edge: Edge, side: int) -> None:
        edge.blocked[side] = max(edge.blocked[side] - 1, 0)
        for conn in edge.conns:
            conn.flush(side)
        self.dial_later(edge)

    def unslow(self, edge: Edge, side: int, delay: int) -> None:
        """Remove an extra delay from an edge."""
        edge.extra_ms[side] = max(edge.extra_ms[side] - delay, 0)

    def calm(self) -> None:
        """End the noise, unless a later step has extended it."""
        if self.now >= self.noise_until:
            self.noise = QUIET

    # -- hosts -----------------------------------------------------------------------------------------------

    def processes(self) -> list[Process]:
        """Return all running processes."""
        return [h.process for h in self.hosts.values() if h.process is not None]

    def process(self, label: str) -> Process | None:
        """Return the host's process, or None if it is down."""
        host = self.hosts.get(label)
        return host.process if host is not None else None

    def running(self, label: str) -> Host | None:
        """Return the host, or None if it is down."""
        host = self.hosts.get(label)
        return host if host is not None and host.process is not None else None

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

    def set_sync(self, host: Host, sync_ms: int) -> None:
        """Set the longest time that a host's disk takes to sync."""
        host.sync_ms = sync_ms

    def destroyed(self) -> None:
        """Update the ledger after a fault has destroyed durable state."""
        disks = [h.disk for h in self.hosts.values() if not h.retired]
        holders: dict[Dot, set[tuple[str, int]]] = {}
        for process in self.processes():
            for _, version in process.replica.tree.versions():
                holders.setdefault(version.dot, set()).add((process.label, process.run))
        self.ledger.destroyed(disks, holders, self.wall(latest=True))
