"""The streams that list a subtree once, as it was at one moment: as readings, or as stored records."""

from __future__ import annotations

from abc import abstractmethod
from collections.abc import Callable, Iterator
from typing import Any, Final

from kvnode.codec.client import cost_of, ranges_of
from kvnode.codec.client_messages import Done, DumpRows, Fail, Rows, Tree
from kvnode.core.entry import encode_one, encode_record
from kvnode.core.policy import is_undecided
from kvnode.core.replica import Replica
from kvnode.core.ticks import Known

from .cursors import Cursor
from .rows import RowEncoder
from .snapshots import GONE, TOO_SLOW, Snapshot
from .streams import FRAME_BYTES, Emit, Stream

FRAME_KEYS: Final = 500
"""The most rows that a scan takes at once."""
FEWEST_AT_ONCE: Final = 50
"""Fewer rows than this are not worth a frame of their own."""


class Listing(Stream):
    """A stream that ends with its cursor, or fails if that loses its snapshot."""

    is_repeatable = False
    """True if its snapshot must keep the rows that it has sent."""

    def __init__(self, id: int, credits: int, cursor: Cursor, replica: Replica, encoder: RowEncoder) -> None:
        super().__init__(id, credits)
        self._cursor: Final = cursor
        self._replica: Final = replica
        self._encoder = encoder.at(cursor.snapshot.instant) if cursor.snapshot else encoder

    @property
    def is_scanning(self) -> bool:
        """See :attr:`Stream.is_scanning`."""
        return True

    def produce(self, emit: Emit) -> None:
        """Emit some rows."""
        end = Fail(self.id, GONE, f"{TOO_SLOW}; start again") if self._cursor.is_overtaken else self._step(emit)
        if end is None:
            self._freeze()
            if not self.is_repeatable:
                self._cursor.release_passed()
            return
        self.ended = True
        self.close()
        emit(end)

    @abstractmethod
    def _step(self, emit: Emit) -> Done | None:
        """Emit a frame of rows, and return the last message if there are no more."""

    def _freeze(self) -> Snapshot:
        snapshot = self._cursor.snapshot
        if snapshot is None:
            snapshot = self._cursor.freeze(self._replica, self._encoder.instant())
            self._encoder = self._encoder.at(snapshot.instant)
        return snapshot

    def close(self) -> None:
        """See :meth:`Stream.close`."""
        self._cursor.close()


class TreeStream(Listing):
    """A subtree in path order; with `conflicts`, only the entries in conflict."""

    def __init__(
        self, id: int, credits: int, cursor: Cursor, replica: Replica, encoder: RowEncoder, *, conflicts: bool
    ) -> None:
        super().__init__(id, credits, cursor, replica, encoder)
        self._conflicts = conflicts

    def _step(self, emit: Emit) -> Done | None:
        self._send_rows(self.credits, emit)
        return Done(self.id) if self._cursor.done else None

    def _send_rows(self, most: int, emit: Emit) -> int:
        rows = self._plain_rows(most) or self._rows(most)
        if rows:
            message = Rows(self.id, tuple(rows))  # the parts encode like Row objects
            self.credits -= cost_of(len(rows), emit(message))
        return len(rows)

    def _plain_rows(self, most: int) -> list[Any]:
        """Take a frame of rows at once, if no entry in it needs a decision. Otherwise take none."""
        keys = self._cursor.peek(self._replica, min(most, FRAME_KEYS))
        if self._conflicts or len(keys) < FEWEST_AT_ONCE:
            return []
        rows = self._encoder.plain_rows(keys, self._cursor.tree_of(self._replica).held_at(keys), FRAME_BYTES)
        if len(rows) < FEWEST_AT_ONCE:
            return []
        self._cursor.at = keys[len(rows) - 1] + b"\0"
        self._replica.tree.scanned += len(rows)
        return rows

    def _rows(self, most: int) -> list[Any]:
        """Take a frame of rows, one at a time."""
        rows: list[Any] = []
        size = 0
        for row, row_bytes in self._parts():
            rows.append(row)
            size += row_bytes
            if size >= FRAME_BYTES or len(rows) >= most:
                break
        return rows

    def _parts(self) -> Iterator[tuple[Any, int]]:
        """Yield the rows of one step, each with its size."""
        entries = self._cursor.next(self._replica)
        if self._conflicts:
            return (self._encoder.part(key, siblings) for key, siblings in entries if is_undecided(siblings))
        return self._encoder.parts(entries, live_only=True)


class PageStream(TreeStream):
    """The rows up to the request's limit. If more follow, it ends with the name that `keep` gives to its snapshot."""

    is_repeatable = True

    def __init__(
        self, request: Tree, cursor: Cursor, replica: Replica, encoder: RowEncoder, keep: Callable[[Snapshot], str]
    ) -> None:
        super().__init__(request.id, request.credits, cursor, replica, encoder, conflicts=False)
        self._left = max(request.limit or 0, 1)
        self._keep: Final = keep

    def _step(self, emit: Emit) -> Done | None:
        if self._left:
            self._left -= self._send_rows(min(self._left, self.credits), emit)
        if not self._left and self._rows(1):
            return Done(self.id, self._keep(self._freeze()))
        return Done(self.id) if self._cursor.done else None


class DumpStream(Listing):
    """All records, and then the ticks that were known at their moment."""

    _known: Known | None = None

    def _step(self, emit: Emit) -> Done | None:
        if self._known is None:
            self._known = self._replica.known.copy()
        rows: list[tuple[bytes, bytes]] = []
        size = 0
        for key, siblings in self._cursor.next(self._replica):
            record = encode_one(siblings[0]) if len(siblings) == 1 else encode_record(siblings)
            rows.append((key, record))
            size += len(key) + len(record)
            if size >= FRAME_BYTES or len(rows) >= self.credits:
                break
        if rows:
            self.credits -= cost_of(len(rows), emit(DumpRows(self.id, tuple(rows))))
        return Done(self.id, {"known": ranges_of(self._known)}) if self._cursor.done else None
