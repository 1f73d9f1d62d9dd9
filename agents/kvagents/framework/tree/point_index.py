"""An agent's one index of the points that its bindings read or command.

Two hundred rules may read points of the same driver. Its status is followed and parsed once, and a change of it wakes
only the readers of the points that it concerns. An entry is followed for as long as some watched point needs it.
"""

from __future__ import annotations

from collections.abc import Callable, Collection
from dataclasses import dataclass, field
from datetime import datetime
from functools import partial
from typing import Final

from kvagents.framework.tree.follower import Follower
from kvagents.framework.tree.kv import WatchItem
from kvnode.client import Change, Uptodate
from kvnode.core.path import Path
from kvnode.data.subtrees import ABOUT
from kvnode.data.system.wakeup import Wakeup
from kvnode.model.dependents import Dependents, reporting_agent
from kvnode.model.points import Points
from kvnode.model.sources import STATUS

OnChange = Callable[[Path], None]


@dataclass(slots=True)
class _Followed:
    """The subscription to an entry, or to the subtree below it."""

    users: int = 1
    """The number of watched points that need it."""
    is_loaded: bool = False
    unsubscribe: Callable[[], None] | None = None


@dataclass(slots=True)
class _Watched:
    """The readers of a point, and the entries that are followed for it."""

    readers: list[OnChange] = field(default_factory=list)
    entries: list[Path] = field(default_factory=list)


class PointIndex:
    """Keeps `points` current for the watched paths. A refusal by the node is an error of the entry `config`."""

    def __init__(self, follower: Follower, *, config: Path, wall: Callable[[], datetime]) -> None:
        self.points: Final = Points()
        self.first_statuses: Final[dict[Path, Change]] = {}
        """The statuses from the first snapshots that have not been replaced since."""
        self._follower: Final = follower
        self._config: Final = config
        self._wall: Final = wall
        self._dependents: Final = Dependents(self.points)
        self._watched: Final[dict[Path, _Watched]] = {}
        self._followed: Final[dict[Path, _Followed]] = {}
        self._status_minutes: Final[dict[Path, datetime]] = {}
        self._progress: Final = Wakeup()

    def watch(self, path: Path, on_change: OnChange) -> None:
        """Follow what is needed to describe and judge the value at `path`, but not the value itself.

        `on_change` gets the path whenever its description or verdict may have changed.
        """
        if path in self._watched:
            self._watched[path].readers.append(on_change)
            return
        self._watched[path] = _Watched([on_change])
        if path[:1] != ("@",):
            self._follow_needs(path)

    def unwatch(self, path: Path, on_change: OnChange) -> None:
        """Undo :meth:`watch`."""
        watched = self._watched[path]
        watched.readers.remove(on_change)
        if not watched.readers:
            del self._watched[path]
            for entry in watched.entries:
                self._release(entry)

    async def loaded(self, paths: Collection[Path]) -> None:
        """Wait for the snapshots of all that these watched paths need."""
        while not all(map(self._is_loaded, paths)):
            self._progress.clear()
            await self._progress.wait()

    def _is_loaded(self, path: Path) -> bool:
        return all(self._followed[entry].is_loaded for entry in self._watched[path].entries)

    def _follow_needs(self, path: Path) -> None:
        watched = self._watched[path]
        for entry, below in [*self.points.needs(path), (ABOUT / path, False)]:
            if entry not in watched.entries:
                watched.entries.append(entry)
                self._acquire(entry, below=below)

    def _acquire(self, entry: Path, *, below: bool) -> None:
        if entry in self._followed:
            self._followed[entry].users += 1
            return
        followed = self._followed[entry] = _Followed()
        on_item = partial(self._on_item, followed)
        followed.unsubscribe = self._follower.subscribe(entry, on_item, config=self._config, below=below)

    def _release(self, entry: Path) -> None:
        followed = self._followed[entry]
        followed.users -= 1
        if followed.users:
            return
        del self._followed[entry]
        if followed.unsubscribe is not None:
            followed.unsubscribe()
        self.first_statuses.pop(entry, None)
        self._status_minutes.pop(entry, None)
        records = [path for path, _ in self.points.errors() if path.is_below(entry)]
        for path in (entry, *records):
            self._dependents.take(path, None, self._wall())

    def _on_item(self, followed: _Followed, item: WatchItem) -> None:
        if isinstance(item, Change):
            self._on_change(item, is_snapshot=not followed.is_loaded)
        elif isinstance(item, Uptodate) and not followed.is_loaded:
            followed.is_loaded = True
            if not self._progress.is_set():  # each call goes through all waiters
                self._progress.set()

    def _on_change(self, change: Change, *, is_snapshot: bool) -> None:
        concerned = self._dependents.take(change.path, change.value, self._wall())
        for path in concerned:
            self._follow_needs(path)
        if change.path.is_below(STATUS) and self._note_status(change, is_snapshot=is_snapshot):
            concerned = self._dependents.of_agent(reporting_agent(change.path) or "")
        for path in concerned:
            for on_change in self._watched[path].readers:
                on_change(path)

    def _note_status(self, status: Change, *, is_snapshot: bool) -> bool:
        """Return True if all readers of an agent's points must hear of this status, whatever it says.

        That is so for its first sign of life, and once a minute, because a reader without a timer of its own relies on
        the heartbeat to notice a stale value.
        """
        minute = status.time.replace(second=0, microsecond=0)
        is_new_minute = self._status_minutes.get(status.path) != minute
        self._status_minutes[status.path] = minute
        if is_snapshot:
            self.first_statuses[status.path] = status
            return True
        if self.first_statuses.get(status.path, status).dot != status.dot:
            del self.first_statuses[status.path]
            return True
        return is_new_minute
