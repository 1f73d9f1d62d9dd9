"""Remembers which group addresses of a bus answer read requests, across restarts and takeovers.

The silence of such an address is a loss. Any other may simply lack the read flag. The addresses are stored by middle
group, so that a new one causes a small write::

    @.buses.knx.gateway:.lan.:3671.:4.:0   [1, 2, 7]       4/0/1, 4/0/2 and 4/0/7 have answered
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable
from typing import Final

from kvagents.framework import Link, WatchItem, network_bus
from kvagents.knx.config import Bus
from kvnode.client import ABSENT, Change, Uptodate
from kvnode.core.path import Path

ANSWERS: Final = Path(("@", "buses")) / ("knx",)
"""Every agent may write below ``@.buses``, so no house needs a new grant for this."""


class Answers:
    """The addresses that have answered. Nothing is stored before the earlier ones have been loaded."""

    def __init__(self, bus: Bus) -> None:
        _, *name = network_bus(bus.host or bus.routing or "", bus.port)
        self.place: Final = ANSWERS / tuple(name)
        self.is_loaded = False
        self._subgroups: Final = defaultdict[int, set[int]](set)
        """By the high byte of the address, which has its main and middle group."""
        self._unsaved: Final[dict[int, Link]] = {}
        self._waiting: Final[list[Callable[[], None]]] = []

    def __contains__(self, address: int) -> bool:
        return address & 255 in self._subgroups.get(address >> 8, ())

    def add(self, address: int, link: Link) -> None:
        """Note an answer."""
        if address not in self:
            self._subgroups[address >> 8].add(address & 255)
            self._save(address >> 8, link)

    def discard(self, address: int, link: Link) -> None:
        """Note that an address no longer answers, although its device works."""
        self._subgroups[address >> 8].discard(address & 255)
        self._save(address >> 8, link)

    def when_loaded(self, callback: Callable[[], None]) -> None:
        """Call back once the stored addresses are known."""
        self._waiting.append(callback)

    def load(self, item: WatchItem) -> None:
        """Take an item of the subscription to `place`."""
        if self.is_loaded:
            return
        if isinstance(item, Change):
            match item.path[len(self.place) :], item.value:
                case (int(main), int(middle)), list(subgroups):
                    self._subgroups[main << 3 | middle].update(sub for sub in subgroups if isinstance(sub, int))
        elif isinstance(item, Uptodate):
            self.is_loaded = True
            while self._unsaved:
                self._save(*self._unsaved.popitem())
            while self._waiting:
                self._waiting.pop()()

    def _save(self, group: int, link: Link) -> None:
        if not self.is_loaded:
            self._unsaved[group] = link
            return
        path = self.place / (group >> 3, group & 7)
        link.tell(path, sorted(self._subgroups[group]) or ABSENT, config=link.path / "answers", lazy=True)
