"""Walks a stream's entries in path order and sends them as rows. Shared by watch and follow.

A pass shows the tree as it was at its first step. For each path that changes later, the newest change is held back.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Any, Final

from kvnode.codec.client import cost_of, ranges_of, reading_print
from kvnode.codec.client_messages import DELTA, Marker, Rows
from kvnode.core.entry import Siblings
from kvnode.core.path import path_key
from kvnode.core.replica import Replica
from kvnode.core.ticks import Known
from kvnode.security.rights import STATUS

from .cursors import Entry, Scan
from .rows import RowEncoder
from .streams import FRAME_BYTES, Emit, Stream

_STATUSES: Final = path_key(STATUS)
"""These can read differently without a new version; see :attr:`RowEncoder.absent`."""


class Pass:
    """One pass of `kind`. `known` is what the node knew at its start, `context` what the client had seen."""

    def __init__(self, kind: int, scan: Scan, known: Known, context: Known | None) -> None:
        self.kind: Final = kind
        self.scan: Final = scan
        self.known: Final = known.copy()
        self.context: Final = context if kind == DELTA else None
        self.fingerprint = 0
        self.behind: dict[bytes, Siblings] = {}
        """The entries that have changed since the first step."""

    def note(self, key: bytes, siblings: Siblings) -> None:
        """Record a change to an entry."""
        if self.scan.snapshot is not None:
            self.behind[key] = siblings

    def is_new(self, siblings: Siblings) -> bool:
        """Return whether a version is outside the client's context, or has a lease that may have gone stale."""
        context = self.context
        return context is None or any(v.until is not None or not context.has(v.inc, v.tick) for v in siblings)

    def send(self, stream: Stream, replica: Replica, encoder: RowEncoder, emit: Emit) -> None:
        """Take a step. The scan must not be overtaken."""
        scan = self.scan
        if scan.snapshot is not None:
            encoder = encoder.at(scan.snapshot.instant)
        send_rows(stream, self._rows(replica, encoder), encoder, emit)
        if scan.done:
            scan.close()
            return
        if scan.snapshot is None:
            scan.freeze(replica, encoder.instant())
        scan.release_passed()

    def _rows(self, replica: Replica, encoder: RowEncoder) -> Iterator[Entry]:
        """Yield the next batch of entries: either those with a value, or those new to the client."""
        for key, siblings in self.scan.next(replica):
            dots = encoder.live_dots(siblings)
            if self.kind == DELTA:
                self.fingerprint ^= reading_print(key, dots)
                if self.is_new(siblings) or key.startswith(_STATUSES):
                    yield key, siblings
            elif dots:
                yield key, siblings

    def end(self, id: int, replica: Replica, *, filtered: bool) -> tuple[Marker, Known]:
        """Return the marker and the context that it represents.

        The rest of what the node knows is withheld from a client that may not see everything (`filtered`).
        """
        exact = not self.behind and replica.is_current  # otherwise some changes have yet to be delivered
        context = replica.known if exact else self.known
        fingerprint = self.fingerprint if self.kind == DELTA else None
        return Marker(id, {} if filtered else ranges_of(context), True, fingerprint), context.copy()


def bytes_of(siblings: Siblings) -> int:
    """Return the memory that a queued change keeps in use."""
    size = 0
    for version in siblings:
        size += len(version.body)
    return size


def news_for(told: Known, known: Known) -> dict[str, tuple[int, ...]]:
    """Return the part of `known` that the client has not been sent, as a marker's context."""
    changed = {inc: ticks for inc, ticks in known.map.items() if ticks != told[inc]}
    return {inc: (ticks if ticks.is_whole else ticks - told[inc]).bounds for inc, ticks in changed.items()}


def send_rows(
    stream: Stream, rows: Iterator[Entry], encoder: RowEncoder, emit: Emit, flags: Callable[[int], int] | None = None
) -> int:
    """Send entries until the frame is full or the credits run out, and return the number sent.

    `flags` maps a row count to the flags of the message.
    """
    parts: list[Any] = []
    size = 0
    most = stream.credits
    for row, row_bytes in encoder.parts(rows):
        parts.append(row)
        size += row_bytes
        if size >= FRAME_BYTES or len(parts) >= most:
            break
    if parts:
        # The parts encode like Row objects.
        message = Rows(stream.id, tuple(parts), 0 if flags is None else flags(len(parts)))
        stream.credits -= cost_of(len(parts), emit(message))
    return len(parts)
