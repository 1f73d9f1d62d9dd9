"""Decides how soon an agent's status is written again.

The status is one entry, which is written and read whole. After a boot it lists every reading as remembered. If each
first reading rewrote it, a start would cost the square of the building's size. So good news waits for a time that is
proportional to the length of the last status, which bounds the rows per second. Until then, readers trust a value less
than they could, but never more.
"""

from __future__ import annotations

import math
from enum import Enum
from typing import Final

from kvnode.data.system.wakeup import Wakeup

FREE_ENTRIES: Final = 20
"""A status that covers no more entries than this is cheap enough to be written for every change."""
LONGEST_PAUSE_S: Final = 10.0
"""A rule cannot move a door while its contact is remembered, so even the largest building waits no longer."""


class News(Enum):
    """A reason to write, with the seconds that it may wait for each entry that the last status covers."""

    URGENT = 0.0
    """A loss, a doubt, a new error, or a change of the points."""
    RECOVERY = 0.0002
    """A value can be used again. A lamp may be waiting for that."""
    STARTING = 0.002
    """A binding waits for its device. This becomes urgent once the others have started, and values may arrive."""
    MINOR = 0.003
    """No quality changes: a remembered reading is live, or an error has repeated itself."""


class Pace:
    """The news since the last status."""

    def __init__(self) -> None:
        self.noted: Final = Wakeup()
        self.entries = 0
        """The entries that were down or remembered in the last status."""
        self._news: Final[set[News]] = set()

    def note(self, news: News) -> None:
        """Ask for a write."""
        self._news.add(news)
        self.noted.set()

    def end_start(self) -> None:
        """Note that all bindings have started."""
        if News.STARTING in self._news:
            self.note(News.URGENT)

    def clear(self) -> None:
        """Forget the news, because it is being written."""
        self._news.clear()

    @property
    def pause_s(self) -> float:
        """The time from the last write to the next one. It is infinite without news."""
        if not self._news:
            return math.inf
        if self.entries <= FREE_ENTRIES:
            return 0.0
        per_entry_s = min(news.value for news in self._news)
        return min(per_entry_s * self.entries, LONGEST_PAUSE_S)
