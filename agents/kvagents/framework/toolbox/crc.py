"""Cyclic redundancy checks of any width that take the lowest bit first, as serial lines do. Pure."""

from __future__ import annotations

from functools import cache


def crc_of(data: bytes, polynomial: int, start: int = 0) -> int:
    """Return the CRC of `data`. The `polynomial` is in reversed notation."""
    table, crc = _table(polynomial), start
    for byte in data:
        crc = crc >> 8 ^ table[(crc ^ byte) & 0xFF]
    return crc


@cache
def _table(polynomial: int) -> list[int]:
    table = []
    for crc in range(256):
        for _ in range(8):
            crc = crc >> 1 ^ (polynomial if crc & 1 else 0)
        table.append(crc)
    return table
