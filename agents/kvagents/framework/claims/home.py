"""Pins an agent to its ``home`` node when several machines can reach its device.

A claim alone is not enough, because a partitioned cluster has two sides. A second entry, ``@.claims.KIND.NAME.home``,
names the node that currently owns the device. Only an agent on that node writes it, after making its outputs safe; this
hands the device over to the new home. An instance is at home if the first node it was given has that name, whichever
node it is connected to now, so an isolated cellar keeps working. If the owning node is permanently lost, use ``kv agent
take``.
"""

from __future__ import annotations

import logging
from collections.abc import Awaitable, Callable
from typing import Any, Final

import anyio

from kvnode.client import ABSENT, CasFailed, Change, Client, KvError, NotFound, Uptodate
from kvnode.core.path import Path
from kvnode.model.hosts import CLAIMS

log = logging.getLogger(__name__)

RETRY_S: Final = 1.0
WRITE_TIMEOUT_S: Final = 5.0


def place_of(kind: str, name: str) -> Path:
    """Return the path of the entry that names the node owning this agent's device."""
    return CLAIMS / (kind, name, "home")


class Home:
    """Tracks whether this instance is at the home of the agent configured at `root`.

    `here` returns the name of the first node it was given.
    """

    def __init__(self, kv: Client, root: Path, place: Path, here: Callable[[], Awaitable[str]]) -> None:
        self._kv: Final = kv
        self._root: Final = root
        self._place: Final = place
        self._find_here: Final = here
        self._here: str | None = None
        self._home: str | None = None
        self._owner: str | None = None
        self._is_loaded = {root: False, place: False}
        self._changed = anyio.Event()

    @property
    def may_run(self) -> bool:
        """True if no home is configured, or if this node is the home and owns the device."""
        if not all(self._is_loaded.values()):
            return False
        return self._home is None or (self._home == self._here == self._owner)

    async def run(self) -> None:
        """Follow the configured home and the current owner, until cancelled."""
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(self._follow, self._root)
            tasks.start_soon(self._follow, self._place)
            while True:
                changed = self._changed
                if self._home is not None and self._here is None:
                    self._here = await self._find_here()
                    self._notify()
                elif self._home is not None and self._owner is None and self._home == self._here:
                    await self._hand_to(self._home)  # the device has no owner yet
                else:
                    await changed.wait()

    async def until(self, may_run: bool) -> None:
        """Wait until it may run here, or no longer may."""
        while self.may_run != may_run:
            await self._changed.wait()

    async def hand_over(self) -> None:
        """Hand the device over to the new home. Call once the outputs are safe."""
        owns_device = self._owner == self._here
        if owns_device and self._home is not None and self._home != self._here:
            await self._hand_to(self._home)

    async def _hand_to(self, node: str) -> None:
        try:
            expect: Any = ABSENT if self._owner is None else (await self._kv.get(self._place)).dots
            await self._kv.set(self._place, node, timeout=WRITE_TIMEOUT_S, expect=expect)
        except (CasFailed, NotFound):
            pass  # lost a race; the watch delivers the winner
        except KvError as error:
            log.debug("cannot record the device's owner: %s", error)
        await anyio.sleep(RETRY_S)

    async def _follow(self, path: Path) -> None:
        while True:
            try:
                async with self._kv.watch(path) as items:
                    async for item in items:
                        if isinstance(item, Uptodate):
                            self._is_loaded[path] = True
                            self._notify()
                        elif isinstance(item, Change) and item.path == path:
                            self._update(path, item.value)
            except KvError as error:
                log.debug("cannot follow %s: %s", path, error)
            await anyio.sleep(RETRY_S)

    def _update(self, path: Path, value: Any) -> None:
        if path == self._place:
            self._owner = value if isinstance(value, str) else None
        else:
            home = value.get("home") if isinstance(value, dict) else None
            self._home = home if isinstance(home, str) else None
        if all(self._is_loaded.values()):
            self._notify()

    def _notify(self) -> None:
        self._changed.set()
        self._changed = anyio.Event()
