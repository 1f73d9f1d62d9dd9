"""Groups the entries that are offline for one cause, so that they share one error. Pure.

When a plug with five points goes offline, the first entry to report it *owns* the error. The other four are
*duplicates*: their readings are lost too, but they get no record.
"""

from __future__ import annotations

from collections.abc import Container
from typing import Final, NamedTuple

from kvagents.framework.tree.declarations import is_below_any
from kvnode.core.path import Path
from kvnode.data.errors import ErrorBook


class Outage(NamedTuple):
    """The error of an entry that is offline."""

    code: str
    message: str
    cause: object


class Outages:
    """The owners and duplicates among one agent's entries."""

    def __init__(self) -> None:
        self.duplicates: Final[dict[Path, Outage]] = {}
        self._owner_of: Final[dict[object, Path]] = {}
        self._cause_of: Final[dict[Path, object]] = {}

    def owner(self, outage: Outage, book: ErrorBook) -> Path | None:
        """Return the entry that has an open error for this outage, if there is one."""
        entry = self._owner_of.get(outage.cause)
        if entry is None or entry not in book:
            return None
        record = book[entry]
        is_same_outage = record.code == outage.code and self._cause_of.get(entry) == outage.cause
        return entry if record.is_open and is_same_outage else None

    def owns_another(self, entry: Path, cause: object) -> bool:
        """Return True if an entry owns the error of a different cause."""
        return entry in self._cause_of and self._cause_of[entry] != cause

    def set_owner(self, entry: Path, cause: object) -> None:
        """Record that an entry has the error for a cause."""
        self._owner_of[cause] = entry
        self._cause_of[entry] = cause

    def forget(self, entry: Path) -> None:
        """Record that an entry is no longer offline."""
        if entry in self.duplicates:
            del self.duplicates[entry]
        if entry in self._cause_of:
            del self._cause_of[entry]

    def keep_below(self, bindings: Container[Path]) -> None:
        """Forget the entries that belong to none of these bindings."""
        for entry in [*self.duplicates, *self._cause_of]:
            if not is_below_any(entry, bindings):
                self.forget(entry)
