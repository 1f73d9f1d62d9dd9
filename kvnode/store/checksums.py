"""Checksums: one for each row, and a tally over all rows of a table.

The checksum of a row covers its table, key and record. The tally of a table is the number of its rows and the XOR of
their checksums; it is stored in each transaction, so that a row that vanished as a whole, or a page that reverted to an
older state, is detected when the store is loaded.

The checksum is BLAKE2b with 8 bytes (1.6 us for a record of 250 bytes, a CRC 0.4 us: small compared with the rest of a
commit). A CRC is linear: two counters that went from 5 to 6 change their CRCs by the same bits, which cancel in the
XOR, and a page with both old counters would pass for the new one.
"""

from __future__ import annotations

import struct
from collections.abc import Collection, Iterable
from dataclasses import dataclass, field
from functools import reduce
from hashlib import blake2b
from itertools import chain
from operator import xor
from typing import Final

import msgspec

TABLES: Final = ("rows", "known", "meta", "quarantine", "history")
"""The tables in order of introduction. A tally from an older schema lacks the last ones."""
_FIRST_TABLES: Final = 3
"""The number of tables in the first schema."""

_as_int: Final = struct.Struct(">q").unpack
_seeded: Final = {
    name: blake2b(digest_size=8, person=f"kvnode.{name}".encode()[: blake2b.PERSON_SIZE]) for name in TABLES
}


def row_sum(table: str, key: bytes, record: bytes) -> int:
    """Return the checksum of a row, as a signed 64-bit integer."""
    state = _seeded[table].copy()
    state.update(b"%d:%b%b" % (len(key), key, record))
    checksum: int = _as_int(state.digest())[0]
    return checksum


def all_sound(table: str, rows: Iterable[tuple[bytes, bytes, int]]) -> bool:
    """Return True if every row (key, record, checksum) has the right checksum. A bulk form of :func:`row_sum`."""
    copy, number = _seeded[table].copy, int.from_bytes
    for key, record, checksum in rows:
        state = copy()
        state.update(b"%d:%b%b" % (len(key), key, record))
        if number(state.digest(), "big", signed=True) != checksum:
            return False
    return True


@dataclass(slots=True)
class Tally:
    """Each table's row count and the XOR of its row checksums."""

    counts: dict[str, int] = field(default_factory=lambda: dict.fromkeys(TABLES, 0))
    sums: dict[str, int] = field(default_factory=lambda: dict.fromkeys(TABLES, 0))

    def copy(self) -> Tally:
        """Return an independent copy."""
        return Tally(dict(self.counts), dict(self.sums))

    def add(self, table: str, checksum: int) -> None:
        """Add a row to the tally."""
        self.counts[table] += 1
        self.sums[table] ^= checksum

    def exchange(self, table: str, removed: Collection[int], added: Collection[int]) -> None:
        """Remove and add rows, given their checksums."""
        self.counts[table] += len(added) - len(removed)
        self.sums[table] = reduce(xor, chain(removed, added), self.sums[table])

    def encode(self) -> bytes:
        """Serialize the tally for storage."""
        return msgspec.msgpack.encode([(self.counts[t], self.sums[t]) for t in TABLES])

    @classmethod
    def decode(cls, data: bytes) -> Tally:
        """Parse the output of :meth:`encode`, from this or an older schema. Raises ValueError for anything else."""
        pairs = msgspec.msgpack.decode(data, type=list[tuple[int, int]])
        if not _FIRST_TABLES <= len(pairs) <= len(TABLES):
            raise ValueError(f"a tally of {len(pairs)} tables")
        tally = cls()
        for table, (count, checksum) in zip(TABLES, pairs, strict=False):
            tally.counts[table], tally.sums[table] = count, checksum
        return tally
