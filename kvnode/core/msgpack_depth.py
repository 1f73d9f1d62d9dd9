"""Measures the nesting depth of MessagePack data without decoding it.

The depth at which a decoder overflows the stack depends on its caller. Depth is therefore checked on input, by a
non-recursive scan.
"""

from __future__ import annotations

from typing import Final

CONTAINERS: Final = bytes([*range(0x80, 0xA0), *range(0xDC, 0xE0)])
"""The first bytes of lists and maps."""
_SIZED: Final = {0xC4: 1, 0xC5: 2, 0xC6: 4, 0xD9: 1, 0xDA: 2, 0xDB: 4}
"""The width of the length field, for the bin and str formats."""
_EXT: Final = {0xC7: 1, 0xC8: 2, 0xC9: 4}
_FIXED: Final = {
    **dict.fromkeys((0xC0, 0xC1, 0xC2, 0xC3), 0),
    0xCA: 4,
    0xCB: 8,
    0xCC: 1,
    0xCD: 2,
    0xCE: 4,
    0xCF: 8,
    0xD0: 1,
    0xD1: 2,
    0xD2: 4,
    0xD3: 8,
    0xD4: 2,
    0xD5: 3,
    0xD6: 5,
    0xD7: 9,
    0xD8: 17,
}
_RUN: Final = 64
"""In a long list, up to this many numbers of one format are skipped at once."""


def is_too_deep(data: bytes, most: int) -> bool:
    """Return whether an encoded value is nested deeper than `most`.

    For most values it is enough to count the bytes that could start a container.
    """
    if len(data) <= most or len(data) - len(data.translate(None, CONTAINERS)) <= most:
        return False
    return _depth(data) > most


def _depth(data: bytes) -> int:
    """Return the nesting depth of well-formed data. Truncated data is treated as ending there."""
    left: list[int] = []
    deepest = pos = 0
    while pos < len(data):
        size, items = _step(data, pos)
        count = 1
        if left and left[-1] >= _RUN and data[pos] in _FIXED:
            heads = data[pos : pos + _RUN * size : size]
            count = len(heads) - len(heads.lstrip(heads[:1]))
        pos += size * count
        if left:
            left[-1] -= count
        if items:
            left.append(items)
            deepest = max(deepest, len(left))
        while left and left[-1] == 0:
            left.pop()
    return deepest


def _step(data: bytes, pos: int) -> tuple[int, int]:
    """Return the header size (including the content, for scalars) and the item count (for containers)."""
    head = data[pos]
    if head < 0x80 or head >= 0xE0:
        return 1, 0
    if head < 0xA0:
        return 1, (head & 0x0F) * (2 if head < 0x90 else 1)
    if head < 0xC0:
        return 1 + (head & 0x1F), 0
    if head in _FIXED:
        return 1 + _FIXED[head], 0
    if head in _SIZED:
        width = _SIZED[head]
        return 1 + width + int.from_bytes(data[pos + 1 : pos + 1 + width], "big"), 0
    if head in _EXT:
        width = _EXT[head]
        return 2 + width + int.from_bytes(data[pos + 1 : pos + 1 + width], "big"), 0
    width = 2 if head in (0xDC, 0xDE) else 4
    items = int.from_bytes(data[pos + 1 : pos + 1 + width], "big")
    return 1 + width, items * (2 if head >= 0xDE else 1)
