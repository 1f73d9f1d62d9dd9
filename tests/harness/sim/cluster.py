"""The hosts of a run, and the facts about them that the laws depend on."""

from __future__ import annotations

from random import Random
from typing import Final

from kvnode.core.ticks import Dot

from .disk import Disk
from .host import Host, ObservedNetwork, Process
from .net import Connection, Edge
from .plan import Plan


class Cluster(ObservedNetwork):
    """Hosts on a network."""

    def __init__(self, plan: Plan, *, keep_trace: bool, most_broken: int) -> None:
        super().__init__(plan, keep_trace=keep_trace, most_broken=most_broken)
        self.hosts: Final[dict[str, Host]] = {
            h.name: Host(h.name, h.name, Disk(), h.clock_ms, h.sync_ms, h.view, h.announces, release=h.release)
            for h in plan.hosts
        }
        self._conns = 0
        self.all_conns: list[Connection] = []
        self.harmed = False
        """True if a store was restored, cloned or damaged, a clock stepped or a node retired; see :meth:`sound`."""
        self.doubted = False
        """True if a store was ever in doubt, and so no longer knows the deletes that it had forgotten (R6)."""
        self.joined: dict[str, int] = {}
        """The time since which all nodes have known each name as a member."""
        self.retired: set[str] = set()
        self.parts: dict[str, int] = {}
        """Each host's partition in the last ``shatter`` step. `parts_wrote` lists those that wrote each path."""
        self.parts_until = -1
        self.parts_wrote: dict[str, set[int]] = {}

    def processes(self) -> list[Process]:
        """Return all running processes."""
        return [h.process for h in self.hosts.values() if h.process is not None]

    def process(self, label: str) -> Process | None:
        """Return the host's process, or None if it is down."""
        host = self.hosts.get(label)
        return host.process if host is not None else None

    def add_edge(self, a: str, b: str) -> None:
        """Allow two hosts to connect."""
        pair = (a, b) if a < b else (b, a)
        if a != b and pair not in self.edges and a in self.hosts and b in self.hosts:
            rng = Random(f"kvnode edge {self.plan.seed} {pair}")
            self.edges[pair] = Edge(*pair, rng, rng.choice((0, 1, 5, 40)))
            self.dial_later(self.edges[pair])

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
