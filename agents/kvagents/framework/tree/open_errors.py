"""Tracks who has opened each error, so that nothing else closes it. Pure.

Several parts of an agent report at the same entry: its binding, its connection, the check of its configuration. Each
is an *owner*, and has at most one open error there. The entry has one record, which shows the gravest of them and is
resolved when the last one is closed.
"""

from __future__ import annotations

from collections.abc import Hashable
from typing import Final, NamedTuple

from kvnode.core.path import Path
from kvnode.data.errors import Severity


class OpenError(NamedTuple):
    """The last failure that an owner has reported."""

    code: str
    message: str
    severity: Severity


class OpenErrors:
    """The open errors of one agent, by entry and owner."""

    def __init__(self) -> None:
        self._by_path: Final[dict[Path, dict[Hashable, OpenError]]] = {}
        self._paths_by_owner: Final[dict[Hashable, set[Path]]] = {}

    def open(self, path: Path, owner: Hashable, error: OpenError) -> None:
        """Open or update an owner's error."""
        self._by_path.setdefault(path, {})[owner] = error
        self._paths_by_owner.setdefault(owner, set()).add(path)

    def close(self, path: Path, owner: Hashable) -> bool:
        """Close an owner's error. Return False if it has none at `path`."""
        if owner not in self._by_path.get(path, ()):
            return False
        del self._by_path[path][owner]
        if not self._by_path[path]:
            del self._by_path[path]
        self._paths_by_owner[owner].remove(path)
        if not self._paths_by_owner[owner]:
            del self._paths_by_owner[owner]
        return True

    def drop(self, path: Path) -> None:
        """Forget all errors of an entry."""
        for owner in list(self._by_path.get(path, ())):
            self.close(path, owner)

    def gravest(self, path: Path) -> OpenError | None:
        """Return the error that an entry's record shows. Among equally grave ones, it is the one opened last."""
        if path not in self._by_path:
            return None
        return max(reversed(self._by_path[path].values()), key=lambda error: error.severity)

    def owners(self) -> set[Hashable]:
        """Return the owners that have an open error."""
        return set(self._paths_by_owner)

    def paths_of(self, owner: Hashable) -> list[Path]:
        """Return the entries at which an owner has an error."""
        return list(self._paths_by_owner.get(owner, ()))
