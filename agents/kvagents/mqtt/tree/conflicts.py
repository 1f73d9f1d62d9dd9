"""Ends the conflicts that brokers cause among themselves, so that no person is asked to (R11).

During a split, each side takes the other's clients for dead. It deletes their entries and publishes their wills, while
the other side writes the same paths. The visible version is right, or R6 and R8 replace it. So a broker only has to
write that version again.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from kvagents.framework.toolbox.topics import EXACT
from kvnode.client import Change, Put
from kvnode.core.path import Path

from .authors import SETTLED, is_will
from .paths import topic_of
from .presence import WILLS, Presence
from .view import RETAINED

CONFLICT_PAUSE_S: Final = 3.0
"""The time that the other rules get to end a conflict, and the interval between attempts."""


class Conflicts:
    """The entries of brokers whose versions differ."""

    def __init__(self, presence: Presence) -> None:
        self._presence: Final = presence
        self.open: Final[dict[Path, tuple[Change, float]]] = {}
        """Each with the time of the next attempt."""

    def note(self, change: Change, now: float) -> None:
        """Note a change of an entry that is or was in conflict."""
        self.open.pop(change.path, None)
        differs = change.conflict and any(other.value != change.value for other in change.others)
        if differs and not change.deleted and _is_among_brokers(change):
            self.open[change.path] = change, now + CONFLICT_PAUSE_S

    def due(self, now: float) -> Iterator[tuple[Put, str]]:
        """Yield the writes that this broker should make now, with their authors."""
        for path, (change, due) in list(self.open.items()):
            if due <= now and self._may_settle(change):
                self.open[path] = change, now + CONFLICT_PAUSE_S
                yield Put(path, change.value, change.dots), change.author.removesuffix(SETTLED) + SETTLED

    def _may_settle(self, change: Change) -> bool:
        """Return False where only a client's own broker can know that the visible version is still true."""
        if change.path.is_below(WILLS):
            return self._presence.is_registered(str(change.path[-1]))
        if change.path[0] == EXACT and not is_will(change.author):
            return self._presence.has_will_at(topic_of(change.path) or "")
        return True


def _is_among_brokers(change: Change) -> bool:
    if change.path[0] == EXACT:
        return change.lease is None and any(is_will(version.author) for version in change.siblings)
    return change.path.is_below(WILLS) or change.path.is_below(RETAINED)
