"""Follows the paths at which the points of all agents take their commands, as far as this agent may read them."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from contextlib import suppress
from typing import Any, Final

import anyio

from kvnode.client import Change, Client, KvError, Uptodate
from kvnode.core.path import Path
from kvnode.data.subtrees import SOURCES

RETRY_S: Final = 1.0
"""The pause before a watch that the node has refused or ended is opened again."""


class CommandPaths:
    """The ``set`` of each entry below ``@.sources``."""

    def __init__(self) -> None:
        self._by_entry: Final[dict[Path, Path]] = {}
        self._users: Final = Counter[Path]()

    def __contains__(self, path: object) -> bool:
        return path in self._users

    def take(self, entry: Path, value: Any) -> list[Path]:
        """Index an entry; anything but a map counts as deleted. Return the command paths that it gains or loses."""
        new = value.get("set") if isinstance(value, dict) else None
        old = self._by_entry.pop(entry, None)
        if old is not None:
            self._users[old] -= 1
            if not self._users[old]:
                del self._users[old]
        if isinstance(new, Path):
            self._by_entry[entry] = new
            self._users[new] += 1
        return [] if old == new else [path for path in (old, new) if isinstance(path, Path)]

    async def follow(self, kv: Client, on_change: Callable[[Path], None]) -> None:
        """Keep the index current until cancelled. `on_change` gets each path that may have entered or left it."""

        def take(entry: Path, value: Any) -> None:
            for path in self.take(entry, value):
                on_change(path)

        while True:
            unconfirmed = set(self._by_entry)
            with suppress(KvError):
                async with kv.watch(SOURCES) as items:
                    async for item in items:
                        if isinstance(item, Change):
                            unconfirmed.discard(item.path)
                            take(item.path, item.value)
                        elif isinstance(item, Uptodate):
                            while unconfirmed:
                                take(unconfirmed.pop(), None)
            await anyio.sleep(RETRY_S)
