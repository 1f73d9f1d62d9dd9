"""Reads a few entries from a backup, or from the store of a node that is not running."""

from __future__ import annotations

from collections.abc import Iterable

from kvnode.core.entry import decode_record
from kvnode.core.path import Path, key_range_end

from .fsck import read_only


def newest_values(file: str, tops: Iterable[Path]) -> dict[Path, bytes]:
    """Return the encoded values of these subtrees. Raises sqlite3.Error."""
    values = {}
    with read_only(file) as db:
        for top in tops:
            rows = db.execute(
                "SELECT key, record FROM rows WHERE key >= ? AND key < ?", (top.key, key_range_end(top.key))
            )
            for key, record in rows:
                versions = [version for version in decode_record(record) if not version.is_tombstone]
                if versions:
                    values[Path.from_key(key)] = bytes(max(versions, key=lambda version: version.stamp).details.value)
    return values
