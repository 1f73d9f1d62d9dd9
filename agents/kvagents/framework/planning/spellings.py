"""Reduces the spellings of a command to the form in which devices report that value. Pure."""

from __future__ import annotations

import re
from typing import Any, Final

from kvagents.framework.planning.deadband import is_number
from kvnode.data.text.scalars import is_zero_padded, plain_scalar, unpadded
from kvnode.model.literals import word_of

CHANNELS: Final = ("red", "green", "blue")
_HEX_COLOUR: Final = re.compile("#[0-9a-fA-F]{6}")


def as_colour(value: Any) -> Any:
    """Turn ``#rrggbb``, or a list of three, into a map of red, green and blue. Any other value stays as it is."""
    if isinstance(value, str) and _HEX_COLOUR.fullmatch(value):
        return dict(zip(CHANNELS, bytes.fromhex(value[1:]), strict=True))
    if isinstance(value, (list, tuple)) and len(value) == len(CHANNELS):
        return dict(zip(CHANNELS, value, strict=True))
    return value


def spelled_like(command: Any, reading: Any) -> Any:
    """Return a command in the type of a reading: ``#ff0000`` as a map, ``on`` as true, or 2 as the option ``"2"``."""
    if isinstance(reading, dict):
        return as_colour(command)
    if isinstance(reading, bool) and word_of(command) is not None:
        return word_of(command)
    if isinstance(reading, bool | int | float) and is_zero_padded(command):
        return unpadded(command)
    if is_number(reading) and isinstance(command, str):
        return plain_scalar(command)
    if isinstance(reading, str) and command is not None and unpadded(plain_scalar(reading)) == command:
        return reading
    return command
