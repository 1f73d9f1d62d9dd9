"""An entry in which a binding keeps its state across restarts, edits, and takeovers by another instance."""

from __future__ import annotations

from collections.abc import AsyncGenerator, Callable
from contextlib import asynccontextmanager, suppress
from typing import Any, Final

import anyio

from kvagents.framework.errors import Failed
from kvagents.framework.link import Link
from kvagents.framework.tree.kv import WatchItem
from kvagents.framework.tree.reads import value_at
from kvnode.client import ABSENT, Change, KvError
from kvnode.core.path import Path

CLOSE_S: Final = 2.0


class BindingState:
    """A binding's persistent state. `value` is the one loaded or last saved, or None for a new binding."""

    def __init__(self, link: Link, path: Path, value: Any) -> None:
        self._link: Final = link
        self.path: Final = path
        self.value = value
        self.on_deposed: Callable[[Any], None] = lambda value: None
        """Called with the state of a deposed instance, before this one's is written over it."""
        self._overruled: list[Any] = []

    def overrule(self, item: WatchItem) -> None:
        """Keep the next instance from loading a deposed one's state."""
        if not isinstance(item, Change) or not self._link.roams or self.value is None:
            return
        foreign = [one.value for one in item.siblings if one.node != self._link.node and one.value != self.value]
        if not foreign or foreign == self._overruled:  # two leads that are about to meet must not take turns
            return
        self._overruled = foreign
        for value in foreign:
            self.on_deposed(value)
        self._link.tell(self.path, self.value)

    def save(self, value: Any) -> None:
        """Write it in the background, if it has changed."""
        if value != self.value:
            self.value = value
            self._link.tell(self.path, value)

    async def commit(self, value: Any) -> None:
        """Write it and wait for the node, if one can be reached. Raises Failed if the node refuses."""
        self.save(value)
        if self._link.kv.is_connected:
            await self._link.put(self.path, value)


@asynccontextmanager
async def binding_state(link: Link, path: Path) -> AsyncGenerator[BindingState]:
    """Load the state at `path`. It is deleted when the binding's own entry is."""
    state = BindingState(link, path, await value_at(link.kv, path))
    unsubscribe = link.subscribe(path, state.overrule)
    try:
        yield state
    finally:
        unsubscribe()
        if not link.is_needed:
            with anyio.move_on_after(CLOSE_S, shield=True), suppress(KvError, Failed):
                if await value_at(link.kv, link.path) is None:
                    link.tell(path, ABSENT)
                elif state.value is not None:
                    await state.commit(state.value)  # before an edited binding loads it
