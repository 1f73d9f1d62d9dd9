"""Reads the top levels of a subtree, with the number of values in each branch below them."""

from __future__ import annotations

from typing import Final, NamedTuple

from kvnode.codec import client_messages as p
from kvnode.core.path import Path, key_range_end

from .items import Reading, reading_of
from .session import Session
from .streams import FiniteStream, Scope


class Branch(NamedTuple):
    """A path, and the number of values below it."""

    path: Path
    values: int


class OutlineStream(FiniteStream[Reading | Branch]):
    """A stream in path order that resumes after a reconnect."""

    def __init__(self, session: Session, scope: Scope) -> None:
        super().__init__(session)
        self._scope: Final = scope
        self._after: bytes | None = None

    def request(self) -> p.Message:
        """Build the request for the remaining items."""
        scope = self._scope
        return p.Tree(self._id, scope.path, scope.pattern, scope.depth, self.credits, self._after, branches=True)

    def _message(self, message: p.Answer, size: int) -> None:
        if isinstance(message, p.Rows) and message.rows:
            items = [_item_of(row) for row in message.rows]
            key = items[-1].path.key
            self._after = key_range_end(key) if isinstance(items[-1], Branch) else key
            self._put(items, len(items), size)


def _item_of(row: p.Row) -> Reading | Branch:
    return Branch(Path(row.path or ()), row.live) if row.flags & p.BRANCH else reading_of(row)
