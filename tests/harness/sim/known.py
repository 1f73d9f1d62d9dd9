"""The law that a process has the effect of every write that it knows. It holds during a run, and at its end."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from collections.abc import Set as AbstractSet

from kvnode.core.path import Path
from kvnode.core.ticks import Dot, Incarnation, Ticks, name_of

from .cluster import Cluster
from .host import Process
from .ledger import Write, has


def check_known(world: Cluster, process: Process, *, final: bool = False) -> None:
    """Check that every known write is shown, is superseded by a known write, or is a delete or expired value.

    A violation means that the process applied ranges without their versions. It would never request them, and would
    make others drop them. The final state reveals this only if the last other holder happened to die, so the check also
    runs whenever ranges or verdicts are applied.

    A clone or a retired node may be silent for so long that its ticks are voided before it returns (R3). Its writes are
    then quarantined, which is checked only at the end.
    """
    if process.host.view is not None:
        return  # a version dropped by a full peer's verdict may have been forgotten everywhere (R8)
    tree = process.replica.tree
    for write in without_effect(world, process.replica.known.map, lambda key: {v.dot for v in tree.get(key)}):
        if not final and name_of(write.dot.inc) in world.cloned | world.retired:
            continue
        where = Path.from_key(write.key)
        world.broken("known", f"{process.label} knows {write.dot} at {where}, and has nothing of it")


def without_effect(
    world: Cluster, known: Mapping[Incarnation, Ticks], shown: Callable[[bytes], AbstractSet[Dot]]
) -> Iterator[Write]:
    """Yield the writes that `known` falsely claims: they are not shown, and nothing known supersedes them."""
    ledger, wall = world.ledger, world.wall(latest=True)
    # A store in doubt no longer knows the deletes that it had forgotten (R6), and may relearn older ticks first.
    forgotten = forgotten_deletes(world) if world.doubted else frozenset()
    for key, dots in ledger.by_key.items():
        here = shown(key)
        for dot in dots:
            if dot in here or not has(known, dot):
                continue
            write = ledger.writes[dot]
            if any(s in here or s in forgotten or has(known, s) for s in write.successors) or write.deletes_at(wall):
                continue
            if not (may_be_lost(world, write) or any(_is_forgotten_delete(world, s) for s in write.successors)):
                yield write


def _is_forgotten_delete(world: Cluster, dot: Dot) -> bool:
    """Return whether a running node has already forgotten this delete.

    A node that joined later need not know it yet: it may learn the superseded ticks one session earlier.
    """
    write = world.ledger.writes[dot]
    return write.deletes and any(
        has(process.replica.known.map, dot) and all(v.dot != dot for v in process.replica.tree.get(write.key))
        for process in world.processes()
        if process.host.view is None
    )


def forgotten_deletes(world: Cluster) -> frozenset[Dot]:
    """Return the deletes that any store has forgotten."""
    return frozenset(dot for host in world.hosts.values() for dot in host.disk.forgotten)


def may_be_lost(world: Cluster, write: Write) -> bool:
    """Return whether a write may be lost: it was volatile, destroyed, unsynced at a crash, or reported."""
    host = world.hosts.get(write.host)
    running = host is not None and host.process is not None and host.process.run == write.run
    lost = write.volatile or write.excused or not (write.durable or running)
    return lost or world.ledger.is_blurred(write.dot) or set_aside(world, write)


def set_aside(world: Cluster, write: Write) -> bool:
    """Return whether a write was reported or quarantined, as is allowed after a clone, restore or retirement."""
    names = {h.name for h in world.hosts.values() if h.disk.rewound} | world.cloned | world.retired
    if not names:
        return False
    text = str(write.dot)
    if any(text == report.subject or text in report.text for _, report in world.watch.reports):
        return True
    return any(q.version.dot == write.dot for p in world.processes() for q in p.replica.state.quarantine)
