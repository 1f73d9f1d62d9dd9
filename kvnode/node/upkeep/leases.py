"""Leases: values that are deleted unless they are renewed.

A lease names its holder, the node that accepted the write. The holder deletes the value `ttl_ms` after accepting it,
measured by its steady clock, which counts suspension and ignores the wall clock. Other nodes show the value as stale
once their own wall clock reaches the version's stamp plus `ttl_ms`, but do not delete it. A node whose clock is a year
ahead thus shows other nodes' leases as stale too early, but never ends one.

After a restart the holder has only the stamp to go by. It waits for what remains by its trusted time, at most
`ttl_ms` and at least :data:`GRACE_MS`, so that a renewal sent to another node in the meantime arrives first. If the
holder is no longer a member, the first node by name among those that can reach one another does the same.

The delete is a compare-and-set on the path's current versions, so it never removes a renewal known here. An unknown
renewal (the holder was cut off) arrives as a sibling, and a value beats a delete.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from typing import Final, NamedTuple

import anyio

from kvnode.core.change import Change
from kvnode.core.deadlines import Deadlines
from kvnode.core.effects import Notify, Now
from kvnode.core.entry import Siblings, Version
from kvnode.core.path import Path
from kvnode.core.policy import live
from kvnode.core.replica import Replica
from kvnode.core.ticks import Dot, durable_twin
from kvnode.data.clock import SYSTEM, Clock
from kvnode.node import acks
from kvnode.node.driver import Driver
from kvnode.node.errors import NodeError
from kvnode.node.timer import NEVER

GRACE_MS: Final = 10_000
"""After a restart, leases from earlier runs are kept for at least this long."""
AGAIN_MS: Final = 30_000
"""The delay before rechecking a lease that cannot be decided yet: it is in conflict, this node is behind, or its holder
may be retired later.
"""
AUTHOR: Final = "lease"


class Due(NamedTuple):
    """Work that is due: values to delete, and keys whose readings have become stale or fresh again."""

    deletes: list[Change]
    stale: list[bytes]


class Leases:
    """A pure state machine for a replica's leases: feed it changes, and poll it for due work."""

    def __init__(self, replica: Replica, now: Now, *, grace_ms: int = GRACE_MS) -> None:
        self._replica: Final = replica
        self._ends: dict[bytes, dict[Dot, int]] = {}
        self._reported: dict[bytes, frozenset[Dot]] = {}
        """The versions that have been reported as stale, by key."""
        self._deadlines: Final = Deadlines()
        self._looked = now
        for key in replica.tree.leased():
            self._note(key, replica.tree.get(key), now, grace_ms)

    def __len__(self) -> int:
        return len(self._ends)

    def among(self, changes: Sequence[Notify]) -> Iterator[Notify]:
        """Yield the changes that involve a lease. Most do not. Record each before taking the next."""
        for change in changes:
            if change.key in self._ends:
                yield change
                continue
            for version in change.siblings:
                if version.extra.until is not None:
                    yield change
                    break

    def changed(self, key: bytes, siblings: Siblings, now: Now) -> None:
        """Record a change to a path's siblings."""
        self._note(key, siblings, now, 0)

    @property
    def next_deadline(self) -> int | None:
        """The time at which :meth:`due` next has work, on the `Now.mono` clock."""
        return self._deadlines.next()

    def own_end(self, version: Version) -> int | None:
        """Return when a lease that this process accepted ends, on the `Now.mono` clock; None for any other version."""
        return self._ends.get(version.key, {}).get(version.dot) if self._is_of_this_run(version) else None

    def due(self, now: Now) -> Due:
        """Return a slice of the work that is due now."""
        self._follow_clock(now)
        out = Due([], [])
        for _ in range(self._replica.limits.slice_keys):
            found = self._deadlines.pop(now.mono)
            if found is None:
                break
            _, key = found
            siblings = self._replica.tree.get(key)
            if key not in self._ends:
                continue
            stale = frozenset(v.dot for v in siblings if self._is_stale(v, now))
            if stale != self._reported.get(key, frozenset()):
                self._reported[key] = stale
                out.stale.append(key)
            if self._is_over(key, siblings, now):
                dots = frozenset(v.dot for v in siblings if not v.is_tombstone)
                out.deletes.append(Change(Path.from_key(key), None, AUTHOR, dots))
            self._expect(key, siblings, now)
        return out

    # -- helpers ---------------------------------------------------------------------------------------------

    def _follow_clock(self, now: Now) -> None:
        """Check all leases again after a step of the wall clock. Those that waited for it to settle may end sooner."""
        looked, self._looked = self._looked, now
        if not now.is_reset_since(looked):
            return
        for key, ends in self._ends.items():
            self._deadlines.expect(now.mono, key)
            if now.doubt < looked.doubt:
                for version in self._replica.tree.get(key):
                    if version.dot in ends:
                        ends[version.dot] = min(ends[version.dot], self._end(version, now, GRACE_MS))

    def _is_of_this_run(self, version: Version) -> bool:
        return durable_twin(version.inc) == self._replica.state.inc

    def _is_stale(self, version: Version, now: Now) -> bool:
        end = self.own_end(version)
        return version.is_stale(now.wall) if end is None else end <= now.mono

    def _note(self, key: bytes, siblings: Siblings, now: Now, grace_ms: int) -> None:
        leased = [v for v in siblings if v.until is not None]
        if not leased:
            self._ends.pop(key, None)
            self._reported.pop(key, None)
            return
        known = self._ends.get(key, {})
        self._ends[key] = {v.dot: known.get(v.dot, self._end(v, now, grace_ms)) for v in leased}
        self._expect(key, siblings, now)

    def _end(self, version: Version, now: Now, grace_ms: int) -> int:
        """Return when this node considers the lease expired, on the `Now.mono` clock."""
        lease, until = version.details.lease, version.until
        assert lease is not None
        assert until is not None
        if self._is_of_this_run(version):
            return now.mono + lease.ttl_ms
        return now.mono + max(min(until - now.trusted, lease.ttl_ms), grace_ms, 0)

    def _expect(self, key: bytes, siblings: Siblings, now: Now) -> None:
        """Schedule the next check of `key`."""
        times = [end for end in self._ends[key].values() if end > now.mono]
        times += [now.mono + v.until - now.wall for v in siblings if v.until is not None and v.until > now.wall]
        if len(times) < 2 * len(self._ends[key]):
            times.append(now.mono + AGAIN_MS)
        self._deadlines.expect(min(times), key)

    def _is_over(self, key: bytes, siblings: Siblings, now: Now) -> bool:
        """Return whether every value at the path is an expired lease that this node must delete."""
        values = live(siblings, now.wall)
        ends = self._ends[key]
        return (
            bool(values)
            and self._replica.is_current
            and all(v.dot in ends and ends[v.dot] <= now.mono and self._is_mine(v) for v in values)
        )

    def _is_mine(self, version: Version) -> bool:
        replica = self._replica
        lease = version.details.lease
        assert lease is not None
        if lease.holder == replica.name:
            return True
        if replica.state.view is not None:  # members clean up after a retired node
            return False
        members = replica.members()
        if lease.holder in members or live(replica.tree.at(("@", "partial", lease.holder)), 0):
            return False
        return replica.name == min({replica.name} | (replica.reachable() & members))


async def keep_leases(
    driver: Driver, clock: Callable[[], Now], stale: Callable[[bytes], None], machine: Clock = SYSTEM
) -> None:
    """Delete expired leases, and call `stale` for each key that goes stale, until cancelled."""
    leases = Leases(driver.replica, clock())
    changed = anyio.Event()
    wakes_at = 0

    def note(changes: Sequence[Notify]) -> None:
        for change in leases.among(changes):
            leases.changed(change.key, change.siblings, clock())
            if (leases.next_deadline or wakes_at) < wakes_at:  # a renewal only postpones the end
                changed.set()

    remove = driver.on_notify(note)
    driver.lease_end = leases.own_end
    try:
        while True:
            due = leases.due(clock())
            for key in due.stale:
                stale(key)
            for change in due.deletes:
                await _delete(driver, change)
            deadline = leases.next_deadline
            changed = anyio.Event()
            if deadline is None:
                wakes_at = NEVER
                await changed.wait()
            else:
                now = clock().mono
                wakes_at = min(deadline, now + AGAIN_MS)
                await machine.wait(changed, max(wakes_at - now, 1) / 1000)
    finally:
        remove()


async def _delete(driver: Driver, change: Change) -> None:
    """Attempt a delete. Failure (the lease was just renewed) is harmless, because the path is checked again."""
    try:
        await driver.propose([change], acks.MEMORY)
    except NodeError:
        return
