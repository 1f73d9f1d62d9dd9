"""Plain scalars of YAML 1.2, core schema (YAML 1.2.2, section 10.3.2): null, a boolean, a number, or text.

So ``on``, ``12:30``, ``1_000`` and ``2026-01-01``, which YAML 1.1 reads as other types, are text.

Unlike in YAML, a whole number with leading zeros is text too, since it is usually a PIN, a postcode or a serial number.
Code that knows that a number is wanted calls :func:`unpadded`.
"""

from __future__ import annotations

import re
from contextlib import suppress
from math import isinf
from typing import Any, Final

_CONSTANTS: Final[dict[str, bool | None]] = {
    "": None, "null": None, "Null": None, "NULL": None, "~": None,
    "true": True, "True": True, "TRUE": True,
    "false": False, "False": False, "FALSE": False,
}  # fmt: skip
_DECIMAL: Final = re.compile(r"[-+]?[0-9]+")
_ZERO_PADDED: Final = re.compile(r"[-+]?0[0-9]+")
_OCTAL: Final = re.compile(r"0o[0-7]+")
_HEX: Final = re.compile(r"0x[0-9a-fA-F]+")
_FLOAT: Final = re.compile(r"[-+]?(?:\.[0-9]+|[0-9]+(?:\.[0-9]*)?)(?:[eE][-+]?[0-9]+)?")
_INFINITY: Final = re.compile(r"[-+]?(?:\.inf|\.Inf|\.INF)")
_NAN: Final = re.compile(r"\.nan|\.NaN|\.NAN")


class ScalarError(ValueError):
    """A number that is out of range. The message is one line."""


def plain_scalar(text: str) -> str | int | float | bool | None:
    """Parse `text`, a single line without surrounding white space. Raises ScalarError."""
    if text in _CONSTANTS:
        return _CONSTANTS[text]
    if is_zero_padded(text):
        return text
    if _DECIMAL.fullmatch(text):
        return integer(text)
    if _OCTAL.fullmatch(text):
        return integer(text[2:], 8)
    if _HEX.fullmatch(text):
        return integer(text[2:], 16)
    if _FLOAT.fullmatch(text):
        return finite(text)
    if _INFINITY.fullmatch(text):
        return float(text.replace(".", "", 1))
    if _NAN.fullmatch(text):
        return float("nan")
    return text


def is_zero_padded(value: object) -> bool:
    """Return True for a text that is a whole number with leading zeros, such as ``0042``."""
    return isinstance(value, str) and _ZERO_PADDED.fullmatch(value) is not None


def unpadded(value: Any) -> Any:
    """Return the number that a text such as ``0042`` spells. Any other value stays as it is."""
    if is_zero_padded(value):
        with suppress(ScalarError):
            return integer(value)
    return value


def secret_scalar(text: str) -> str | int | float | bool | None:
    """Parse like :func:`plain_scalar`, but keep as text a number that would lose its spelling, such as ``1.50``."""
    try:
        value = plain_scalar(text)
    except ScalarError:
        return text
    if value is None or isinstance(value, bool):
        return value
    return value if str(value) == text else text


def integer(digits: str, base: int = 10) -> int:
    """Parse an integer. Raises ScalarError if it exceeds Python's digit limit."""
    try:
        return int(digits, base)
    except ValueError:
        raise ScalarError(f"an integer of {len(digits)} digits is too long") from None


def finite(digits: str) -> float:
    """Parse a float. Raises ScalarError on overflow."""
    number = float(digits)
    if isinf(number):
        raise ScalarError(f"the number {digits[:40]} does not fit a float")
    return number
