"""The changes to many paths since a given time::

    async with kv.changes(["home.+.temp"], since) as items:
        async for item in items:
            print(item.time, item.path, item)

Changes arrive in time order, ending with the current state. To miss nothing, follow the patterns first and then request
the history; a change that arrives twice has the same dot.
"""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime
from typing import Final

from kvnode.codec import client_messages as p
from kvnode.codec.follow_messages import Changes
from kvnode.core.history import place_of

from .arguments import Patterns, patterns_of
from .history import since_ms
from .items import Change, Unrecorded, change_of
from .session import Session
from .streams import FiniteStream


class ChangesStream(FiniteStream[Change | Unrecorded]):
    """A stream of recorded changes; see the module docstring. After a reconnect it resumes after the last change."""

    def __init__(self, session: Session, patterns: Patterns, since: datetime) -> None:
        super().__init__(session)
        self._patterns: Final = tuple(pattern.text for pattern in patterns_of(patterns))
        self._since_ms: Final = since_ms(since) or 0
        self._after: bytes | None = None

    def request(self) -> p.Message:
        """Build the request for the remaining changes."""
        return Changes(self._id, self._patterns, self._since_ms, self.credits, self._after)

    def feed(self, message: p.Answer, size: int) -> None:
        """Handle a message. The node sends the oldest changes first and indicates whether more remain."""
        if isinstance(message, p.Done) and message.value:
            self._due = 0
            self._session.send(self.request())
        else:
            super().feed(message, size)

    def _message(self, message: p.Answer, size: int) -> None:
        if isinstance(message, p.Rows) and message.rows:
            self._put(_items_of(message.rows), len(message.rows), size)
            last = message.rows[-1].siblings[0]
            self._after = place_of(last.body.stamp, last.inc, last.tick)


def _items_of(rows: Sequence[p.Row]) -> list[Change | Unrecorded]:
    items: list[Change | Unrecorded] = []
    for row in rows:
        change = change_of(row)
        if row.flags & p.UNRECORDED:
            items.append(Unrecorded(change.path, change.time))
        items.append(change)
    return items
