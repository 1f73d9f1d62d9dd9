"""Finds the retained messages that stored sessions have missed while their broker was down (R10).

The stamp of each retained message is saved together with the sessions. After a start, another stamp means a message
that the sessions have not seen.
"""

from __future__ import annotations

from collections.abc import Container, Mapping
from typing import Final

from kvnode.client import Change

MAX_OVERTAKEN: Final = 100_000


class Downtime:
    """The stamps of the retained messages, as saved and as they are now."""

    def __init__(self) -> None:
        self.saved: dict[str, int] = {}
        self._unsaved: Final[dict[str, int | None]] = {}
        """The topics that differ from `saved`. None stands for a deletion."""
        self._seen_until_s = 0.0
        self._not_due: Final[set[str]] = set()
        self._is_over = False

    def restore(self, stamps: dict[str, int], saved_at_s: float) -> None:
        """Take the stamps of the previous run. Releases up to 0.9 saved none, so the time of their file has to do."""
        self.saved = stamps
        self._seen_until_s = 0.0 if stamps else saved_at_s

    def note(self, topic: str, change: Change | None) -> None:
        """Note the write of a topic's retained message, or None if it was cleared."""
        if change is not None:
            self._unsaved[topic] = change.stamp
            if self._seen_until_s and change.time.timestamp() <= self._seen_until_s:
                self._not_due.add(topic)
        elif topic in self.saved:
            self._unsaved[topic] = None
        else:
            self._unsaved.pop(topic, None)

    def overtake(self, topic: str) -> None:
        """Note a live message before the end of the downtime. The older retained one must not follow it."""
        if len(self._not_due) < MAX_OVERTAKEN:
            self._not_due.add(topic)

    def end(self, retained: Container[str], *, is_store_whole: bool) -> list[str]:
        """Return the topics that were written or cleared. A new store lacks topics that nobody has cleared."""
        self._is_over = True
        self._seen_until_s = 0.0
        missed = []
        for topic, stamp in list(self._unsaved.items()):
            if stamp == self.saved.get(topic):
                del self._unsaved[topic]
            elif stamp is not None:
                missed.append(topic)
        for topic in self.saved:
            if topic not in retained:
                self._unsaved[topic] = None
                if is_store_whole:
                    missed.append(topic)
        return [topic for topic in missed if topic not in self._not_due]

    def unsaved(self) -> dict[str, int | None]:
        """Return the changes to save. There are none until the sessions have got what they missed."""
        return dict(self._unsaved) if self._is_over else {}

    def mark_saved(self, changes: Mapping[str, int | None]) -> None:
        """Note that the result of :meth:`unsaved` is on disk."""
        for topic, stamp in changes.items():
            if stamp is None:
                self.saved.pop(topic, None)
            else:
                self.saved[topic] = stamp
            if self._unsaved.setdefault(topic, None) == stamp:
                del self._unsaved[topic]
