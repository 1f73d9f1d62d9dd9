"""The simulated network: edges, connections over them, and pipes that delay, lose and duplicate messages.

By default a connection behaves like TCP: it is reliable and ordered until it breaks, and each end notices the break
separately, possibly much later (a half-open link). With noise, a pipe also loses, duplicates and reorders messages,
which the core must detect by their sequence numbers. A lost message breaks the connection after a timeout, as
keep-alive would.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections import deque
from collections.abc import Iterable
from dataclasses import dataclass, field
from random import Random
from typing import Final, Protocol

from kvnode.codec import peer as codec
from kvnode.core.effects import LinkId
from kvnode.core.messages import PeerMessage

from .plan import Plan
from .releases import TOO_NEW
from .timeline import Timeline

TIMEOUT_MS: Final = 4_000
"""A stalled connection is dropped after this time."""
HALF: Final = 50
_LATE_MS: Final = 2_000
HALF_OPEN_MS: Final = 15_000
"""The time needed to notice that a peer has vanished without closing its connection."""


@dataclass(frozen=True, slots=True)
class Noise:
    """Chances in percent that a message is lost, repeated, or overtakes others."""

    loss: int = 0
    repeat: int = 0
    reorder: int = 0


QUIET: Final = Noise()


@dataclass(slots=True)
class Edge:
    """A pair of hosts that may talk. `blocked` counts the faults that block each direction (a to b, b to a)."""

    a: str
    b: str
    rng: Random
    base_ms: int
    blocked: list[int] = field(default_factory=lambda: [0, 0])
    extra_ms: list[int] = field(default_factory=lambda: [0, 0])
    down: int = 0
    conns: list[Connection] = field(default_factory=list)
    dial_at: int = -1

    def side(self, host: str) -> int:
        """0 for messages sent by `a`, 1 for those sent by `b`."""
        return 0 if host == self.a else 1

    @property
    def is_open(self) -> bool:
        """True if a connection can be made now."""
        return not (self.down or self.blocked[0] or self.blocked[1])


@dataclass(slots=True)
class Wire:
    """A message in flight."""

    seq: int
    data: bytes | PeerMessage
    due: int


class Pipe:
    """One direction of a connection."""

    __slots__ = ("flying", "heavy", "held", "highest", "last_due", "queue")

    def __init__(self) -> None:
        self.last_due = 0
        self.highest = -1
        """The highest number that arrived."""
        self.flying = 0
        """Messages sent and not yet arrived or lost."""
        self.heavy = False
        """True if the sender is waiting for its queue to drain."""
        self.queue: deque[Wire] = deque()
        """Messages that cannot travel now: the direction is blocked, or the scenario holds them."""
        self.held = False


_LINE_MS: Final = 40
_LINE_BYTES_PER_S: Final = 5_000
"""An edge with a latency of `_LINE_MS` or more is treated as a serial line with this bandwidth."""


class Machine(Protocol):
    """The properties of a host that affect its connections."""

    release: int
    reading_ms: int


class End(Protocol):
    """A process, as its connections see it."""

    @property
    def label(self) -> str:
        """The label of its host."""

    @property
    def host(self) -> Machine:
        """The machine that it runs on."""

    def new_link(self, conn: Connection, side: int) -> LinkId:
        """Register a connection and return its link id."""

    def linked(self, link: LinkId, dialled: bool, bytes_per_s: int | None) -> None:
        """Handle a new connection."""

    def unlinked(self, link: LinkId) -> None:
        """Handle a lost connection."""

    def receive(self, link: LinkId, seq: int, data: bytes | PeerMessage) -> None:
        """Handle an incoming message."""

    def drained(self, link: LinkId) -> None:
        """Signal that a link's output has drained."""


class Connection:
    """A link between two processes. `ends` are the processes, `ids` their own numbers for it."""

    def __init__(self, world: Network, edge: Edge, ends: tuple[End, End], number: int) -> None:
        self.world: Final = world
        self.edge: Final = edge
        self.ends: Final = ends
        self.number: Final = number
        self.ids = (ends[0].new_link(self, 0), ends[1].new_link(self, 1))
        self.pipes: Final = (Pipe(), Pipe())
        self.open = [True, True]
        self.breaking = False
        self.rng: Final = Random(f"kvnode conn {world.plan.seed} {edge.a} {edge.b} {number}")

    def __str__(self) -> str:
        return f"{self.ends[0].label}-{self.ends[1].label}#{self.number}"

    def start(self, dialler: int) -> None:
        """Notify both ends, in random order."""
        order = (dialler, 1 - dialler) if self.rng.random() < 0.5 else (1 - dialler, dialler)
        releases = {end.host.release for end in self.ends}
        if self.world.plan.codec and len(releases) > 1:
            refused = TOO_NEW in releases
            self.world.happened["link refused by a newer release" if refused else "releases mixed on a link"] += 1
        bytes_per_s = _LINE_BYTES_PER_S if self.edge.base_ms >= _LINE_MS else None
        for side in order:
            if self.open[side]:
                self.ends[side].linked(self.ids[side], dialled=side == dialler, bytes_per_s=bytes_per_s)

    # -- messages --------------------------------------------------------------------------------------------

    def send(self, side: int, seq: int, data: bytes | PeerMessage, *, heavy: bool) -> None:
        """Send a message, which may arrive late, twice or never. If `heavy`, notify the sender when it has drained."""
        pipe, noise = self.pipes[side], self.world.noise
        pipe.flying += 1
        pipe.heavy = pipe.heavy or heavy
        wire = Wire(seq, data, self._due(side, noise))
        if noise is not QUIET and self.rng.randrange(100) < noise.loss:
            self.world.log("lost", str(self), side, seq)
            self.world.happened["message lost"] += 1
            self.world.happened["message lost where half are"] += noise.loss == HALF
            self.world.after(TIMEOUT_MS, self.cut)
            self._landed(side)
            return
        if pipe.held or self.edge.blocked[side]:
            where = "both directions" if self.edge.blocked[1 - side] else "one direction"
            self.world.happened[f"message blocked in {where}"] += 1
            if not pipe.queue and not pipe.held:
                self.world.after(TIMEOUT_MS, self._give_up, side)
            pipe.queue.append(wire)
            return
        self._launch(side, wire)
        if noise is not QUIET and self.rng.randrange(100) < noise.repeat:
            pipe.flying += 1
            self.world.happened["message repeated"] += 1
            self._launch(side, Wire(seq, data, wire.due + self.rng.randint(0, 50)))

    def _due(self, side: int, noise: Noise) -> int:
        pipe = self.pipes[side]
        delay = self.world.latency(self.edge, self.rng) + self.edge.extra_ms[side]
        reading = self.ends[1 - side].host.reading_ms
        if noise is not QUIET and self.rng.randrange(100) < noise.reorder:
            return self.world.now + delay + self.rng.randint(0, 40)
        pipe.last_due = max(pipe.last_due + reading, self.world.now + delay)
        self.world.happened["message read slowly"] += reading > 0
        self.world.happened["message late by seconds"] += self.edge.extra_ms[side] >= _LATE_MS
        return pipe.last_due

    def _launch(self, side: int, wire: Wire) -> None:
        self.world.at(wire.due, self._arrive, side, wire)

    def _arrive(self, side: int, wire: Wire) -> None:
        pipe = self.pipes[side]
        if pipe.held or self.edge.blocked[side] or pipe.queue:
            pipe.queue.append(wire)
            return
        if self.open[1 - side]:
            self._landed(side)
            self.world.happened["message overtaken"] += wire.seq < pipe.highest
            pipe.highest = max(pipe.highest, wire.seq)
            self.ends[1 - side].receive(self.ids[1 - side], wire.seq, wire.data)

    def _landed(self, side: int) -> None:
        pipe = self.pipes[side]
        pipe.flying -= 1
        if pipe.heavy and not pipe.flying and self.open[side]:
            pipe.heavy = False
            self.world.happened["sender waits for a slow reader"] += self.ends[1 - side].host.reading_ms > 0
            self.ends[side].drained(self.ids[side])

    def flush(self, side: int) -> None:
        """Send the queued messages in order, unless the direction is still blocked."""
        pipe = self.pipes[side]
        if pipe.held or self.edge.blocked[side]:
            return
        queue = list(pipe.queue)
        pipe.queue.clear()
        for wire in queue:
            wire.due = pipe.last_due = max(pipe.last_due, self.world.now)
            self._launch(side, wire)

    def _give_up(self, side: int) -> None:
        if self.edge.blocked[side] and self.pipes[side].queue:
            self.cut()

    def abandon(self, side: int) -> None:
        """Close one end silently. The other still receives the messages in flight, and notices much later."""
        self.world.happened["half-open link"] += 1
        self.open[side] = False
        self.breaking = True
        self.edge.conns.remove(self)
        self.world.after(HALF_OPEN_MS, self.close, 1 - side)
        self.world.dial_later(self.edge)

    # -- breaking --------------------------------------------------------------------------------------------

    def cut(self, late: int | None = None) -> None:
        """Break the connection.

        Each end notices soon or, for one of them, after `late` milliseconds. Until then, it still receives messages.
        """
        if self.breaking:
            return
        self.breaking = True
        self.edge.conns.remove(self)
        self.world.log("cut", str(self))
        self.world.happened["half-open link"] += late is not None
        slow = self.rng.randrange(2)
        for side in (0, 1):
            delay = late if late is not None and side == slow else self.rng.choice((0, 1, 20, 100))
            self.world.after(delay, self.close, side)
        self.world.dial_later(self.edge)

    def close(self, side: int) -> None:
        """Close one end of the connection, and notify its process."""
        if self.open[side]:
            self.open[side] = False
            self.ends[side].unlinked(self.ids[side])
        self.cut()


class Network(Timeline, ABC):
    """The edges of a run, and the faults on them."""

    def __init__(self, plan: Plan, *, keep_trace: bool, most_broken: int) -> None:
        super().__init__(plan, keep_trace=keep_trace, most_broken=most_broken)
        self.noise: Noise = QUIET
        self.noise_until = 0
        self.edges: Final[dict[tuple[str, str], Edge]] = {}

    @abstractmethod
    def connect(self, edge: Edge) -> None:
        """Make a connection, if both hosts are up."""

    def decode(self, seq: int, data: bytes | PeerMessage) -> PeerMessage:
        """Decode an incoming message, unless it bypassed the codec."""
        if isinstance(data, PeerMessage):
            return data
        framed = codec.decode(data)
        assert framed.seq == seq
        return framed.message

    def about_to_send(self, conn: Connection, side: int, message: PeerMessage) -> None:
        """Do nothing. Scenarios override this to hold messages back."""

    def edge(self, a: str, b: str) -> Edge | None:
        """Return the edge between two hosts, or None."""
        return self.edges.get((a, b) if a < b else (b, a))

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
