"""Steps that inject faults into processes, disks, clocks and identities.

A step's arguments are those of its function. A plan names the `host` by its label. `down` is the time until it
restarts, and `duration` is the length of the fault. Times are in milliseconds.
"""

from __future__ import annotations

from collections.abc import Callable
from random import Random
from typing import TYPE_CHECKING, Final

from .disk import Disk
from .host import Host
from .releases import TOO_NEW

if TYPE_CHECKING:
    from .world import World

_MINUTE_MS: Final = 60_000
_YEAR_MS: Final = 365 * 86_400_000
_GIVEN_UP_MS: Final = 20_000
"""Peers drop a link that is silent for this long."""


def _rng(world: World, host: Host, what: str) -> Random:
    return Random(f"kvnode {what} {world.plan.seed} {host.label} {host.runs}")


def _reached(world: World, host: Host) -> int:
    """Choose how many unsynced transactions survive a power cut."""
    staged = len(host.disk.staged)
    return _rng(world, host, "crash").randint(0, staged) if staged and host.failing in ("", "io") else 0


def _count_reached(world: World, host: Host) -> int:
    reached = _reached(world, host)
    world.happened["unsynced transactions survived a crash"] += reached > 0
    return reached


def _crash(world: World, host: Host, down: int) -> None:
    """Crash a host. Some unsynced transactions may survive."""
    world.crash(host, _count_reached(world, host))
    world.start_later(host, down)


def _vanish(world: World, host: Host, down: int) -> None:
    """Crash a host without closing its connections, so that its peers notice late."""
    world.crash(host, _count_reached(world, host), silently=True)
    world.start_later(host, down)


def _shut_down(world: World, host: Host) -> None:
    if host.process is not None:
        host.process.store_lazy()
    world.crash(host, 0 if host.failing else len(host.disk.staged))


def _stop(world: World, host: Host, down: int) -> None:
    """Stop a host cleanly, syncing everything unless its disk is failing."""
    _shut_down(world, host)
    world.start_later(host, down)


def _tear(world: World, host: Host, down: int, how: str) -> None:
    """Crash a host in the middle of a transaction. `how` is ``torn`` or ``flipped``."""
    rng = _rng(world, host, "tear")
    host.disk.sync(rng.randint(0, max(len(host.disk.staged) - 1, 0)))
    world.happened["bits flipped" if how == "flipped" else "transaction torn"] += bool(host.disk.staged)
    host.disk.tear(rng, flipped=how == "flipped")
    world.crash(host, 0)
    world.destroyed()
    world.start_later(host, down)


def _disk(world: World, host: Host, sync: int, duration: int) -> None:
    """Slow a disk down, so that a sync takes up to `sync` milliseconds."""
    before = host.sync_ms
    host.sync_ms = sync
    world.after(duration, _set_sync, host, before)


def _set_sync(host: Host, sync_ms: int) -> None:
    host.sync_ms = sync_ms


def _failing(world: World, host: Host, why: str, duration: int) -> None:
    """Make commits fail while the node keeps running. `why` is ``full``, ``io`` or ``readonly``."""
    if host.failing:
        return
    host.failing = why
    if host.process is not None:
        world.watch.store_failed(host.process)
    world.after(duration, _mend, host)


def _mend(host: Host) -> None:
    host.failing = ""


def _pause(world: World, host: Host, duration: int) -> None:
    """Suspend a process. In a long pause, its peers drop the links without it noticing."""
    process = host.process
    if process is None:
        return
    process.pause(duration)
    world.happened["stood still for a minute"] += duration >= _MINUTE_MS
    for conn, _ in process.links.values() if duration > _GIVEN_UP_MS else ():
        world.after(_GIVEN_UP_MS, conn.cut)


def _clock(world: World, host: Host, offset: int) -> None:
    """Set a host's clock offset."""
    world.set_clock(host, offset)


def _epoch(world: World, host: Host, down: int, later: int) -> None:
    """Reboot a host that has no real-time clock. It starts in 1970, and learns the time after `later`."""
    world.crash(host, _reached(world, host))
    world.set_clock(host, -world.wall())
    world.happened["boot in 1970"] += 1
    world.start_later(host, down)
    world.after(down + later, world.set_clock, host, 0)


def _year(world: World) -> None:
    """Advance all wall clocks by a year."""
    world.aged_ms += _YEAR_MS
    for process in world.processes():
        process.feed(lambda replica, now: replica.wake(now))


# -- stores and identities -------------------------------------------------------------------------------------


def _backup(world: World, host: Host) -> None:
    """Back up a host's store."""
    host.backup = host.disk.load()


def _restore(world: World, host: Host, down: int) -> None:
    """Restart a host from its backup."""
    if host.backup is not None:
        world.happened["store set back"] += host.disk.known != host.backup.known
        replace_disk(world, host, Disk(host.backup))
        world.start_later(host, down)


def _wipe(world: World, host: Host, down: int) -> None:
    """Restart a host with the same name and an empty store."""
    world.happened["store empty under an old name"] += bool(host.disk.rows)
    replace_disk(world, host, Disk())
    world.start_later(host, down)


def replace_disk(world: World, host: Host, disk: Disk) -> None:
    """Crash a host if it is running, and give it another store."""
    world.crash(host, 0)
    host.disk = disk
    host.disk.rewound = True
    world.destroyed()


def _snapshot(world: World, host: Host) -> None:
    """Copy the memory and disk of a running virtual machine."""
    if host.process is not None:
        host.snapshot = host.process.snapshot()


def _rewind(world: World, host: Host) -> None:
    """Roll a machine back to its snapshot. It keeps running, but loses its links."""
    if host.snapshot is None or host.process is None:
        return
    snapshot, host.snapshot = host.snapshot, None
    world.happened["machine's memory set back"] += snapshot.replica.known.map != host.process.replica.known.map
    replace_disk(world, host, snapshot.disk)
    world.ledger.blur(snapshot.replica.state.counters)
    world.go_on(host, snapshot)


def _clone(world: World, host: Host, duration: int, *peers: str) -> None:
    """Start a second process on a copy of a host's store, linked to `peers`."""
    label = host.label
    twin = f"{label}+"
    if twin in world.hosts or label != host.name:
        return
    world.cloned.add(host.name)
    copy = Host(twin, host.name, Disk(host.disk.load()), host.clock_ms, host.sync_ms, host.view, host.announces)
    world.hosts[twin] = copy
    neighbours = {n for e in world.edges.values() if label in (e.a, e.b) for n in (e.a, e.b)} - {label}
    for peer in sorted({*peers, *sorted(neighbours)[:1]}):
        world.add_edge(twin, peer)
    world.start(copy)
    world.after(duration, world.end_clone, copy)


def _move(world: World, host: Host, down: int, *peers: str) -> None:
    """Restart a host at a new address, with additional edges to `peers`."""
    world.crash(host, len(host.disk.staged))
    host.moves += 1
    world.happened["old name at a new address"] += 1
    for peer in peers:
        world.add_edge(host.label, peer)
    world.start_later(host, down)


def _release(world: World, host: Host, release: int, down: int) -> None:
    """Restart a host on another release; see releases.py."""
    if host.release == release:
        return
    host.release = release if release != TOO_NEW or world.plan.codec else 0
    if host.process is not None:
        _shut_down(world, host)
        world.start_later(host, down)


def _damage(world: World, host: Host, which: int, down: int) -> None:
    """Restart a host with record number `which` missing from its store."""
    if not host.disk.rows:
        return
    world.crash(host, len(host.disk.staged))
    keys = sorted(host.disk.rows)
    host.disk.lose_row(keys[which % len(keys)])
    world.destroyed()
    world.start_later(host, down)


def _doubt(world: World, host: Host, down: int) -> None:
    """Restart a host with its store in doubt (R6)."""
    world.crash(host, len(host.disk.staged))
    host.disk.distrust("salvaged")
    world.destroyed()
    world.start_later(host, down)


ON_RUNNING_HOST: Final[dict[str, Callable[..., None]]] = {
    "crash": _crash,
    "vanish": _vanish,
    "stop": _stop,
    "tear": _tear,
    "epoch": _epoch,
    "snapshot": _snapshot,
    "move": _move,
    "doubt": _doubt,
}
ON_ANY_HOST: Final[dict[str, Callable[..., None]]] = {
    "pause": _pause,
    "disk": _disk,
    "failing": _failing,
    "clock": _clock,
    "backup": _backup,
    "restore": _restore,
    "wipe": _wipe,
    "rewind": _rewind,
    "clone": _clone,
    "release": _release,
    "damage": _damage,
}
STEPS: Final[dict[str, Callable[..., None]]] = {"year": _year}
