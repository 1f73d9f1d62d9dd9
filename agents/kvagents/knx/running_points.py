"""The points that run on one open bus, and the state that they share."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from functools import partial
from typing import Any, Final, NamedTuple, Protocol
from weakref import WeakKeyDictionary

from kvagents.framework import Link, WatchItem
from kvagents.knx.answers import Answers
from kvagents.knx.bus import KnxConnection
from kvagents.knx.config import Bus, KnxPoint
from kvagents.knx.heard import Heard
from kvagents.knx.key_errors import KeyErrors
from kvagents.knx.listening import Effect, Listener, listeners_by_address
from kvagents.knx.unreadable import Unreadable
from kvnode.client import Change
from kvnode.core.path import Path
from kvnode.data.subtrees import ABOUT
from kvnode.model.about import About
from kvnode.model.needs import NEEDS, Needs


class Runner(Protocol):
    """The running side of a point."""

    @property
    def point(self) -> KnxPoint:
        """Its configuration."""

    def overhear(self, heard: Heard, effect: Effect, *, is_manual: bool) -> None:
        """Handle a write to an address that the point listens to. If it `is_manual`, it counts as a wall switch."""


class ModeWrite(NamedTuple):
    """The last command for an operating mode, and whether it asked for another mode than the reported one."""

    time: float
    is_change: bool


class RunningPoints:
    """Passes telegrams on to the points that listen to them. It follows the tree for as long as any point runs."""

    def __init__(self, bus: Bus, unreadable: Unreadable) -> None:
        self._key_errors: Final = KeyErrors(unreadable)
        self.answers: Final = Answers(bus)
        self.needs = Needs()
        self.mode_writes: Final[dict[Path, ModeWrite]] = {}
        """By the thermostat or the room that has the mode."""
        self._need_entries: Final[dict[Path, Any]] = {}
        self._runners: Final[dict[Path, Runner]] = {}
        self._groups: Final[dict[Path, tuple[Path, ...]]] = {}
        self._listeners: dict[int, list[Listener]] | None = None
        """By address. None if it has to be computed again."""
        self._ends: Final[list[Callable[[], None]]] = []

    def add(self, runner: Runner, link: Link, connection: KnxConnection) -> Callable[[], None]:
        """Add a point, and return the function that removes it."""
        if not self._runners:
            config = runner.point.bus_path / "tree"
            self._groups.clear()
            self._need_entries.clear()
            self._ends.append(connection.on(None, self._hear))
            self._ends.append(link.subscribe(ABOUT, self._take_about, config=config, below=True))
            self._ends.append(link.subscribe(self.answers.place, self.answers.load, config=config, below=True))
            self._ends.append(link.subscribe(NEEDS, partial(self._on_needs, connection), config=config, below=True))
        self._runners[runner.point.path] = runner
        self._key_errors.add(runner.point, link, connection.unlinked(runner.point.address))
        self._listeners = None
        return partial(self._remove, runner.point.path)

    def __iter__(self) -> Iterator[Runner]:
        return iter(self._runners.values())

    def _remove(self, entry: Path) -> None:
        del self._runners[entry]
        self._key_errors.remove(entry)
        self._listeners = None
        while self._ends and not self._runners:
            self._ends.pop()()

    def _on_needs(self, connection: KnxConnection, item: WatchItem) -> None:
        if isinstance(item, Change):
            self._need_entries[item.path] = item.value
            self.needs = Needs(self._need_entries.values())
            connection.reorder_reads()

    def _take_about(self, item: WatchItem) -> None:
        if not isinstance(item, Change):
            return
        path = Path(item.path[len(ABOUT) :])
        members = About.from_value(item.value).members
        if members != self._groups.pop(path, ()):
            self._listeners = None
        if members:
            self._groups[path] = members

    def _hear(self, heard: Heard) -> None:
        if heard.payload is None or heard.is_answer:
            return
        if self._listeners is None:
            self._listeners = listeners_by_address([runner.point for runner in self._runners.values()], self._groups)
        for entry, effect, is_member in self._listeners.get(heard.address, ()):
            self._runners[entry].overhear(heard, effect, is_manual=not (heard.is_own and is_member))


_ON_CONNECTION: Final = WeakKeyDictionary[KnxConnection, RunningPoints]()


def points_on(connection: KnxConnection, bus: Bus) -> RunningPoints:
    """Return the running points of a connection."""
    if connection not in _ON_CONNECTION:
        _ON_CONNECTION[connection] = RunningPoints(bus, connection.unreadable)
    return _ON_CONNECTION[connection]
