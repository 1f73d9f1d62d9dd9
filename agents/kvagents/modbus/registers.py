"""Register encodings: data types, byte orders and bits. Pure.

A device has four tables: *coils* and *holding* registers are writable, *discrete* inputs and *input* registers are not.
Coils and discrete inputs are single bits; registers have 16 bits. Multi-register values come in any word and byte
order, named after the order in which the bytes of 0x0A0B0C0D are sent. The standard order is ``abcd``.
"""

from __future__ import annotations

import math
import struct
from collections.abc import Sequence
from dataclasses import dataclass
from enum import StrEnum
from typing import Any, Final

from kvagents.framework import Failed, shown

LAST_ADDRESS: Final = 0xFFFF
BITS: Final = 16
ALL_BITS: Final = 0xFFFF


class Table(StrEnum):
    """One of the four tables of a device."""

    HOLDING = "holding"
    INPUT = "input"
    COIL = "coil"
    DISCRETE = "discrete"

    @property
    def has_bits(self) -> bool:
        """True if it has single bits, not registers."""
        return self in (Table.COIL, Table.DISCRETE)

    @property
    def is_writable(self) -> bool:
        """True if the protocol has requests to write to it."""
        return self in (Table.HOLDING, Table.COIL)


TABLE_OF_FUNCTION: Final = {
    1: Table.COIL,
    2: Table.DISCRETE,
    3: Table.HOLDING,
    4: Table.INPUT,
    5: Table.COIL,
    6: Table.HOLDING,
    15: Table.COIL,
    16: Table.HOLDING,
    22: Table.HOLDING,
}
ORDERS: Final = ("abcd", "cdab", "badc", "dcba")
_FORMATS: Final = {
    "u16": ">H",
    "s16": ">h",
    "u32": ">I",
    "s32": ">i",
    "u64": ">Q",
    "s64": ">q",
    "f32": ">f",
    "f64": ">d",
}


class ValueProblem(Failed):
    """A value does not fit into its registers, or they do not hold one."""

    def __init__(self, message: str) -> None:
        super().__init__("bad_value", message)


@dataclass(frozen=True, slots=True)
class Register:
    """The location and encoding of a value.

    `length` is the number of registers of a string. `bit` selects `width` bits of a register, from that one upwards; 0
    is the lowest.
    `needs_multiple` means that the device takes only the functions that write several values, 15 and 16.
    """

    unit: int
    table: Table
    address: int
    type: str = "u16"
    order: str = "abcd"
    bit: int | None = None
    length: int = 1
    needs_multiple: bool = False
    width: int = 1

    @property
    def size(self) -> int:
        """The number of registers or bits that the value occupies."""
        if self.type in _FORMATS:
            return struct.calcsize(_FORMATS[self.type]) // 2
        return self.length if self.type == "text" else 1

    @property
    def end(self) -> int:
        """The first address after the value."""
        return self.address + self.size

    @property
    def mask(self) -> int:
        """The bits of its register that belong to the value."""
        if self.table.has_bits or (self.bit is None and self.type != "bit"):
            return ALL_BITS
        return ((1 << self.width) - 1) << (self.bit or 0)

    def placed(self, words: Sequence[int]) -> list[int]:
        """Shift an encoded value to its bits of the register."""
        return [word << (self.bit or 0) for word in words]

    def __str__(self) -> str:
        return f"{self.table.value} {self.address} of unit {self.unit}"

    def decode(self, words: Sequence[int]) -> Any:
        """Decode these registers. Return None for a float that represents no value."""
        if self.table.has_bits:
            return bool(words[0])
        if self.type == "bit":
            return bool(words[0] >> (self.bit or 0) & 1)
        if self.bit is not None:
            field = (words[0] & self.mask) >> self.bit
            is_negative = self.type == "s16" and field >> (self.width - 1)
            return field - (1 << self.width) if is_negative else field
        data = _to_bytes(_arranged(words, self.order))
        if self.type == "text":
            return _to_text(data)
        value = struct.unpack(_FORMATS[self.type], data)[0]
        return None if isinstance(value, float) and not math.isfinite(value) else value

    def encode(self, value: Any) -> list[int]:
        """Encode a value as registers, or bits as if they were the lowest. Raises :class:`ValueProblem`."""
        if self.type == "bit":
            if not isinstance(value, (bool, int, float)) or value not in (0, 1):
                raise ValueProblem(f"{self}: expected true or false, not {shown(value)}")
            return [int(value)]
        if self.bit is not None:
            return [self._field(value)]
        data = self._text(value) if self.type == "text" else self._number(value)
        return _arranged([high << 8 | low for high, low in zip(data[::2], data[1::2], strict=True)], self.order)

    def _field(self, value: Any) -> int:
        (number,) = struct.unpack(_FORMATS[self.type], self._number(value))
        count = 1 << self.width
        lowest = -count // 2 if self.type == "s16" else 0
        if not lowest <= number < lowest + count:
            raise ValueProblem(f"{self}: {shown(value)} does not fit into {self.width} bits")
        return int(number % count)

    def _text(self, value: Any) -> bytes:
        data = value.encode() if isinstance(value, str) else b""
        if not isinstance(value, str) or len(data) > 2 * self.length:
            raise ValueProblem(f"{self}: expected a text of at most {2 * self.length} bytes, not {shown(value)}")
        return data.ljust(2 * self.length, b"\0")

    def _number(self, value: Any) -> bytes:
        if not isinstance(value, (bool, int, float)) or (isinstance(value, float) and not math.isfinite(value)):
            raise ValueProblem(f"{self}: expected a number, not {shown(value)}")
        try:
            return struct.pack(_FORMATS[self.type], value if self.type[0] == "f" else round(value))
        except (struct.error, OverflowError):
            raise ValueProblem(f"{self}: {shown(value)} does not fit into {self.type}") from None


def _arranged(words: Sequence[int], order: str) -> list[int]:
    """Convert between byte orders, in either direction: each order is its own inverse."""
    found = list(words)
    if order in ("cdab", "dcba"):
        found.reverse()
    if order in ("badc", "dcba"):
        found = [(word & 0xFF) << 8 | word >> 8 for word in found]
    return found


def _to_bytes(words: Sequence[int]) -> bytes:
    return struct.pack(f">{len(words)}H", *words)


def _to_text(data: bytes) -> str:
    """Decode a string. Devices pad with zeros or spaces, and not all use UTF-8."""
    data = data.partition(b"\0")[0]
    try:
        return data.decode().strip()
    except UnicodeDecodeError:
        return data.decode("latin-1").strip()
