"""An index of single points that follows the tree: their sources, and whatever else their quality depends on."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

import anyio

from kvagents.framework.tree.follower import Follower
from kvagents.framework.tree.kv import WatchItem
from kvnode.client import Change, Uptodate
from kvnode.core.path import Path
from kvnode.model.points import Points
from kvnode.model.sources import STATUS


class FollowedPoints:
    """Keeps `points` current for the paths that were added. `changed` is called for each item that arrives."""

    def __init__(self, follower: Follower, *, config: Path, changed: Callable[[], None] = lambda: None) -> None:
        self.points: Final = Points()
        self._follower: Final = follower
        self._config: Final = config
        self._changed: Final = changed
        self._paths: Final[set[Path]] = set()
        self._entries: Final[set[Path]] = set()
        self._unsubscribers: Final[list[Callable[[], None]]] = []
        self.revision = 0
        """Counts the changes of `points`."""
        self.first_writes: Final[dict[Path, Change]] = {}
        """The writes from the first snapshots that have not been replaced since."""
        self._loading = 0
        self._progress = anyio.Event()

    def add(self, path: Path) -> None:
        """Follow what is needed to judge the value at `path`, but not the value itself."""
        if path not in self._paths and path[:1] != ("@",):
            self._paths.add(path)
            self._follow_dependencies(path)

    def add_entry(self, entry: Path, *, below: bool = False) -> None:
        """Follow one more entry that describes points."""
        if entry not in self._entries:
            self._entries.add(entry)
            self.subscribe(entry, self._on_change, below=below)

    def subscribe(self, path: Path, take: Callable[[Change], None], *, below: bool = False) -> None:
        """Pass the changes at `path` to `take`. :meth:`loaded` also waits for their snapshot."""
        self._loading += 1
        is_loading = True

        def on_item(item: WatchItem) -> None:
            nonlocal is_loading
            if isinstance(item, Change):
                if is_loading:
                    self.first_writes[item.path] = item
                elif self.first_writes.get(item.path, item).dot != item.dot:
                    del self.first_writes[item.path]
                take(item)
            elif isinstance(item, Uptodate) and is_loading:
                is_loading = False
                self._loading -= 1
                self._progress.set()
            self._changed()

        self._unsubscribers.append(self._follower.subscribe(path, on_item, config=self._config, below=below))

    async def loaded(self) -> None:
        """Wait until the snapshots of all subscriptions have arrived."""
        while self._loading:
            if self._progress.is_set():
                self._progress = anyio.Event()
            await self._progress.wait()

    def close(self) -> None:
        """Stop following."""
        for unsubscribe in self._unsubscribers:
            unsubscribe()

    def _follow_dependencies(self, path: Path) -> None:
        for entry, below in self.points.needs(path):
            self.add_entry(entry, below=below)

    def _on_change(self, change: Change) -> None:
        self.revision += 1
        described = self.points.take(change.path, change.value)
        if described is not None:
            self._follow_dependencies(described)
        elif change.path.is_below(STATUS) and isinstance(change.value, dict) and "down" not in change.value:
            for path in list(self._paths):
                self._follow_dependencies(path)
