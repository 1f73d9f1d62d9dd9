"""Streams the top levels of a subtree, with the number of values in each branch below them."""

from __future__ import annotations

from collections.abc import Generator, Iterator
from typing import Any, Final

from kvnode.codec.client_messages import BRANCH, Row, Tree
from kvnode.core.path import Path, ancestor_key, key_range_end
from kvnode.core.replica import Replica

from .cursors import JUMP_KEYS, Cursor
from .listings import TreeStream
from .rows import ROW_BYTES, RowEncoder
from .streams import TURN_KEYS


class OutlineStream(TreeStream):
    """The reply to a request with `branches`. `cursor` covers all depths.

    The counts come from the tree's index. Only a pattern, or rights to a part of the subtree, make it count one by one.
    """

    def __init__(self, request: Tree, cursor: Cursor, replica: Replica, encoder: RowEncoder) -> None:
        super().__init__(request.id, request.credits, cursor, replica, encoder, conflicts=False)
        self._levels: Final = len(request.path) + max(request.depth or 0, 0)
        self._branch = b""
        self._count = 0
        """The values found so far below `_branch`."""

    def _plain_rows(self, most: int) -> list[Any]:
        """Take none, since each entry may belong to a branch."""
        return []

    def _parts(self) -> Iterator[tuple[Any, int]]:
        for _ in range(TURN_KEYS // JUMP_KEYS):
            has_jumped = yield from self._until_jump()
            if not has_jumped:
                break
        if self._cursor.done and self._count:
            yield self._end_branch()

    def _until_jump(self) -> Generator[tuple[Any, int], None, bool]:
        """Yield rows until the cursor's step ends, or has been cut short by counting a whole branch."""
        cursor = self._cursor
        tree = cursor.tree_of(self._replica)
        is_filtered = cursor.scope.is_filtered()
        for key, siblings in cursor.next(self._replica):
            branch = ancestor_key(key, self._levels)
            if self._count and branch != self._branch:
                passed = cursor.at
                cursor.at = key  # the frame may be full before this entry is handled
                yield self._end_branch()
                cursor.at = passed
            self._branch = branch
            if branch == key:
                yield from self._encoder.parts([(key, siblings)], live_only=True)
            elif is_filtered or not self._encoder.reads(siblings):  # a branch of expired values must not show
                self._count += self._encoder.reads(siblings)
            else:
                cursor.at = key_range_end(branch)
                self._count += tree.count_values(key, cursor.at)
                return True
        return False

    def _end_branch(self) -> tuple[Row, int]:
        row = Row((), self._count, BRANCH, path=Path.from_key(self._branch))
        self._count = 0
        return row, len(self._branch) + ROW_BYTES
