"""Converts between device values and tree values. Pure.

A reading passes through ``table``, ``scale``, ``offset``, ``expr`` and ``digits``, in this order; each is optional. A
command passes through ``inverse``, and then ``offset``, ``scale`` and ``table`` are undone.

A table is either a lookup map or a list of number pairs. Values are interpolated between the pairs, and clamped beyond
the first and the last::

    {"table": {"0": "shut", "1": "open"}}
    {"table": [[4, 0], [20, 2.5]], "digits": 2}
"""

from __future__ import annotations

import math
import re
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from itertools import pairwise
from typing import Any, Final

from kvagents.framework.errors import Failed, shown
from kvagents.framework.planning.expression import Expression, ExpressionError
from kvnode.data.text.scalars import unpadded
from kvnode.model.kinds import kinds
from kvnode.model.literals import Domain, Misfit, word_of
from kvnode.model.units import unit_in_force

_ATTRIBUTES: Final = frozenset({"table", "scale", "offset", "expr", "digits", "inverse"})
"""The attributes that this module reads."""

MAX_BITS: Final = 64
"""The largest integer size. No device reads more, and huge integers would overflow a float."""

Curve = tuple[tuple[float, float], ...]


class ConversionError(Failed):
    """A value cannot be converted."""

    def __init__(self, message: str) -> None:
        super().__init__("conversion", message)


class AttributeProblem(ValueError):
    """An invalid attribute `key`. The message is one line."""

    def __init__(self, key: str, message: str) -> None:
        super().__init__(message)
        self.key = key


@contextmanager
def attribute_errors(key: str, subject: str = "") -> Iterator[None]:
    """Turn a ValueError into a problem of the attribute `key`, whose message begins with `subject`."""
    try:
        yield
    except ValueError as error:
        raise AttributeProblem(key, f"{subject}: {error}" if subject else str(error)) from None


@dataclass(frozen=True, slots=True)
class Converter:
    """A conversion and its inverse. Both raise :class:`ConversionError`."""

    pairs: tuple[tuple[str, Any], ...] = ()
    curve: Curve = ()
    scale: float = 1.0
    offset: float = 0.0
    expr: Expression | None = None
    digits: int | None = None
    inverse: Expression | None = None
    takes_text: bool = field(default=True, compare=False)
    """False if the device takes no text, so that a command such as ``050`` can only be a number."""

    def to_tree(self, raw: Any) -> Any:
        """Convert a device value to a tree value."""
        value = raw
        if self.pairs:
            value = _look_up(dict(self.pairs), _key(value))
        if self.curve:
            value = _interpolate(self.curve, _number(value))
        if self.is_linear:
            value = _scaled(_number(value), self.scale) + self.offset
        value = _evaluated(self.expr, value)
        return value if self.digits is None else _rounded(_number(value), self.digits)

    def to_device(self, value: Any) -> Any:
        """Convert a tree value to a device value."""
        if self._wants_number(value):
            value = unpadded(value)
        raw = _evaluated(self.inverse, value)
        if self.is_linear:
            raw = _whole((_number(raw) - self.offset) / self.scale)
        if self.curve:
            raw = _interpolate(tuple(sorted((y, x) for x, y in self.curve)), _number(raw))
        if self.pairs:
            table = {_key(y): x for x, y in self.pairs}
            is_word = _key(raw) not in table and _key(word_of(raw)) in table.keys() & {"true", "false"}
            raw = _typed(_look_up(table, _key(word_of(raw) if is_word else raw)))
        return raw

    def _wants_number(self, command: Any) -> bool:
        """Return False if a command such as ``050`` may be meant as text."""
        if self.pairs:
            return command not in self.results
        calculates = self.is_linear or bool(self.curve) or self.inverse is not None
        return calculates or not self.takes_text

    @property
    def results(self) -> tuple[Any, ...]:
        """The values that a lookup table gives the tree. Empty if they are converted further."""
        return () if self.is_linear or self.expr is not None else tuple(value for _, value in self.pairs)

    @property
    def options(self) -> tuple[str, ...]:
        """The texts of a table that yields nothing but texts."""
        return tuple(dict.fromkeys(self.results)) if all(isinstance(one, str) for one in self.results) else ()

    @property
    def is_linear(self) -> bool:
        """True if the conversion scales or shifts the value."""
        return self.scale != 1.0 or self.offset != 0.0


IDENTITY: Final = Converter()


def read_converter(attributes: Mapping[str, Any], *, both_ways: bool, takes_text: bool = True) -> Converter:
    """Build the converter for these attributes. With `both_ways`, it must be invertible.

    Unless the device `takes_text`, a table's keys such as ``0xFF`` and ``on`` are sent as what they mean.
    The schema has already checked the types. Raises :class:`AttributeProblem` for other mistakes.
    """
    if _ATTRIBUTES.isdisjoint(attributes):
        return IDENTITY if takes_text else Converter(takes_text=False)
    scale = float(attributes.get("scale", 1.0))
    if scale == 0.0:
        raise AttributeProblem("scale", "0 would make all values equal; expected a factor such as 0.1")
    pairs, curve = _read_table(attributes.get("table"), both_ways)
    domain = domain_of(attributes)
    if domain.type in ("boolean", "number") and attributes.keys().isdisjoint({"scale", "offset", "expr"}):
        with suppress(Misfit):  # the plan reports it
            pairs = tuple((key, domain.fit(value) if isinstance(value, str) else value) for key, value in pairs)
    elif not attributes.keys().isdisjoint({"scale", "offset"}):
        pairs = tuple((key, unpadded(value)) for key, value in pairs)
    keys = {key for key, _ in pairs}
    meant = tuple((_meant(key), value) for key, value in pairs if _meant(key) not in keys)
    pairs = meant + pairs if takes_text else pairs + meant  # a command takes the last key that has its value
    expr, inverse = _read_expression(attributes, "expr"), _read_expression(attributes, "inverse")
    if both_ways and expr is not None and inverse is None:
        raise AttributeProblem(
            "inverse", "values also go to the device, so expr needs an inverse, such as value * 10 for value / 10"
        )
    return Converter(
        pairs=pairs,
        curve=curve,
        scale=scale,
        offset=float(attributes.get("offset", 0.0)),
        expr=expr,
        digits=attributes.get("digits"),
        inverse=inverse,
        takes_text=takes_text,
    )


def from_celsius(converter: Converter, unit: str | None) -> Converter:
    """Return the converter for a device that measures in °C. A binding in °F converts, unless it does so itself."""
    if unit != "°F" or converter != Converter(offset=converter.offset, digits=converter.digits):
        return converter
    digits = 2 if converter.digits is None else converter.digits
    return Converter(scale=1.8, offset=32 + converter.offset, digits=digits)


def domain_of(attributes: Mapping[str, Any]) -> Domain:
    """Return the values that the attributes ``kind`` and ``unit`` allow."""
    kind = kinds().get(attributes.get("kind", ""))
    return Domain(kind, unit_in_force(kind.unit if kind else None, attributes.get("unit")))


def _meant(key: str) -> str:
    """Return the key for the number or boolean that a key such as ``0xFF`` or ``on`` stands for."""
    if re.fullmatch(r"0x[0-9a-f]{1,16}|0b[01]{1,64}", key, re.IGNORECASE):
        return str(int(key, 0))
    return key if word_of(key) is None else _key(word_of(key))


def _read_expression(attributes: Mapping[str, Any], key: str) -> Expression | None:
    text = attributes.get(key)
    with attribute_errors(key):
        return None if text is None else Expression(text)


def _read_table(table: Any, both_ways: bool) -> tuple[tuple[tuple[str, Any], ...], Curve]:
    if table is None:
        return (), ()
    if isinstance(table, Mapping):
        pairs = tuple((str(key), value) for key, value in table.items())
        if both_ways and len({_key(value) for _, value in pairs}) < len(pairs):
            raise AttributeProblem("table", "values also go to the device, so no two entries may have the same value")
        return pairs, ()
    curve = tuple((float(x), float(y)) for x, y in table)
    if any(b[0] <= a[0] for a, b in pairwise(curve)):
        raise AttributeProblem(
            "table", "the first numbers of the pairs must rise from pair to pair, as in [[0, 0], [10, 100]]"
        )
    steps = {math.copysign(1, b[1] - a[1]) if b[1] != a[1] else 0.0 for a, b in pairwise(curve)}
    if both_ways and (len(steps) > 1 or 0.0 in steps):
        raise AttributeProblem(
            "table", "values also go to the device, so the second numbers must only rise or only fall"
        )
    return (), curve


def _key(value: Any) -> str:
    """Format a value as a map key: true, 3, 2.5, text."""
    if isinstance(value, bool):
        return "true" if value else "false"
    if isinstance(value, int) and value.bit_length() > MAX_BITS:
        return shown(value)
    return f"{value:g}" if isinstance(value, float) else str(value)


def _typed(key: str) -> Any:
    """The inverse of :func:`_key`."""
    if key in ("true", "false"):
        return key == "true"
    try:
        return _whole(float(key))
    except ValueError:
        return key


def _look_up(table: Mapping[str, Any], key: str) -> Any:
    if key not in table:
        raise ConversionError(f"the table has no entry for {key}; it has {', '.join(table)}"[:200])
    return table[key]


def _interpolate(curve: Curve, x: float) -> float:
    if x <= curve[0][0]:
        return curve[0][1]
    for (x0, y0), (x1, y1) in pairwise(curve):
        if x <= x1:
            return y0 + (y1 - y0) * (x - x0) / (x1 - x0)
    return curve[-1][1]


def _number(value: Any) -> float:
    if isinstance(value, float) and math.isfinite(value):
        return value
    if isinstance(value, int) and value.bit_length() <= MAX_BITS:
        return value
    raise ConversionError(f"{shown(value)} is not a number that can be converted")


def _scaled(value: float, scale: float) -> float:
    """Multiply by `scale`, dividing where that is exact: 2301 * 0.1 is 230.10000000000002, but 2301 / 10 is 230.1."""
    parts = round(1 / scale) if abs(scale) < 1 else 0
    return value / parts if parts and 1 / parts == scale else value * scale


def _evaluated(expression: Expression | None, value: Any) -> Any:
    try:
        return value if expression is None else expression(value)
    except ExpressionError as error:
        raise ConversionError(str(error)) from None


def _rounded(value: float, digits: int) -> float:
    return round(value) if digits == 0 else round(float(value), digits) + 0.0


def _whole(value: float) -> float:
    """Convert a whole float to an integer, as devices expect."""
    return int(value) if value.is_integer() and abs(value) < 2**53 else value
