"""Retained messages that exceed a node's limit on values, such as a gateway's list of devices.

Such a payload is compressed and stored in parts at ``@.mqtt.parts.ID.N``. The topic's own entry is written last, and
names them: ``{"parts": ID, "count": 3, "bytes": 5000000}``. Parts that no entry names are deleted.
"""

from __future__ import annotations

import zlib
from collections.abc import Mapping
from typing import Any, Final

from kvnode.client import Change, Del, Put
from kvnode.core.path import Path

PARTS: Final = Path(("@", "mqtt", "parts"))
LARGEST_VALUE: Final = (1 << 20) - 16
"""The largest payload that a node with default limits takes as one value."""
LARGEST_PAYLOAD: Final = 12 << 20
PART_BYTES: Final = 1 << 19
UNUSED_S: Final = 600.0
"""Parts that wait this long for their entry were left by a broker that died."""


def is_head(value: Any) -> bool:
    """Return True if an entry's value stands for a payload that is stored in parts."""
    return isinstance(value, dict) and value.keys() == {"parts", "count", "bytes"} and isinstance(value["count"], int)


def split(payload: bytes, name: str) -> tuple[list[Put], dict[str, Any]]:
    """Return the writes of a payload's parts under a unique `name`, and the value for its topic."""
    packed = zlib.compress(payload, 1)
    pieces = [packed[at : at + PART_BYTES] for at in range(0, len(packed), PART_BYTES)]
    parts = [Put(PARTS / (name, number), piece) for number, piece in enumerate(pieces)]
    return parts, {"parts": name, "count": len(parts), "bytes": len(payload)}


def joined(head: dict[str, Any], pieces: Mapping[Any, bytes]) -> bytes | None:
    """Return the payload that an entry stands for, or None if a part is missing."""
    try:
        packed = b"".join(pieces[number] for number in range(head["count"]))
        return zlib.decompressobj().decompress(packed, LARGEST_PAYLOAD)
    except (KeyError, zlib.error):
        return None


class LargeMessages:
    """Joins parts and entries, in whichever order they arrive."""

    def __init__(self) -> None:
        self._pieces: Final[dict[str, dict[str | int, bytes]]] = {}
        self._heads: Final[dict[str, Change]] = {}
        self._names: Final[dict[Path, str]] = {}
        self._delete_at: Final[dict[str, float]] = {}

    def take_entry(self, change: Change, now: float) -> None:
        """Note a change of a topic's entry."""
        if (before := self._names.pop(change.path, None)) is not None:
            self._heads.pop(before, None)
            self._delete_at[before] = now
        if is_head(change.value):
            name = self._names[change.path] = str(change.value["parts"])
            self._heads[name] = change
            self._delete_at.pop(name, None)

    def take_part(self, change: Change, now: float) -> Change | None:
        """Note a change below :data:`PARTS`. Return the entry that names the part, if it has arrived already."""
        if len(change.path) != len(PARTS) + 2:
            return None
        name, number = str(change.path[-2]), change.path[-1]
        pieces = self._pieces.setdefault(name, {})
        if not isinstance(change.value, bytes):
            pieces.pop(number, None)
            if not pieces:
                del self._pieces[name]
            return None
        pieces[number] = change.value
        if name not in self._heads:
            self._delete_at.setdefault(name, now + UNUSED_S)
        return self._heads.get(name)

    def payload(self, head: dict[str, Any]) -> bytes | None:
        """Return the payload that an entry stands for, or None while parts are missing."""
        return joined(head, self._pieces.get(str(head["parts"]), {}))

    def unused(self, now: float) -> list[Put | Del]:
        """Return the deletions of the parts that are no longer needed."""
        names = [name for name, due in self._delete_at.items() if due <= now]
        for name in names:
            del self._delete_at[name]
        return [Del(PARTS / (name, number)) for name in names for number in self._pieces.get(name, ())]
