"""Keeps a lease alive by writing it again and again."""

from __future__ import annotations

import math
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager, suppress
from functools import partial
from typing import Any, Final

import anyio

from kvnode.core.path import Path
from kvnode.data.system.wakeup import Wakeup
from kvnode.transport.tasks import guarded_by

from .arguments import packed
from .entries import NodeEntries
from .errors import AckTimeout, KvError, StoreUnavailable, Unavailable, refused
from .items import Del, Put
from .locks import MIN_TTL_S, RELEASE_S, RENEW_SHARE, RETRY_S
from .refusals import raise_if_shut_out


async def keep_renewing(renew: Callable[[], Awaitable[object]], every_s: float, at_once: Wakeup) -> None:
    """Call `renew` at this interval, and whenever `at_once` is set. It outlasts outages, but raises a refusal."""
    pause_s = every_s
    while True:
        await at_once.wait(pause_s)
        at_once.clear()
        pause_s = every_s
        try:
            with suppress(AckTimeout, StoreUnavailable):
                await renew()
        except Unavailable as error:
            raise_if_shut_out(error)
            pause_s = RETRY_S


class _Lease:
    """Writes one value as a lease, and remembers the last write."""

    def __init__(self, client: NodeEntries, path: Path, value: Any, ttl_s: float, author: str | None) -> None:
        self._client: Final = client
        self._path: Final = path
        self._put: Final = Put(path, value, ttl=ttl_s)
        self._author: Final = author
        self._release: Del | None = None
        """None while the outcome of a write is unknown."""

    async def write(self) -> None:
        self._release = None
        (written,) = await self._client.batch([self._put], author=self._author)
        self._release = Del(self._path, frozenset([written.dot]))

    async def release(self) -> None:
        """Delete the value, unless another writer has replaced it. If that fails, it runs out."""
        with anyio.move_on_after(RELEASE_S, shield=True), suppress(KvError):
            if self._release is None:
                reading = await self._client.get(self._path)
                if reading.lease is None or packed(reading.value) != packed(self._put.value):
                    return
                self._release = Del(self._path, reading)
            await self._client.batch([self._release], author=self._author)


@asynccontextmanager
async def leased(client: NodeEntries, path: Path, value: Any, ttl_s: float, author: str | None) -> AsyncIterator[None]:
    """See :meth:`kvnode.client.Client.lease`."""
    if not MIN_TTL_S <= ttl_s < math.inf:
        raise refused("bad_value", f"a lease that is kept alive needs a time to live of at least {MIN_TTL_S:g} s")
    lease = _Lease(client, path, value, ttl_s, author)
    try:
        await lease.write()  # if it is cancelled, it may still have been applied
        async with guarded_by(partial(keep_renewing, lease.write, ttl_s * RENEW_SHARE, Wakeup())):
            yield
    finally:
        await lease.release()
