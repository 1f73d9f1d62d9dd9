"""Works out the number that a device gets, if its bus cannot carry every number. Pure."""

from __future__ import annotations

import math
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, Final

from kvagents.framework.errors import Failed
from kvagents.framework.planning.convert import Converter
from kvagents.framework.planning.deadband import is_number

SINGLE_PRECISION: Final = 1e-6

Round = Callable[[float], Any]
"""Returns a raw number as the bus carries it, or None if that is not known. Raises Failed if it does not fit."""


def as_written(raw: Any, rounds: Round) -> Any:
    """Return a raw value as the bus carries it. The noise of floating point does not count as rounding."""
    if not is_number(raw):
        return raw
    try:
        written = rounds(raw)
    except Failed:
        return raw  # the write reports that
    if not is_number(written) or math.isclose(raw, written, rel_tol=SINGLE_PRECISION):
        return raw
    return written


@dataclass(frozen=True, slots=True)
class Rounding:
    """The rounding of one output, in the tree's units."""

    converter: Converter
    rounds: Round

    def of(self, value: Any) -> Any:
        """Return the value that is written for `value`."""
        if not is_number(value):
            return value
        try:
            raw = self.converter.to_device(value)
            written = as_written(raw, self.rounds)
            return value if written is raw else self.converter.to_tree(written)
        except Failed:
            return value
