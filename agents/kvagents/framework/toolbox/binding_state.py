"""An entry in which a binding keeps its state across restarts, edits, and takeovers by another instance."""

from __future__ import annotations

from collections import deque
from collections.abc import AsyncGenerator, Callable, Iterator
from contextlib import asynccontextmanager, contextmanager, suppress
from typing import Any, Final, Self

import anyio

from kvagents.framework.errors import Failed
from kvagents.framework.link import Link
from kvagents.framework.toolbox.memory import Memory
from kvagents.framework.tree.kv import WatchItem
from kvagents.framework.tree.reads import value_at
from kvnode.client import ABSENT, Change, KvError
from kvnode.core.path import Path

CLOSE_S: Final = 2.0
MOST_VERSIONS: Final = 32


class BindingState:
    """A binding's persistent state. `value` is the one loaded or last saved, or None for a new binding.

    `memory` declares its items. Without one, the whole value is a decision.
    """

    def __init__(self, link: Link, path: Path, value: Any, memory: Memory | None = None) -> None:
        self._link: Final = link
        self._memory: Final = memory
        self.path: Final = path
        self.value = value
        self.on_facts: Callable[[Any], None] = lambda value: None
        """Called with the merged value, if another host has known a fact that this one has not."""
        self.on_deposed: Callable[[Any], None] = lambda value: None
        """Called with the state of a deposed instance, before this one's is written over it."""
        self._overruled: Final[deque[Any]] = deque(maxlen=MOST_VERSIONS)
        """The versions that were written over since the last save."""
        self._is_loading = True
        self._loaded: Final = value

    @contextmanager
    def merging(self) -> Iterator[Self]:
        """Within the block, merge what other hosts have stored."""
        unsubscribe = self._link.subscribe(self.path, self.overrule)
        try:
            yield self
        finally:
            unsubscribe()

    def overrule(self, item: WatchItem) -> None:
        """Take the facts of other instances, and keep the next instance from loading their decisions."""
        others = self._other_versions(item) if isinstance(item, Change) else []
        self._is_loading = False
        if not others or self.value is None:
            return
        if all(other in self._overruled for other in others):  # leads that are about to meet must not take turns
            return
        self._overruled.extend([other for other in others if other not in self._overruled])
        for other in others:
            self.on_deposed(other)
            merged = self.value if self._memory is None else self._memory.merged(self.value, other)
            if merged != self.value:
                self.value = merged
                self.on_facts(merged)
        self._link.tell(self.path, self.value)

    def _other_versions(self, change: Change) -> list[Any]:
        """At the start, this host's own last version may be the one that a conflict hides."""
        versions = [version for version in change.siblings if version.value != self.value]
        if self._is_loading and change.value == self._loaded:
            return [version.value for version in versions if version.dot != change.dot]
        return [version.value for version in versions if version.node != self._link.kv.node]

    def save(self, value: Any) -> None:
        """Write it in the background, if it has changed; ABSENT deletes. Raises LookupError for an undeclared item."""
        if value == self.value:
            return
        if self._memory is not None and value is not ABSENT:
            self._memory.check(value)
        self.value = value
        self._overruled.clear()
        self._link.tell(self.path, value)

    async def commit(self, value: Any) -> None:
        """Write it and wait for the node, if one can be reached. Raises Failed if the node refuses."""
        self.save(value)
        if self._link.kv.is_connected:
            await self._link.put(self.path, value)


@asynccontextmanager
async def binding_state(link: Link, path: Path, memory: Memory | None = None) -> AsyncGenerator[BindingState]:
    """Load the state at `path`. It is deleted when the binding's own entry is."""
    state = BindingState(link, path, await value_at(link.kv, path), memory)
    try:
        with state.merging():
            yield state
    finally:
        if not link.is_needed:
            with anyio.move_on_after(CLOSE_S, shield=True), suppress(KvError, Failed):
                if await value_at(link.kv, link.path) is None:
                    link.tell(path, ABSENT)
                elif state.value is not None:
                    await state.commit(state.value)  # before an edited binding loads it
