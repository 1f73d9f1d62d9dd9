"""The laws that must hold when all faults are healed and the cluster is quiet.

This checker shares no code with the core's merging: it compares nodes with each other, and with the ledger that saw
every write from outside.
"""

from __future__ import annotations

from hashlib import blake2b

from kvnode.core.entry import Version
from kvnode.core.path import Path, pattern
from kvnode.core.ticks import Dot, name_of

from .host import Process
from .known import check_known, forgotten_deletes, set_aside
from .ledger import Write
from .watch import SYSTEM_KEY, Pending, live_dots
from .world import World

Dump = dict[bytes, tuple[tuple[Dot, int, str], ...]]


def dump_of(process: Process, expired_at: int = 0) -> Dump:
    """Return the canonical dump: the dot, stamp and body hash of each value that is live at `expired_at`."""
    out: Dump = {}
    for key, siblings in process.replica.tree.scan():
        shown = [
            (v.dot, v.stamp, blake2b(v.body, digest_size=8).hexdigest()) for v in siblings if not v.is_gone(expired_at)
        ]
        if shown:
            out[key] = tuple(sorted(shown))
    return out


def unsettled(world: World) -> list[tuple[str, str]]:
    """Return the reasons that the cluster has not converged, as pairs of law and explanation."""
    full = [p for p in world.processes() if p.host.view is None]
    out = [("convergence", f"{p.label} is still behind") for p in world.processes() if not p.replica.is_current]
    out += _differing(full)
    for process in world.processes():
        if process.host.view is not None:
            out += _partial(process, full, world.wall(latest=True))
        if process.host.disk.staged or process.replica.state.store_at is not None:
            out.append(("quiet", f"{process.label} has unsynced transactions"))
        if process.host.view is None and not _lone_in_doubt(process, full):
            out += _leftovers(world, process)
        twice = sorted(process.replica.acks.processes.suspects)
        out += [("clone", f"{process.label} still sees two of {name}") for name in twice]
        out += [("acks", f"{process.label} waits for {p.level} of {p.dot}") for p in _waiting(world, process)]
    return out


def _differing(full: list[Process]) -> list[tuple[str, str]]:
    out = []
    first = full[0]
    known, dump = first.replica.known.map, dump_of(first)
    for other in full[1:]:
        theirs = other.replica.known.map
        for inc in sorted(known.keys() | theirs.keys()):
            if known.get(inc) != theirs.get(inc):
                text = f"{first.label} knows {known.get(inc)} of {inc}, {other.label} {theirs.get(inc)}"
                out.append(("convergence", text))
        out += [("convergence", text) for text in _dumps(first.label, dump, other.label, dump_of(other))]
        out += _conflicts(first, other)
    return out


def _conflicts(one: Process, other: Process) -> list[tuple[str, str]]:
    """Check that two nodes show the same conflicts, including those with a delete, which dumps omit."""
    a, b = one.replica.state.conflicts.keys(), other.replica.state.conflicts.keys()
    shown = {one.label: a - b, other.label: b - a}
    return [
        ("conflicts", f"only {label} shows a conflict at {Path.from_key(key)}: {process.replica.tree.get(key)!r}")
        for process, (label, keys) in zip((one, other), shown.items(), strict=True)
        for key in sorted(keys)
    ]


def _dumps(a: str, one: Dump, b: str, two: Dump) -> list[str]:
    return [
        f"{a} has {_text(one.get(k))} at {Path.from_key(k)}, {b} {_text(two.get(k))}"
        for k in sorted(one.keys() | two.keys())
        if one.get(k) != two.get(k)
    ]


def _text(entry: tuple[tuple[Dot, int, str], ...] | None) -> str:
    return " ".join(str(dot) for dot, _, _ in entry) if entry else "nothing"


def _partial(process: Process, full: list[Process], wall: int) -> list[tuple[str, str]]:
    """Check that a partial replica matches a full one within its view. Ignore expired values, which it may retain."""
    views = [pattern(p) for p in process.host.view or ()]
    whole = dump_of(full[0], wall)
    expected = {k: v for k, v in whole.items() if any(p.matches(Path.from_key(k)) for p in views)}
    found = _dumps(full[0].label, expected, process.label, dump_of(process, wall))
    for key in sorted(process.replica.state.conflicts.keys() - full[0].replica.state.conflicts.keys()):
        if all(v.expiry is None for v in process.replica.tree.get(key)):
            found.append(f"only {process.label} shows a conflict at {Path.from_key(key)}")
    return [("partial", text) for text in found]


def _lone_in_doubt(process: Process, full: list[Process]) -> bool:
    """Return whether the store is in doubt (R6) and has no full peer to recover from.

    Such a node cannot void ticks that an absent node may still hold, so vectors that depend on them remain.
    """
    return process.replica.state.doubted and full == [process]


def _leftovers(world: World, process: Process) -> list[tuple[str, str]]:
    """Find metadata that should be gone: vectors, and tombstones without a concurrent value."""
    out = []
    wall = process.now().wall
    for key, siblings in process.replica.tree.scan():
        for version in siblings:
            if version.vector and not _may_stay_holed(world, process, version):
                out.append(("strip", f"{process.label} still has the vector of {version!r}{_why(process, key)}"))
        if not live_dots(siblings, wall) and not any(_may_stay_holed(world, process, v) for v in siblings):
            text = f"{process.label} still has {siblings!r} at {Path.from_key(key)}{_why(process, key)}"
            out.append(("forget", text))
    return out


def _may_stay_holed(world: World, process: Process, version: Version) -> bool:
    """Return whether a version depends on an incarnation whose holes cannot be voided yet.

    This happens if a node lost its own record (R6), and so its membership. Its next write closes the run (R3).
    """
    known, members = process.replica.known, process.replica.members()
    holed = {name_of(inc) for inc in (version.inc, *version.vector) if not known[inc].is_whole}
    return world.doubted and any(name not in members | world.retired for name in holed)


def _why(process: Process, key: bytes) -> str:
    """Return the core's explanation of why a path has not been collected."""
    return "".join(f"; {line}" for line in process.replica.forget.explain(key))


def _waiting(world: World, process: Process) -> list[Pending]:
    members = len(process.replica.members() | {process.replica.name})
    return [
        p for p in world.watch.view(process).pending if not p.level.startswith("peer:") or int(p.level[5:]) < members
    ]


def check(world: World) -> None:
    """Check all laws at the end of a run."""
    for law, text in unsettled(world):
        world.broken(law, text)
    for process in world.processes():
        world.watch.check_mirror(process)
        check_known(world, process, final=True)
        process.readings.check()
    for watcher in world.watchers.values():
        watcher.check()
    _check_writes(world)
    _check_conflicts(world)


def _check_writes(world: World) -> None:
    """Check laws 3 and 4 against the ledger."""
    full = [p for p in world.processes() if p.host.view is None]
    wall = world.wall()
    live: dict[bytes, frozenset[Dot]] = {}
    for key, siblings in full[0].replica.tree.scan():
        live[key] = live_dots(siblings, wall)
    known = None if world.doubted else full[0].replica.known.map
    ledger = world.ledger
    accounted = ledger.accounted(live, known, world.wall(latest=True), forgetful=world.may_forget_supersession)
    running = {(p.label, p.run) for p in world.processes()}
    for write in ledger.user_writes():
        owed = (write.durable and not write.volatile) or (write.host, write.run) in running
        if ledger.is_blurred(write.dot):
            continue
        if owed and not write.excused and write.dot not in accounted and not set_aside(world, write):
            levels = ", ".join(sorted(write.levels)) or "nothing"
            where = Path.from_key(write.key)
            world.broken(
                "lost", f"{write.dot} at {where} (acknowledged: {levels}) is gone, nothing that counts superseded it"
            )
    # A delete whose every copy was destroyed removes nothing, even though its tick is known once voided (R3).
    destroyed = {dot for dot, write in ledger.writes.items() if write.deletes and write.excused}
    surely = ledger.accounted(live, known, 0) - destroyed
    for key, dots in live.items():
        for dot in sorted(dots):
            write_or_none = ledger.writes.get(dot)
            newer = [s for s in write_or_none.successors if s in surely] if write_or_none else []
            if newer and not (ledger.is_blurred(dot) or world.may_forget_supersession):
                world.broken("resurrection", f"{dot} at {Path.from_key(key)} is shown, though {newer[0]} superseded it")
            if write_or_none is None and not key.startswith(SYSTEM_KEY):
                world.broken("unknown", f"nobody wrote {dot} at {Path.from_key(key)}")


def _check_conflicts(world: World) -> None:
    """Check that a delete concurrent with a write remains a sibling until both are overwritten.

    Forgetting it would hide an unresolved conflict. It is enough that one node shows it. A node that forgot it before
    the value arrived may make the others drop it (R2, R5).
    """
    forgotten = forgotten_deletes(world)
    full = [p for p in world.processes() if p.host.view is None]
    wall = world.wall(latest=True)
    for key, dots in world.ledger.by_key.items():
        writes = [world.ledger.writes[d] for d in dots]
        held = {v.dot for p in full for v in p.replica.tree.get(key)}
        shown = [w for w in writes if w.dot in held and not w.deletes_at(wall)]
        for delete in (w for w in writes if w.deletes and w.dot not in held | forgotten):
            decided = any(delete.dot in w.past or delete.dot in w.aware for w in writes)
            if not decided and any(_raced(world, delete, value) for value in shown):
                where = Path.from_key(key)
                world.broken("conflict", f"{delete.dot} at {where} raced what is shown there, and is forgotten")


def _raced(world: World, delete: Write, value: Write) -> bool:
    """Return whether two writes were concurrent, and all nodes knew both writers as members."""
    apart = value.dot not in delete.past | delete.aware and delete.dot not in value.past | value.aware
    joined = [world.joined.get(write.host, write.at) for write in (delete, value)]
    earlier = max(joined) < min(delete.at, value.at)
    return apart and earlier and delete.durable and not (world.harmed or delete.volatile or value.volatile)
