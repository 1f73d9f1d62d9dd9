"""A bridge's record of the retained messages on both sides. It reveals deletions made while it was down. Pure."""

from __future__ import annotations

import json
import zlib
from collections.abc import Collection, Mapping
from typing import Any, Final

MOST_BYTES: Final = 1_000_000
"""Maximum size of the stored record. It holds about 100 000 topics."""
_MOST_UNPACKED: Final = 32 << 20
MANY: Final = 10
_SEEN: Final = 1 << 32
"""Added to the checksum of a message that the remote broker has delivered, which proves that it had it."""


class SharedTopics:
    """A checksum for each local topic whose retained message was sent to the remote broker, or received from it."""

    def __init__(self) -> None:
        self._sums: dict[str, int] = {}
        self.is_due = False
        """True if the record should be stored soon, as when topics were added or removed."""
        self.has_changed = False

    def note(self, topic: str, payload: bytes) -> None:
        """Record that both sides have this payload. An empty one is a deletion."""
        self._store(topic, zlib.crc32(payload) | _SEEN if payload else None)

    def note_sent(self, topic: str, payload: bytes) -> None:
        """Record a payload that was sent. A broker may acknowledge a message and still drop it."""
        if not payload or not self.has(topic, payload):
            self._store(topic, zlib.crc32(payload) if payload else None)

    def _store(self, topic: str, after: int | None) -> None:
        before = self._sums.pop(topic, None)
        if after is not None:
            self._sums[topic] = after
        self.has_changed |= before != after
        self.is_due |= (before is None) != (after is None)

    def deleted_here(self, here: Collection[str], there: Mapping[str, bytes], unseen: Collection[str]) -> list[str]:
        """Return the topics that are gone locally and unchanged remotely. The remote state of `unseen` is unknown."""
        gone = (topic for topic in self._sums if topic not in here)
        return [t for t in gone if t in unseen or (t in there and self.has(t, there[t]))]

    def deleted_there(self, imported: Collection[str], there: Collection[str]) -> list[str]:
        """Return the `imported` topics that were seen remotely and are gone, unless that broker has lost its data."""
        gone = [topic for topic in imported if topic not in there]
        has_lost_all = len(gone) == len(imported) > 1
        has_lost_most = len(gone) > max(MANY, len(imported) / 2)
        return [] if has_lost_all or has_lost_most else [topic for topic in gone if self._sums[topic] & _SEEN]

    def has(self, topic: str, payload: bytes) -> bool:
        """Return True if this is the payload that was last exchanged."""
        return topic in self._sums and self._sums[topic] & ~_SEEN == zlib.crc32(payload)

    def topics(self) -> list[str]:
        """Return the recorded topics."""
        return list(self._sums)

    def value(self, bridge: str) -> dict[str, Any]:
        """Return the record as the value of an entry. `bridge` describes the broker and the mapping of topics."""
        self.has_changed = self.is_due = False
        packed = zlib.compress(json.dumps(self._sums).encode(), 1)
        return {"bridge": bridge, "topics": packed if len(packed) <= MOST_BYTES else None}

    def load(self, value: Any, bridge: str) -> None:
        """Take the result of :meth:`value`, unless it is from a bridge with other settings."""
        try:
            if value["bridge"] == bridge:
                sums = json.loads(zlib.decompressobj().decompress(value["topics"], _MOST_UNPACKED))
                self._sums = {**sums, **self._sums}
        except (TypeError, LookupError, ValueError, zlib.error):
            return
