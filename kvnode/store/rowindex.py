"""An index of the rows in a log segment and their positions: sixteen bytes per row, in arrival order.

A map from each key to its latest position would be six times as large, so it is built only when the segment is
checkpointed or read. Superseded rows are pruned periodically, which leaves at most twice as many rows as keys, plus a
few thousand.
"""

from __future__ import annotations

from array import array
from collections.abc import Set
from typing import Final

from .wal_frames import Frame

_FIRST_LOOK: Final = 4_096
"""The row count at which superseded rows are first pruned. After that, they are pruned whenever the count doubles."""
_AT_ONCE: Final = 2_000
"""The number of rows added to a dict in one call, during which no other Python thread can run."""


class RowIndex:
    """The row index of a segment; see the module docstring.

    `len()` is the number of rows retained, which is at least the number of keys.
    """

    __slots__ = ("_keys", "_places", "_prune_at")

    def __init__(self) -> None:
        self._keys: list[bytes] = []
        self._places = array("q")
        self._prune_at = _FIRST_LOOK

    def __len__(self) -> int:
        return len(self._keys)

    def add(self, frame: Frame, base: int) -> None:
        """Add the rows of the next frame, whose first record is at `base`."""
        self._keys += frame.head.keys
        self._places.extend(frame.places(base))
        if len(self._keys) >= self._prune_at:
            self._prune()

    def _prune(self) -> None:
        if len(set(self._keys)) < len(self._keys):
            last = self.table()
            self._keys, self._places = list(last), array("q", last.values())
        self._prune_at = max(2 * len(self._keys), _FIRST_LOOK)

    def keys_from(self, low: bytes) -> set[bytes]:
        """Return the keys greater than or equal to `low`."""
        return {key for key in self._keys if key >= low}

    def table(self) -> dict[bytes, int]:
        """Map each key to its latest position."""
        last: dict[bytes, int] = {}
        for start in range(0, len(self._keys), _AT_ONCE):
            end = start + _AT_ONCE
            last.update(zip(self._keys[start:end], self._places[start:end], strict=True))
        return last

    def last_of(self, wanted: Set[bytes]) -> dict[bytes, int]:
        """Return the latest position of each given key that is in the index."""
        return {key: place for key, place in zip(self._keys, self._places, strict=True) if key in wanted}
