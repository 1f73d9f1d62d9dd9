"""Compresses the points of one series into a block, at about 1.5 bytes per point. Pure.

Readings arrive at nearly regular intervals and change little, so a block stores deltas: of the times, and of the values
as fixed-point integers. Each column is divided by its greatest common divisor and packed into the narrowest integer
type. Its bytes are then shuffled, low bytes first, which helps deflate.

Booleans, texts and None (unknown) go into a table, indexed by an extra column. The encoding is lossless: numbers
without a short exact decimal form are stored as floats.
"""

from __future__ import annotations

import sys
import zlib
from array import array
from collections.abc import Sequence
from itertools import accumulate, repeat
from math import gcd
from operator import sub
from typing import Any, Final, cast

import msgspec

from kvagents.framework.past.track import Track

LEVEL: Final = 6
DIGITS: Final = (0, 1, 2, 3, 4, 6)
"""The numbers of decimal places to try."""
SAMPLE: Final = 8
"""The number of values checked before scaling a whole block."""
LARGEST: Final = 1 << 62
"""Integers of this magnitude or more are stored as floats."""
_CODES: Final = (("B", 1 << 8), ("H", 1 << 16), ("I", 1 << 32), ("Q", 1 << 64))
_NUMBERS: Final = frozenset((int, float))


class Column(msgspec.Struct, frozen=True, array_like=True):
    """Delta-encoded integers. Each delta is `lowest` plus `step` times a number in `data`."""

    first: int
    lowest: int
    step: int
    code: str
    data: bytes


class Block(msgspec.Struct, frozen=True, array_like=True):
    """A block before compression. Values are fixed-point integers with `digits` decimal places, or floats."""

    times: Column
    digits: int
    values: Column | bytes
    table: list[bool | str | None] = []
    where: Column | None = None
    """For each point, 0 for a number, or its 1-based index in `table`."""


_encode: Final = msgspec.msgpack.Encoder().encode
_decode: Final = msgspec.msgpack.Decoder(Block).decode


def encode(track: Track) -> bytes:
    """Encode a non-empty track as a block."""
    times, values = track
    table: list[Any] = []
    where: Column | None = None
    if not _NUMBERS.issuperset(map(type, values)):
        table = list(dict.fromkeys(value for value in values if type(value) not in _NUMBERS))
        places = {value: place for place, value in enumerate(table, 1)}
        where = _column([0 if type(value) in _NUMBERS else places[value] for value in values])
        values = _filled(values)
    digits, integers = _scaled(values)
    column = _shuffled(array("d", values)) if integers is None else _column(integers)
    return zlib.compress(_encode(Block(_column(times), digits, column, table, where)), LEVEL)


def decode(data: bytes) -> Track:
    """Decode a block."""
    block = _decode(zlib.decompress(data))
    times = _integers(block.times)
    values: list[Any]
    if isinstance(block.values, bytes):
        values = _unshuffled(block.values, "d").tolist()
    else:
        values = _integers(block.values)
        if block.digits:
            scale = 10**block.digits
            values = [value / scale for value in values]
    if block.where is not None:
        table = block.table
        values = [table[at - 1] if at else value for at, value in zip(_integers(block.where), values, strict=True)]
    return Track(times, values)


def _filled(values: Sequence[Any]) -> list[float]:
    """Replace each non-number with the previous number, whose delta of zero compresses best."""
    last: float = 0
    return [last := value if type(value) in _NUMBERS else last for value in values]


def _scaled(values: Sequence[float]) -> tuple[int, list[int] | None]:
    """Return the number of decimal places and the fixed-point values, or None for them if that would be inexact."""
    if all(type(value) is int for value in values):
        return 0, cast("list[int]", list(values))
    for digits in DIGITS:
        scale = 10**digits
        try:
            if any(round(value * scale) / scale != value for value in values[:SAMPLE]):
                continue
            integers = [round(value * scale) for value in values]
        except (OverflowError, ValueError):  # infinite
            break
        if [integer / scale for integer in integers] == list(values) and max(map(abs, integers)) < LARGEST:
            return digits, integers
    return 0, None


def _column(integers: Sequence[int]) -> Column:
    steps = list(map(sub, integers[1:], integers))
    lowest = min(steps, default=0)
    if lowest:
        steps = [step - lowest for step in steps]
    common = gcd(*steps) or 1
    if common > 1:
        steps = [step // common for step in steps]
    highest = max(steps, default=0)
    code = next(code for code, limit in _CODES if highest < limit)
    return Column(integers[0], lowest, common, code, _shuffled(array(code, steps)))


def _integers(column: Column) -> list[int]:
    lowest, common, steps = column.lowest, column.step, _unshuffled(column.data, column.code)
    if not any(steps):
        return list(accumulate(repeat(lowest, len(steps)), initial=column.first))
    return list(accumulate([lowest + common * step for step in steps], initial=column.first))


def _shuffled(numbers: array[Any]) -> bytes:
    """Transpose the bytes: the lowest byte of every number, then the next, and so on."""
    if sys.byteorder == "big":
        numbers.byteswap()
    data, size = numbers.tobytes(), numbers.itemsize
    return data if size == 1 else b"".join(data[at::size] for at in range(size))


def _unshuffled(data: bytes, code: str) -> array[Any]:
    numbers = array(code)
    size, count = numbers.itemsize, len(data) // numbers.itemsize
    if size > 1:
        ordered = bytearray(len(data))
        for at in range(size):
            ordered[at::size] = data[at * count : (at + 1) * count]
        data = bytes(ordered)
    numbers.frombytes(data)
    if sys.byteorder == "big":
        numbers.byteswap()
    return numbers
