"""Folds the shares of this node's earlier runs into one, so that counters do not grow with restarts.

A fold adds shares to ``PATH.NODE`` and deletes them, in one batch. That is exact only if no other node holds a later
version of any of these entries, or a delete of them. So it waits until this node has everything that the members have.

A backup can list too few members, and then that wait is too short. The one share that the backup caught unfinished is
that of the latest run, so this share is always left for the next fold.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator
from contextlib import suppress
from functools import reduce
from typing import Final, NamedTuple

import anyio
import anyio.lowlevel

from kvnode.codec.values import ValueCodecError, pack, unpack
from kvnode.core.change import Change
from kvnode.core.effects import Now
from kvnode.core.path import Path
from kvnode.core.policy import live
from kvnode.core.replica import Replica
from kvnode.core.ticks import MAX_TICK, is_volatile, name_of
from kvnode.data._counters import decimal_sum, is_finite, is_number, node_of_run, run_name, share_among
from kvnode.node.driver import Driver
from kvnode.node.errors import Stopping

SCAN_KEYS: Final = 5_000
"""The number of keys that are searched before other tasks get a turn."""
FIRST_PAUSE_S: Final = 0.05
MAX_PAUSE_S: Final = 2.0
"""The pause between looks at the members doubles up to this."""
RELAY_S: Final = 5.0
"""The time for a neighbour to pass on what it has found by comparing with a distant member."""


class _Share(NamedTuple):
    stamp: int
    path: Path
    amount: float


async def fold_counters(driver: Driver) -> None:
    """Fold all counters after a start. A node that starts alone does so again when it has met a peer."""
    replica = driver.replica
    with suppress(Stopping):
        await driver.wait_until(lambda: not driver.is_starting)
        started_alone = not replica.settle.has_caught_up
        await _fold_all(driver)
        if started_alone:
            await driver.wait_until(lambda: replica.settle.has_caught_up)
            await _fold_all(driver)


async def _fold_all(driver: Driver) -> None:
    for paths in (await _earlier_shares(driver.replica)).values():
        if len(paths) > 1:
            await _fold_when_complete(driver, paths)


async def _earlier_shares(replica: Replica) -> dict[Path, set[Path]]:
    """Find the shares of earlier runs, by counter."""
    marker = f"{replica.name}~".encode()
    running = run_name(replica.name, replica.session)
    shares: dict[Path, set[Path]] = defaultdict(set)
    for count, key in enumerate(_own_keys(replica), 1):
        if count % SCAN_KEYS == 0:
            await anyio.lowlevel.checkpoint()
        if marker not in key:
            continue
        path = Path.from_key(key)
        if path[0] != "@" and path[-1] != running and node_of_run(path[-1]) == replica.name:
            shares[path.parent].add(path)
    return shares


def _own_keys(replica: Replica) -> Iterator[bytes]:
    for incarnation, places in list(replica.state.live.items()):
        if name_of(incarnation) == replica.name:
            for _, key in places.snapshot(range(MAX_TICK)):
                yield key


async def _fold_when_complete(driver: Driver, paths: set[Path]) -> None:
    def fold(replica: Replica, now: Now) -> bool:
        if not has_all_that_members_have(replica):
            return False
        if _has_distant_members(replica) and now.mono < replica.acks.processes.born + RELAY_S * 1000:
            return False
        if changes := folding(replica, paths, now.wall):
            replica.propose(changes, now)
        return True

    pause_s = FIRST_PAUSE_S
    while not await driver.call(fold):
        await anyio.sleep(pause_s)
        pause_s = min(2 * pause_s, MAX_PAUSE_S)


def has_all_that_members_have(replica: Replica) -> bool:
    """Return whether every member is in reach, and has stored no change that this node lacks."""
    if not replica.is_current or replica.name in replica.acks.processes.suspects:
        return False
    if not replica.has_compared_all():
        return False
    if replica.state.view is not None:  # a partial replica hears nothing about distant members
        return replica.settle.has_caught_up
    reachable = replica.reachable()
    for name in replica.members() - {replica.name}:
        member = replica.acks.processes.current(name)
        if member is None or name not in reachable:
            return False
        for incarnation, ticks in member.known.map.items():
            if not is_volatile(incarnation) and ticks - replica.known[incarnation]:
                return False
    return True


def _has_distant_members(replica: Replica) -> bool:
    return bool(replica.members() - {replica.name} - {link.name for link in replica.links.values()})


def folding(replica: Replica, paths: set[Path], now_ms: int) -> list[Change]:
    """Return the batch that folds these shares of one counter, except for the newest. It may be empty."""
    shares = sorted(share for path in paths if (share := _share_at(replica, path, now_ms)))
    folded = shares[:-1][: replica.limits.max_batch_changes - 1]
    if not folded:
        return []
    target = folded[0].path.parent / (replica.name,)
    amounts = [share.amount for share in folded]
    if earlier := _share_at(replica, target, now_ms):
        amounts.append(earlier.amount)
    elif live(replica.tree.at(target), now_ms):
        return []  # the value there is not a share
    total = reduce(decimal_sum, amounts)
    if not is_finite(total):
        return []
    return [Change(target, pack(total), "node"), *(Change(share.path, None, "node") for share in folded)]


def _share_at(replica: Replica, path: Path, now_ms: int) -> _Share | None:
    versions = live(replica.tree.at(path), now_ms)
    try:
        values = [unpack(bytes(version.details.value)) for version in versions]
    except ValueCodecError:
        return None
    if not values or not all(map(is_number, values)):
        return None
    return _Share(max(version.stamp for version in versions), path, share_among(values))
