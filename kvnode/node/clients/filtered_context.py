"""The context of a watch whose user may read only a part of the tree.

Such a user must not learn who else writes, so its markers cannot carry all that the node knows. But the rows of a pass
leave out the deletes, and without them the watch could resume at a node that still has a deleted value.

So a marker carries the dots of the deletes in the scope. Those that are already forgotten have reached every member,
and only a restored store can lack them. To notice that too, a *strict* watch gets all ticks of the incarnations that it
can name anyway. It then waits for unrelated changes as well, which an agent that changes its node cannot afford.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Final

from kvnode.codec.client import ranges_of
from kvnode.codec.client_messages import Ranges
from kvnode.core.entry import Siblings
from kvnode.core.path import Pattern
from kvnode.core.replica import Replica
from kvnode.core.ticks import Incarnation, Known

from .cursors import Cursor
from .rows import Scope, View
from .sweep import Sweep
from .totals import TotalsTree

MAX_HOLES: Final = 10_000
"""The dots of the deletes are cut off after this many gaps between them."""


class FilteredContext:
    """Collects what one watch may be told. `named` lists the incarnations in the context that its client has sent.

    With `extends`, markers add to the client's context, which thus keeps the deletes that the node has forgotten.
    """

    def __init__(self, *, is_strict: bool = False, named: Iterable[Incarnation] = (), extends: bool = False) -> None:
        self.extends: Final = extends
        self._is_strict: Final = is_strict
        self._writers: Final = set(named)
        self._deletes = Known()

    def begin_pass(self, scope: Scope) -> Cursor:
        """Return the cursor for a new pass."""
        self._deletes = Known()
        return _NotingCursor(scope, self)

    def sweep(self, patterns: Iterable[Pattern], view: View | None, totals: TotalsTree | None) -> Sweep:
        """Return a scan of some patterns of a follow stream."""
        return _NotingSweep(patterns, view, totals, self)

    def note_change(self, siblings: Siblings) -> None:
        """Record the writers of an entry in the scope."""
        if self._is_strict:
            self._writers.update(version.inc for version in siblings)

    def note_scanned(self, siblings: Siblings, known: Known) -> None:
        """Record an entry that the pass has reached."""
        self.note_change(siblings)
        for version in siblings:
            if version.is_tombstone:
                self._deletes.add(version.inc, version.tick)
                for replaced in version.extra.vector.items():
                    if replaced in known:
                        self._deletes.add(*replaced)

    def end_pass(self, known: Known) -> Ranges:
        """Return the marker's context, given the one that an operator would get."""
        context = self._deletes.trimmed(MAX_HOLES)
        self._deletes = Known()
        if self._is_strict:
            for writer in self._writers & known.map.keys():
                context.union(writer, known[writer])
        return ranges_of(context)


class _NotingSweep(Sweep):
    def __init__(
        self, patterns: Iterable[Pattern], view: View | None, totals: TotalsTree | None, context: FilteredContext
    ) -> None:
        super().__init__(patterns, view, totals)
        self._context: Final = context

    def next(self, replica: Replica) -> Iterator[tuple[bytes, Siblings]]:
        """See :meth:`Sweep.next`."""
        for key, siblings in super().next(replica):
            self._context.note_scanned(siblings, replica.known)
            yield key, siblings


class _NotingCursor(Cursor):
    def __init__(self, scope: Scope, context: FilteredContext) -> None:
        super().__init__(scope)
        self._context: Final = context

    def next(self, replica: Replica) -> Iterator[tuple[bytes, Siblings]]:
        """See :meth:`Cursor.next`."""
        for key, siblings in super().next(replica):
            self._context.note_scanned(siblings, replica.known)
            yield key, siblings
