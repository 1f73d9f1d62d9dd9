"""The safety holds in the tree, followed once for all outputs of an agent."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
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
        self._withheld: Final[dict[Tell, tuple[Path, Path]]] = {}
        """The listeners that have not been called yet, each with its entry and command path."""
        self._is_held: Callable[[Path], bool] | None = None

    def listen(self, entry: Path, src: Path, tell: Tell, subscribe: Callable[[Hear], object]) -> Callable[[], None]:
        """Call `tell` as soon as the holds are known, and on each change. Returns a function to unsubscribe.

        `subscribe` is called once, to follow ``@.holds`` for as long as the agent runs.
        """
        self._listeners.setdefault(src, {})[tell] = None
        self._withheld[tell] = entry, src
        self._tell_one(tell, src)
        if not self._is_followed:
            self._is_followed = True
            subscribe(self._on_change)
        return partial(self._remove, tell, src)

    def _remove(self, tell: Tell, src: Path) -> None:
        self._listeners[src].pop(tell, None)
        self._withheld.pop(tell, None)

    def withhold(self, is_held: Callable[[Path], bool] | None) -> None:
        """Put off the first call for the starting entries that are held, and make it for all others."""
        self._is_held = is_held
        for tell, (_, src) in list(self._withheld.items()):
            self._tell_one(tell, src)

    def in_force(self, src: Path) -> SafetyHold | None:
        """Return the hold on a command path."""
        return self._holds.in_force(src)

    def _on_change(self, item: WatchItem) -> None:
        if isinstance(item, Change):
            src = self._holds.take(item.path, item.value)
            self._tell(src)
        elif isinstance(item, Uptodate) and not self._is_known:
            self._is_known = True
            for src in list(self._listeners):
                self._tell(src)

    def _tell(self, src: Path) -> None:
        for tell in list(self._listeners.get(src, ())):
            self._tell_one(tell, src)

    def _tell_one(self, tell: Tell, src: Path) -> None:
        if not self._is_known:
            return
        if tell in self._withheld:
            entry, _ = self._withheld[tell]
            if self._is_held is not None and self._is_held(entry):
                return
            del self._withheld[tell]
        tell(self._holds.in_force(src))
