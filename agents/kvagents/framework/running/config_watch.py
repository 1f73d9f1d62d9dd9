"""The configuration of a running agent, followed in the tree."""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine, Mapping, Sequence
from contextlib import AbstractAsyncContextManager
from functools import partial
from typing import Any, Final

import anyio

from kvagents.framework.planning.config import Config
from kvagents.framework.planning.memo import Memo
from kvagents.framework.tree.kv import WatchItem
from kvagents.framework.tree.reads import oldest_first, reading_at
from kvnode.client import ABSENT, AckTimeout, CasFailed, Change, Client, Unavailable, Uptodate
from kvnode.core.path import ROOT, Path, Pattern
from kvnode.model.trial import TRIAL, HouseTrial

QUIET_S: Final = 0.05
"""Changes within this time are applied together."""
CAS_ATTEMPTS: Final = 5
WRITE_TIMEOUT_S: Final = 5.0


class Configuration:
    """The entries at and below `root`, and those elsewhere that match a pattern in `reads`."""

    def __init__(self, kv: Client, root: Path, reads: Sequence[str] = ()) -> None:
        self._kv: Final = kv
        self._root: Final = root
        self._parts: Final[dict[str | None, dict[Path, Change] | None]] = dict.fromkeys([None, f"{TRIAL}.#", *reads])
        """The entries by pattern, with the agent's own under None. A value is None until its snapshot is complete."""
        self._changed = anyio.Event()
        self._memo = Memo()
        self.trial = HouseTrial()
        """The state of the trial that goes with the last result of :meth:`changed`."""

    async def follow(self, insist: Callable[[Callable[[], Awaitable[None]]], Coroutine[Any, Any, None]]) -> None:
        """Follow the configuration until cancelled. `insist` retries after a disconnect."""
        async with anyio.create_task_group() as tasks:
            for part in self._parts:
                tasks.start_soon(insist, partial(self._watch, part))

    def repeat(self) -> None:
        """Make :meth:`changed` return, even if nothing has changed."""
        self._changed.set()

    async def changed(self) -> Config:
        """Wait for a change or a burst of changes, and return the resulting configuration."""
        while True:
            await self._changed.wait()
            await anyio.sleep(QUIET_S)
            self._changed = anyio.Event()
            own, trial, *others = self._parts.values()
            if own is not None and trial is not None and None not in others:
                self.trial = HouseTrial.of({path: item.value for path, item in trial.items()})
                tree = {path: item.value for other in others if other is not None for path, item in other.items()}
                written = {path: item.time for path, item in own.items()}
                self._memo = Memo(self._memo)
                return Config(self._root, oldest_first(own.values()), tree, written, memo=self._memo)

    async def _watch(self, pattern: str | None) -> None:
        fresh: dict[Path, Change] = {}
        self._parts[pattern] = None
        async with self._open(pattern) as items:
            async for item in items:
                if isinstance(item, Uptodate):
                    self._parts[pattern] = fresh
                    self._changed.set()
                elif isinstance(item, Change):  # a gap is followed by the changes that were missed
                    if item.value is ABSENT:
                        fresh.pop(item.path, None)
                    else:
                        fresh[item.path] = item
                    if self._parts[pattern] is not None:
                        self._changed.set()
        raise Unavailable("unavailable", "the watch ended")

    def _open(self, pattern: str | None) -> AbstractAsyncContextManager[AsyncIterator[WatchItem]]:
        return self._kv.watch(self._root) if pattern is None else self._kv.watch(ROOT, Pattern(pattern))


async def override(kv: Client, root: Path, attributes: Mapping[str, Any], *, author: str | None = None) -> None:
    """Apply the startup overrides to the agent's own entry. Raises KvError."""
    if not attributes:
        return
    for _ in range(CAS_ATTEMPTS):
        reading = await reading_at(kv, root)
        old = None if reading is None else reading.value
        new = {**(old if isinstance(old, dict) else {}), **attributes}
        if new == old:
            return
        try:
            expect = ABSENT if reading is None else reading.dots
            await kv.set(root, new, timeout=WRITE_TIMEOUT_S, expect=expect, author=author)
        except CasFailed:
            continue
        except AckTimeout:
            pass  # the write was applied
        return
