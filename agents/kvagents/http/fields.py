"""Selects values and forecasts from a JSON document. Pure."""

from __future__ import annotations

import math
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from datetime import tzinfo
from itertools import takewhile
from typing import Any, Final

from kvagents.framework import Converter, Failed, shown
from kvagents.http.forecast import MAX_SLOTS, Forecast, Timing, parse_times, resample

Field = tuple[str, ...]
"""Keys and list indexes. ``*`` stands for every element of a list or map, ``~`` for every key of a map."""

_WILDCARDS: Final = ("*", "~")
MAX_DEPTH: Final = 32
SIGNIFICANT_DIGITS: Final = 10
"""Forecasts are rounded to this, which removes the noise of averaging and scaling."""


def parse_field(given: str | Sequence[str | int]) -> Field:
    """A field from dotted text, or from a list if its keys contain dots."""
    if isinstance(given, str):
        return tuple(filter(None, given.removeprefix("$.").replace("[", ".").replace("]", "").split(".")))
    return tuple(map(str, given))


def select(document: Any, field: Field) -> list[Any]:
    """Everything that the field matches. A missing key gives None, which keeps parallel lists aligned."""
    found = [document]
    for name in field:
        found = [child for parent in found for child in _children(parent, name)]
    return found


def _children(parent: Any, name: str) -> list[Any]:
    if isinstance(parent, dict):
        if name == "*":
            return list(parent.values())
        return list(parent) if name == "~" else [parent.get(name)]
    if name in _WILDCARDS:
        return parent if isinstance(parent, list) else []
    if isinstance(parent, list) and name.removeprefix("-").isdecimal() and -len(parent) <= int(name) < len(parent):
        return [parent[int(name)]]
    return [None]


def leaves(document: Any, above: Field = ()) -> Iterator[tuple[Field, Any]]:
    """The fields of a document with their values. A list is represented by its first element."""
    if not document or not isinstance(document, (dict, list)) or len(above) >= MAX_DEPTH:
        yield above, document
    elif isinstance(document, list):
        yield from leaves(document[0], (*above, "*" if len(document) > 1 else "0"))
    else:
        for key, child in document.items():
            yield from leaves(child, (*above, key))


@dataclass(frozen=True, slots=True)
class Selector:
    """Where a value is in a reply. With `time` it is a forecast."""

    field: Field
    time: Field | None = None
    timing: Timing = "start"
    step: int | None = None
    fill: float | None = None
    zone: tzinfo | None = None
    numeric: bool = False
    factor: float = 1.0
    """Converts a built-in service's unit to that of the tree, before the user's conversion."""
    minimum: float = -math.inf

    def read(self, document: Any, converter: Converter, now: float) -> Any:
        """The converted value, or a :class:`Forecast`. Raises :class:`Failed`."""
        if self.time is not None:
            forecast = self._forecast(_column(document, self.time), _column(document, self.field), now)
            values = (_number(converter.to_tree(value)) for value in forecast.values)
            return replace(forecast, values=tuple(float(f"{value:.{SIGNIFICANT_DIGITS}g}") for value in values))
        fixed = tuple(takewhile(lambda name: name not in _WILDCARDS, self.field))
        (value,) = select(document, fixed)
        if value is None:  # an empty list is a value, a missing one is not
            raise self._missing()
        if fixed != self.field:
            value = select(document, self.field)
        return converter.to_tree(_number(value) if self.numeric else value)

    def is_null(self, document: Any) -> bool:
        """Return True if the reply has the field of a plain value, or a map on the way to it, and gives it as null."""
        if self.time is not None or not set(self.field).isdisjoint(_WILDCARDS):
            return False
        for depth, name in enumerate(self.field):
            (parent,) = select(document, self.field[:depth])
            if isinstance(parent, dict) and name in parent and parent[name] is None:
                return True
        return False

    def _forecast(self, times: list[Any], values: list[Any], now: float) -> Forecast:
        if all(value is None for value in values):
            raise self._missing()
        if len(times) != len(values):
            raise Failed("bad_reply", f"the reply has {len(times)} times for {len(values)} values")
        if len(values) > MAX_SLOTS:
            raise Failed("too_large", f"the reply has {len(values)} values, the limit is {MAX_SLOTS}")
        numbers = (None if value is None else max(_number(value) * self.factor, self.minimum) for value in values)
        samples = dict(zip(parse_times(times, self.zone), numbers, strict=True))
        return resample(samples, self.timing, now, self.step, self.fill)

    def _missing(self) -> Failed:
        return Failed("no_data", f"the reply has no value at {shown('.'.join(self.field))}")


def _column(document: Any, field: Field) -> list[Any]:
    found = select(document, field)
    return found[0] if len(found) == 1 and isinstance(found[0], list) else found


def _number(value: Any) -> float:
    try:
        number = float(value)
    except (ValueError, TypeError, OverflowError):
        number = math.nan
    if not math.isfinite(number):
        raise Failed("bad_reply", f"expected a number, not {shown(value)}")
    return number
