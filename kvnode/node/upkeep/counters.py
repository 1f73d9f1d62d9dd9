"""Folds the shares of this node's earlier runs into one, so that counters do not grow with restarts.

A fold adds shares to ``PATH.NODE`` and deletes them, in one batch. That is exact only if no other node holds a later
version of any of these entries, or a delete of them. So it waits until this node has everything that the members have.
It looks for the shares only then, since a node that has lost its store gets them from the members.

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
from kvnode.core.ticks import MAX_TICK, Known, is_volatile, name_of
from kvnode.data.counters import decimal_sum, is_finite, is_number, node_of_run, run_name, share_among
from kvnode.node.driver import Driver
from kvnode.node.errors import Stopping

SCAN_KEYS: Final = 5_000
"""The number of keys that are searched before other tasks get a turn."""
RELAY_S: Final = 5.0
"""The time for a neighbour to pass on what it has found by comparing with a distant member."""


class _Share(NamedTuple):
    stamp: int
    path: Path
    amount: float


async def fold_counters(driver: Driver) -> None:
    """Fold all counters after a start. A node that knows no other member does so again when it has met one."""
    replica = driver.replica
    with suppress(Stopping):
        await driver.wait_until(lambda: not driver.is_starting and has_all_that_members_have(replica))
        was_alone = not replica.acks.others()
        await _fold_all(driver)
        if was_alone:
            await driver.wait_until(lambda: bool(replica.acks.others()) and has_all_that_members_have(replica))
            await _fold_all(driver)


async def _fold_all(driver: Driver) -> None:
    if not await _foldable_shares(driver.replica):
        return
    await _flush_members(driver)
    await anyio.sleep(_relay_time_left_s(driver.replica, driver.now()))
    for paths in await _foldable_shares(driver.replica):
        await _fold(driver, paths)


async def _flush_members(driver: Driver) -> None:
    """Wait until this node has what the members held only in memory.

    They report only what is on disk. But a transaction includes all that came before it, so their acknowledgement of a
    new write reports the rest too.
    """
    replica = driver.replica
    barrier = await driver.call(lambda replica, now: replica.write_barrier(now))

    def is_flushed() -> bool:
        if barrier is not None and not replica.ackers(barrier).issuperset(replica.acks.others()):
            return False
        return has_all_that_members_have(replica)

    await driver.wait_until(is_flushed)


def _relay_time_left_s(replica: Replica, now: Now) -> float:
    linked = {link.name for link in replica.links.values()}
    if linked.issuperset(replica.acks.others()):
        return 0.0
    uptime_s = (now.mono - replica.acks.processes.born) / 1000
    return max(RELAY_S - uptime_s, 0.0)


async def _fold(driver: Driver, paths: set[Path]) -> None:
    def fold_if_complete(replica: Replica, now: Now) -> bool:
        if not has_all_that_members_have(replica):
            return False
        if changes := folding(replica, paths, now.wall):
            replica.propose(changes, now)
        return True

    while not await driver.call(fold_if_complete):
        await driver.wait_until(lambda: has_all_that_members_have(driver.replica))


async def _foldable_shares(replica: Replica) -> list[set[Path]]:
    """Find the shares of earlier runs, for each counter that has several."""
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
    return [paths for paths in shares.values() if len(paths) > 1]


def _own_keys(replica: Replica) -> Iterator[bytes]:
    for incarnation, places in list(replica.state.live.items()):
        if name_of(incarnation) == replica.name:
            for _, key in places.snapshot(range(MAX_TICK)):
                yield key


def has_all_that_members_have(replica: Replica) -> bool:
    """Return whether every member is in reach, and has stored no change that this node lacks.

    No node may still be linked to an earlier run either, since it may have yet to read what that run sent last.
    """
    processes = replica.acks.processes
    is_partial = replica.state.view is not None  # then it hears nothing about distant members
    members = [] if is_partial else replica.acks.others()
    reports = []
    for name in members:  # this runs in every turn while a member is away, so the cheap checks come first
        member = processes.current(name)
        if member is None or not member.known.map:
            return False
        reports.append(member.known)
    if not replica.is_current or not replica.is_reconciled() or replica.name in processes.suspects:
        return False
    if is_partial and not replica.settle.has_caught_up:
        return False
    if not replica.reachable().issuperset(members):
        return False
    linked = [link.name for link in replica.links.values()]
    if any(_is_linked_to_earlier_run(replica, name) for name in (*members, *linked)):
        return False
    return not any(_has_more(report, replica.known) for report in reports)


def _has_more(theirs: Known, ours: Known) -> bool:
    return not all(map(is_volatile, theirs.ahead_of(ours)))


def _is_linked_to_earlier_run(replica: Replica, name: str) -> bool:
    process = replica.acks.processes.current(name)
    if process is None:
        return False
    return any(peer == replica.name and session != replica.session for peer, session in process.links)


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
