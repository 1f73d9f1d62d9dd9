"""Ends all faults, after which a run must converge."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from .net import QUIET
from .plan import hang_together
from .releases import TOO_NEW

if TYPE_CHECKING:
    from .host import Host
    from .world import World

_CLOCK_MS: Final = 25_000
"""Clock offsets up to this size are not corrected."""
_SYNC_MS: Final = 200
_FOR_GOOD_MS: Final = 1_000_000
"""A host with this much downtime remaining counts as permanently gone."""


def heal(world: World) -> None:
    """Restore all links, start all hosts that are not retired, correct the clocks and reconnect the watchers."""
    world.healed = True
    world.log("heal")
    world.noise = QUIET
    for host in list(world.hosts.values()):
        _mend(world, host)
    for edge in world.edges.values():
        edge.down, edge.blocked, edge.extra_ms = 0, [0, 0], [0, 0]
        for conn in edge.conns:
            conn.flush(0)
            conn.flush(1)
        world.dial_later(edge)
    for host in world.hosts.values():
        if not host.retired:
            world.start(host)
    for watcher in world.watchers.values():
        watcher.come_back()


def _mend(world: World, host: Host) -> None:
    if host.label != host.name:
        world.end_clone(host)
    elif _gone_for_good(world, host):
        host.retired = True
        world.destroyed()
    if abs(host.clock_ms) > _CLOCK_MS:
        world.set_clock(host, 0)
    host.sync_ms, host.reading_ms, host.failing = min(host.sync_ms, _SYNC_MS), 0, ""
    if host.release == TOO_NEW:
        host.release = 0
        world.crash(host, len(host.disk.staged))


def _gone_for_good(world: World, host: Host) -> bool:
    """Return whether a host was retired while down, and the others are connected without it."""
    if host.name not in world.retired or host.process is not None or host.up_at < world.now + _FOR_GOOD_MS:
        return False
    left = {h.label: h.view for h in world.hosts.values() if h is not host and not h.retired}
    return None in left.values() and hang_together(left, world.edges)
