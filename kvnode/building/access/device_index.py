"""The node's index of the entries that describe devices. A node whose users need none never builds it."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from typing import Any, Final

from kvnode.codec.values import ValueCodecError, unpack
from kvnode.core.effects import Notify
from kvnode.core.path import Path
from kvnode.core.tree import Tree
from kvnode.data.subtrees import ABOUT, SOURCES
from kvnode.model.household import Household
from kvnode.model.points import Points
from kvnode.model.sources import STATUS

DESCRIPTIONS: Final = (ABOUT, SOURCES)
INDEXED: Final = (*DESCRIPTIONS, STATUS / "rules")
_INDEXED_KEYS: Final = tuple(top.key for top in INDEXED)


class DeviceIndex:
    """Keeps a :class:`Household` in step with `tree`, from its first use on."""

    def __init__(self, tree: Tree) -> None:
        self.tree: Final = tree
        self._household: Household | None = None

    @property
    def household(self) -> Household:
        """The devices as they are described now."""
        if self._household is None:
            points = Points()
            for top in INDEXED:
                for key, _ in self.tree.scan(top):
                    self._take(points, key)
            self._household = Household(points)
        return self._household

    def update(self, changes: Sequence[Notify]) -> bool:
        """Apply changes of the tree. Return True if an earlier answer may no longer hold."""
        if self._household is None:
            return False
        points = self._household.points
        revision = points.revision
        for change in changes:
            if change.key.startswith(_INDEXED_KEYS):
                self._take(points, change.key)
        return points.revision != revision

    def _take(self, points: Points, key: bytes) -> None:
        path = Path.from_key(key)
        points.take(path, value_at(self.tree, path))


def value_at(tree: Tree, path: Path) -> Any:
    """Return the newest value at a path, or None."""
    versions = [version for version in tree.at(path) if not version.is_tombstone]
    return unpacked(max(versions, key=lambda version: version.stamp).details.value) if versions else None


def unpacked(value: bytes | None) -> Any:
    """Decode a value. One that is missing or invalid gives None."""
    with suppress(ValueCodecError):
        return None if value is None else unpack(value)
    return None
