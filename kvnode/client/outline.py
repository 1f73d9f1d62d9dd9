"""Reads the top levels of a subtree, with the number of values in each branch below them."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, NamedTuple

from kvnode.codec import client_messages as p
from kvnode.core.path import Path

from .items import Reading, reading_of
from .session import Session
from .streams import Listing, Scope


class Branch(NamedTuple):
    """A path, and the number of values below it."""

    path: Path
    values: int


class OutlineStream(Listing[Reading | Branch]):
    """A stream in path order. With `keys`, its readings have no values."""

    def __init__(self, session: Session, scope: Scope, *, keys: bool = False) -> None:
        super().__init__(session)
        self._scope: Final = scope
        self._keys: Final = keys

    def request(self) -> p.Message:
        """Build the request."""
        scope = self._scope
        return p.Tree(self._id, scope.path, scope.pattern, scope.depth, self.credits, keys=self._keys, branches=True)

    def _print_of(self, rows: Sequence[p.Row]) -> int:
        return super()._print_of(rows) + sum(hash((row.path, row.live)) for row in rows if row.flags & p.BRANCH)

    def _items_of(self, rows: Sequence[p.Row]) -> Sequence[Reading | Branch]:
        return [_item_of(row) for row in rows]


def _item_of(row: p.Row) -> Reading | Branch:
    return Branch(Path(row.path or ()), row.live) if row.flags & p.BRANCH else reading_of(row)


class Child(NamedTuple):
    """A direct child of a path. `is_entry` is true if it has a value, `has_more` if it has children."""

    path: Path
    is_entry: bool
    has_more: bool


async def children(session: Session, path: Path, limit: int) -> list[Child]:
    """See :meth:`kvnode.client.api.Client.children`."""
    by_path: dict[Path, Child] = {}
    async with OutlineStream(session, Scope(path, depth=1), keys=True) as items:
        async for item in items:
            if item.path == path:
                continue
            if len(by_path) == limit and item.path not in by_path:
                break
            is_branch = isinstance(item, Branch)  # it follows the entry at the same path
            by_path[item.path] = Child(item.path, not is_branch or item.path in by_path, is_branch)
    return list(by_path.values())
