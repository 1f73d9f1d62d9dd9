"""The safety holds in the tree, followed once for all outputs of an agent."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from kvagents.framework.tree.follower import Hear
from kvagents.framework.tree.kv import WatchItem
from kvnode.client import Change, Uptodate
from kvnode.core.path import Path
from kvnode.model.holds import SafetyHold, SafetyHolds

Tell = Callable[[SafetyHold | None], None]


class FollowedHolds:
    """Tells outputs which hold is in force. While no node is reachable, the last one stays."""

    def __init__(self) -> None:
        self._holds: Final = SafetyHolds()
        self._is_followed = False
        self._is_known = False
        self._listeners: Final[dict[Path, dict[Tell, None]]] = {}

    def listen(self, src: Path, tell: Tell, subscribe: Callable[[Hear], object]) -> Callable[[], None]:
        """Call `tell` as soon as the holds are known, and on each change. Returns a function to unsubscribe.

        `subscribe` is called once, to follow ``@.holds`` for as long as the agent runs.
        """
        self._listeners.setdefault(src, {})[tell] = None
        if self._is_known:
            tell(self._holds.in_force(src))
        if not self._is_followed:
            self._is_followed = True
            subscribe(self._on_change)
        return lambda: self._listeners[src].pop(tell, None)

    def in_force(self, src: Path) -> SafetyHold | None:
        """Return the hold on a command path."""
        return self._holds.in_force(src)

    def _on_change(self, item: WatchItem) -> None:
        if isinstance(item, Change):
            src = self._holds.take(item.path, item.value)
            if self._is_known:
                self._tell(src)
        elif isinstance(item, Uptodate) and not self._is_known:
            self._is_known = True
            for src in list(self._listeners):
                self._tell(src)

    def _tell(self, src: Path) -> None:
        for tell in list(self._listeners.get(src, ())):
            tell(self._holds.in_force(src))
