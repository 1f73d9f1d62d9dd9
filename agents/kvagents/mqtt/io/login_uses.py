"""Writes the records of :mod:`kvnode.security.last_use` for the clients of a broker."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from contextlib import suppress
from typing import Final

from kvnode.client import Client, Del, KvError, Put
from kvnode.core.path import Path
from kvnode.data.clock import SYSTEM
from kvnode.data.system.wakeup import Wakeup
from kvnode.security.last_use import DueUses, writes_for

REVIEW_S: Final = 3600.0
"""A client that stays connected is recorded at most this long after a new day has begun."""


class LoginUses:
    """Records new logins, and each day those that `connected` returns."""

    def __init__(self, connected: Callable[[], Iterable[Path]]) -> None:
        self._connected: Final = connected
        self._due: Final = DueUses()
        self._waiting: Final[set[Path]] = set()
        self._noted: Final = Wakeup()

    def note(self, place: Path) -> None:
        """Note that the login at `place` is in use."""
        if SYSTEM.is_set() and self._due.is_first(place, SYSTEM.now().date()):
            self._waiting.add(place)
            self._noted.set()

    async def run(self, kv: Client) -> None:
        """Write until cancelled. A write that fails is tried again in the next round."""
        while True:
            await self._noted.wait(REVIEW_S)
            for place in self._connected():
                self.note(place)
            self._noted.clear()
            with suppress(KvError):
                for place in list(self._waiting):
                    await _record(kv, place)
                    self._waiting.remove(place)


async def _record(kv: Client, place: Path) -> None:
    async with kv.tree(place) as rows:
        stored = [row.path async for row in rows]
    if writes := writes_for(place, stored, SYSTEM.now().date()):
        await kv.batch([Del(path) if value is None else Put(path, value) for path, value in writes.items()])
