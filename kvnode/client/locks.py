"""A lock, made of two ordinary entries that are written in one compare-and-set::

    PATH         {"holder": "pi:812", "session": "5f0c...", "token": 1798577331000000}    a lease, while it is held
    PATH.token   1798577331000000                                                         the last token

Compare-and-set is atomic on one node, so its clients exclude one another. Clients of different nodes can both get the
lock, even while the nodes are linked. When their leases meet, the greater token wins, since a resource that checks
tokens would already refuse the other.

A token is the time in microseconds, but at least one more than the last token. A plain count would give both sides of a
cut the same number. The node removes ``PATH.token`` in time, and then raises the next token itself; see
:mod:`kvnode.node.clients.lock_tokens`.
"""

from __future__ import annotations

import math
import os
import platform
import secrets
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from typing import Final

import anyio
import msgspec

from kvnode.core.path import Path
from kvnode.data.clock import SYSTEM
from kvnode.transport.tasks import background_tasks

from .entries import NodeEntries, reading_or_none, wait_for_start
from .errors import AckTimeout, CasFailed, KvError, LockLost, Unavailable, refused
from .follow import FollowStream
from .items import ABSENT, Del, Put, Reading
from .options import LOCK_TTL_S
from .refusals import raise_if_shut_out
from .time_limits import time_limit

TTL_S: Final = LOCK_TTL_S
MIN_TTL_S: Final = 1.0
RENEW_SHARE: Final = 0.25
"""The holder renews its lease after this share of it."""
STOP_SHARE: Final = 0.25
"""A holder that cannot renew gives up while this share of its lease is left, so that it has time to stop."""
RETRY_S: Final = 0.1
RELEASE_S: Final = 2.0


class _Lease(msgspec.Struct, frozen=True, order=True):
    """The value of a lock. Of concurrent ones, the greatest wins."""

    token: int
    session: str
    holder: str


def _leases_in(reading: Reading | None) -> list[_Lease]:
    if reading is None:
        return []
    try:
        return [msgspec.convert(version.value, _Lease) for version in reading.siblings if not version.deleted]
    except msgspec.ValidationError:
        raise refused("unsuitable", f"{reading.path} has a value that is not a lock; choose another path") from None


def _token_in(reading: Reading | None) -> int:
    if reading is None:
        return 0
    tokens: list[int] = [version.value for version in reading.siblings if not version.deleted]
    if any(type(token) is not int for token in tokens):
        raise refused("unsuitable", f"{reading.path} has a value that is not a lock's token; choose another path")
    return max(tokens)


class Lock:
    """A lock from :meth:`Client.lock`."""

    def __init__(self, holder: LockHolder) -> None:
        self._holder: Final = holder

    @property
    def token(self) -> int:
        """The fencing token. It is greater than that of every earlier holder that the node knows of."""
        return self._holder.lease.token

    @property
    def is_held(self) -> bool:
        """False once the lock is lost or released."""
        return self._holder.held_until > -math.inf


class LockEvents:
    """Receives what happens to a :class:`LockHolder`. This base class ignores it."""

    def waiting(self, reason: str) -> None:
        """Handle the start of the wait for another holder."""

    def contender(self, node: str) -> None:
        """Handle the first sign that the lock is also used through this other node."""

    def renewed(self, held_until: float) -> None:
        """Handle a new lease. Without another, work must stop at this time of the steady clock."""


class LockHolder:
    """Takes, renews and releases the lock at `path`, once."""

    def __init__(self, client: NodeEntries, path: Path, ttl_s: float, events: LockEvents | None = None) -> None:
        if not MIN_TTL_S <= ttl_s < math.inf:
            raise refused("bad_value", f"a lock needs a time to live of at least {MIN_TTL_S:g} s")
        self._client: Final = client
        self._path: Final = path
        self._token_path: Final = path / ("token",)
        self._ttl_s: Final = ttl_s
        self._events: Final = events or LockEvents()
        self._seen_nodes: Final[set[str]] = set()
        self._renew_at = 0.0
        self.lease = _Lease(0, secrets.token_hex(8), f"{platform.node()}:{os.getpid()}")
        self.held_until = -math.inf

    async def acquire(self, wait_s: float) -> None:
        """Take the lock, waiting up to `wait_s` for its holder. Raises Refused."""
        deadline = SYSTEM.steady() + wait_s
        is_waiting = False
        async with self._client.follow([self._path], events=False) as changes:
            while True:
                try:
                    rival = await self._try_to_acquire()
                except CasFailed:
                    continue  # another client has written the lock
                except (Unavailable, AckTimeout) as error:
                    raise_if_shut_out(error)
                    if SYSTEM.steady() >= deadline:
                        raise
                    await anyio.sleep(RETRY_S)
                    continue
                if rival is None:
                    return
                reason = f"{self._path} is locked by {rival.holder}"
                if SYSTEM.steady() >= deadline:
                    raise refused("contended", reason)
                if not is_waiting:
                    is_waiting = True
                    self._events.waiting(reason)
                await _next_change(changes, min(deadline, SYSTEM.steady() + self._ttl_s))

    async def _try_to_acquire(self) -> _Lease | None:
        """Take the lock if it is free. Otherwise return the lease that is in the way."""
        await wait_for_start(self._client)
        lock = await self._read(self._path)
        leases = _leases_in(lock)
        rivals = [lease for lease in leases if lease.session != self.lease.session]
        if lock is not None and rivals and not self._is_abandoned(lock):
            return max(rivals)
        last = await self._read(self._token_path)
        highest = max([_token_in(last), *(lease.token for lease in leases)])
        now_us = int(SYSTEM.now().timestamp() * 1_000_000)
        self.lease = msgspec.structs.replace(self.lease, token=max(highest + 1, now_us))
        await self._write(lock, last)
        if lock is None and last is None:
            self._adopt_token(await reading_or_none(self._client, self._path))
        return None

    def _adopt_token(self, lock: Reading | None) -> None:
        """Take over the token of this holder's stored lease, which the node may have raised. Raises CasFailed."""
        for lease in _leases_in(lock):
            if lease.session == self.lease.session:
                self.lease = lease
                return
        raise CasFailed("cas_failed", "the lease has been replaced")

    async def _read(self, path: Path) -> Reading | None:
        """Read one of the lock's entries, and report the other nodes through which it was written."""
        reading = await reading_or_none(self._client, path)
        if reading is None or not self._client.node:
            return reading
        self._seen_nodes.add(self._client.node)
        for version in reading.siblings:
            if not version.deleted and version.node not in self._seen_nodes:
                self._seen_nodes.add(version.node)
                self._events.contender(version.node)
        return reading

    def _is_abandoned(self, lock: Reading) -> bool:
        """Return True for a lease that has run out, unless this node is going to delete it by its steady clock."""
        return lock.expired and (lock.conflict or lock.node != self._client.node)

    async def _write(self, lock: Reading | None, last: Reading | None) -> None:
        began = SYSTEM.steady()
        writes = [Put(self._path, msgspec.structs.asdict(self.lease), lock or ABSENT, ttl_ms=int(self._ttl_s * 1000))]
        if last is None or last.conflict or last.value != self.lease.token:
            writes.append(Put(self._token_path, self.lease.token, last or ABSENT))
        await self._client.batch(writes)
        self._renew_at = began + self._ttl_s * RENEW_SHARE
        self.held_until = began + self._ttl_s * (1 - STOP_SHARE)
        self._events.renewed(self.held_until)

    async def keep(self) -> str:
        """Renew the lock until it is lost, and return the reason."""
        try:
            async with self._client.follow([self._path, self._token_path], events=False) as changes:
                while (left_s := self.held_until - SYSTEM.steady()) > 0:
                    with anyio.move_on_after(left_s):
                        try:
                            await self._check_and_renew()
                            await _next_change(changes, self._renew_at)
                        except (CasFailed, Unavailable, AckTimeout):
                            await anyio.sleep(RETRY_S)
        except KvError as error:
            return error.message
        finally:
            self.held_until = -math.inf
        return "it could not be renewed in time"

    async def _check_and_renew(self) -> None:
        """Renew the lease if that is due, or to replace a loser's lease. Raises LockLost."""
        lock = await self._read(self._path)
        last = await self._read(self._token_path)
        if lock is None:
            raise LockLost("lock_lost", "it was deleted, or has run out")
        winner = max(_leases_in(lock))
        if winner != self.lease:
            raise LockLost("lock_lost", f"{winner.holder} has taken it")
        if _token_in(last) > self.lease.token:
            raise LockLost("lock_lost", "a client of another node has held it meanwhile")
        if lock.conflict or SYSTEM.steady() >= self._renew_at:
            await self._write(lock, last)

    async def release(self) -> None:
        """Delete the lease, unless another has won. If that fails, the lease runs out."""
        self.held_until = -math.inf
        if not self.lease.token:
            return
        with anyio.move_on_after(RELEASE_S, shield=True), suppress(KvError):
            lock = await reading_or_none(self._client, self._path)
            self._adopt_token(lock)
            if max(_leases_in(lock), default=None) == self.lease:
                await self._client.batch([Del(self._path, lock)])


async def _next_change(changes: FollowStream, until: float) -> None:
    with anyio.move_on_after(until - SYSTEM.steady()):
        await changes.take()


@asynccontextmanager
async def locked(
    client: NodeEntries,
    path: Path,
    ttl_s: float,
    wait_s: float | None,
    *,
    cancels: bool = True,
    events: LockEvents | None = None,
    patience_s: float = 0.0,
) -> AsyncIterator[Lock]:
    """Hold a lock for the block, and raise LockLost after it if the lock was lost. A loss also `cancels` the block.

    The node gets `wait_s` to answer, or `patience_s` if that is longer.
    """
    holder = LockHolder(client, path, ttl_s, events)
    wait_s = math.inf if wait_s is None else wait_s
    reason = "it could not be renewed in time"

    async def keep() -> None:
        nonlocal reason
        reason = await holder.keep()
        if cancels:
            block.cancel()

    try:
        with time_limit(max(wait_s, patience_s)):
            await holder.acquire(wait_s)
        async with background_tasks() as tasks:
            with anyio.CancelScope() as block:
                tasks.start_soon(keep)
                yield Lock(holder)
            if SYSTEM.steady() >= holder.held_until:
                raise LockLost("lock_lost", f"lost the lock {path}: {reason}")
    finally:
        await holder.release()
