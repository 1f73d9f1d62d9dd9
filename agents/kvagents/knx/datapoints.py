"""Data point types: conversion between telegram payloads and tree values. Pure.

=================== ==================================================================================
type                value
=================== ==================================================================================
1.x                 true or false
numbers             the number, in the unit of the type
10.001, 11.001      a text, ``07:30:00`` or ``2026-12-18``
19.001              a time
other structures    a map, such as ``{"red": 255, "green": 0, "blue": 0}``
lists of choices    the name of the choice in lower case, such as ``comfort``
=================== ==================================================================================

Importing xknx takes a fifth of a second, so the usual addresses and types are parsed without it.
"""

from __future__ import annotations

import re
from dataclasses import dataclass
from functools import lru_cache
from typing import TYPE_CHECKING, Any, Final, TypeAlias

from kvagents.framework import is_number
from kvnode.data.text.scalars import unpadded
from kvnode.model.kinds import Kind, kinds

if TYPE_CHECKING:
    from xknx.dpt.payload import DPTArray, DPTBinary

Payload: TypeAlias = "DPTArray | DPTBinary"

_THREE_LEVELS: Final = re.compile(r"(3[01]|[0-2]?[0-9])/([0-7])/(25[0-5]|2[0-4][0-9]|[01]?[0-9]?[0-9])")
_OF_DEVICES: Final = ("3.007", "3.008", "17.001", "18.001", "20.102", "232.600")
"""The usual types that no kind has: those of dimmers, blinds, scenes, thermostats and colours."""
_NUMBER: Final = re.compile(r"(?:DPS?T[- ]?)?(\d+)(?:[.-](\d+))?", re.IGNORECASE)
_TEXT: Final = "16"
_BINARY: Final = "1"
_USUAL: Final = {
    "1.001": "switch",
    "1.005": "problem",
    "1.018": "presence",
    "5.001": "percent",
    "9.001": "temperature",
    "14.076": None,
}
"""The default kind for types that several kinds share."""


def type_number(given: Any) -> str:
    """Normalize a type given as 9.001, 9.1, ``DPST-9-1``, or a name such as temperature. Raises ValueError.

    A JSON number has lost its trailing zeros, so 5.01 means 5.010.
    """
    return _type_number(f"{given:.3f}" if isinstance(given, float) else str(given).strip())


@lru_cache(512)
def _type_number(text: str) -> str:
    found = _NUMBER.fullmatch(text)
    if found is None:
        from xknx.dpt.dpt import DPTBase

        named = DPTBase.parse_transcoder(text) or DPTBase.parse_transcoder(text.lower().replace(" ", "_"))
        if named is None or named.dpt_main_number is None:
            raise ValueError(f"expected a data point type such as 9.001 or temperature, not {text!r}")
        return named.dpt_number_str()
    main, sub = found[1], found[2]
    number = str(int(main)) if sub is None else f"{int(main)}.{int(sub):03}"
    if main.lstrip("0") != _BINARY and number not in usual_types():
        from kvagents.knx.payloads import transcoder_of

        transcoder_of(number)
    return number


def usual_types() -> set[str]:
    """Return the types that are known to exist without asking xknx."""
    return {*_OF_DEVICES, *(kind.knx.type for kind in kinds().values() if kind.knx is not None)}


def address_number(text: str) -> int:
    """A group address, ``1/2/3``, ``1/234`` or a plain number, as its 16 bits. Raises ValueError."""
    if levels := _THREE_LEVELS.fullmatch(text):
        return int(levels[1]) << 11 | int(levels[2]) << 8 | int(levels[3])
    from xknx.exceptions import CouldNotParseAddress
    from xknx.telegram.address import GroupAddress

    try:
        return GroupAddress(text).raw
    except CouldNotParseAddress:
        raise ValueError(f"expected a group address such as 1/2/3, not {text!r}") from None


def address_pattern(text: str) -> str:
    """Check a pattern of group addresses, such as ``1/2/*`` or ``1/2/3-6``. Raises ValueError."""
    from xknx.exceptions import ConversionError
    from xknx.telegram.address import GroupAddress
    from xknx.telegram.address_filter import AddressFilter

    try:
        AddressFilter(text).match(GroupAddress(1))
    except (ConversionError, ConnectionError, ValueError):
        raise ValueError(f"expected group addresses such as 1/2/3, 1/2/* or 1/2/3-6, not {text!r}") from None
    return text


def address_text(number: int) -> str:
    """Format a group address with three levels."""
    return f"{number >> 11}/{number >> 8 & 7}/{number & 255}"


@lru_cache(512)
def kind_of(number: str) -> str | None:
    """Return the value kind for a type, or None if it is unknown or ambiguous."""
    if number in _USUAL:
        return _USUAL[number]
    found = [kind.name for kind in kinds().values() if kind.knx is not None and kind.knx.type == number]
    return found[0] if len(found) == 1 and kinds()[found[0]].type in ("number", "boolean", "text", "time") else None


@dataclass(frozen=True, slots=True)
class Datapoint:
    """A data point type. A number in the tree is ``payload * scale + offset``.

    `inverted` swaps true and false, and turns a percentage p into 100 - p.
    """

    number: str
    scale: float = 1
    offset: float = 0
    inverted: bool = False

    @classmethod
    def of(cls, number: str, kind: Kind | None = None, *, inverted: bool = False) -> Datapoint:
        """The type `number` for values of a kind."""
        if kind is None or kind.knx is None or kind.knx.type != number:
            return cls(number, inverted=inverted)
        return cls(number, kind.knx.scale, kind.knx.offset, inverted)

    @property
    def is_binary(self) -> bool:
        """True for the one-bit types."""
        return self.number.partition(".")[0] == _BINARY

    @property
    def is_text(self) -> bool:
        """True for the types that carry text."""
        return self.number.partition(".")[0] == _TEXT

    def decode(self, payload: Payload) -> Any:
        """Decode a payload. Raises ValueError."""
        if self.is_binary:
            if not isinstance(payload.value, int):
                raise ValueError(f"it has {len(payload.value)} bytes, not the one bit of type {self.number}")
            return bool(payload.value) != self.inverted
        from kvagents.knx.payloads import decoded

        value = decoded(self.number, payload)
        if isinstance(value, (int, float)) and not isinstance(value, bool):
            return self._inverted(value if (self.scale, self.offset) == (1, 0) else value * self.scale + self.offset)
        return value

    def encode(self, value: Any) -> Payload:
        """Encode a value. Raises ValueError."""
        from xknx.dpt.payload import DPTBinary

        from kvagents.knx.payloads import encoded

        if not self.is_text:
            value = unpadded(value)
        if self.is_binary:
            if not isinstance(value, (bool, int)) or value not in (0, 1):
                raise ValueError(f"expected true or false, not {value!r}")
            return DPTBinary(int(bool(value) != self.inverted))
        if is_number(value):
            value = self._inverted(value)
            if (self.scale, self.offset) != (1, 0):
                value = (value - self.offset) / self.scale
        return encoded(self.number, value)

    def _inverted(self, value: float) -> float:
        return 100 - value if self.inverted else value
