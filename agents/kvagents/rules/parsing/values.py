"""The values of actions: constants, ``{expr: ...}`` and ``{template: ...}``, also inside maps and lists. Pure."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from datetime import datetime
from itertools import pairwise
from typing import Any, Final

from kvagents.framework.planning.expression import Expression
from kvnode.model.units import conversion

UNAVAILABLE: Final = "unavailable"
"""A template shows this for a value that is missing, stale or lost."""
PLACEHOLDER: Final = re.compile(r"\{\{(.{1,1024}?)\}\}", re.DOTALL)
_DEGREES: Final = re.compile(r"\s?(°[CF])\b")
TIME_FORMAT: Final = re.compile(r"(?:%-?[aAbBdHIjmMpSuVwyYZz][^%{}]*)+")
"""The formats of ``strftime`` that a placeholder may have, such as ``%H:%M``."""


@dataclass(frozen=True, slots=True)
class Clock:
    """The local time in a template. Like the expression `hour`, it needs a zone and a clock that is set."""

    format: str
    hour: Expression


@dataclass(frozen=True, slots=True)
class Degrees:
    """A temperature in a template that is `stored` in one unit and `shown` in the other."""

    value: Expression
    stored: str
    shown: str


@dataclass(frozen=True, slots=True)
class Template:
    """Text with expressions between its pieces: ``It is {{ temp }} °C``."""

    pieces: tuple[str | Expression | Clock | Degrees, ...]
    text: str = ""


def read_value(given: Any, parse: Callable[[Any], Expression]) -> Any:
    """Replace the expressions and templates in a value with their parsed forms."""
    if isinstance(given, list):
        return [read_value(item, parse) for item in given]
    if not isinstance(given, dict):
        return given
    if given.keys() == {"expr"}:
        return parse(given["expr"])
    if given.keys() == {"template"} and isinstance(given["template"], str) and PLACEHOLDER.search(given["template"]):
        pieces = enumerate(PLACEHOLDER.split(given["template"]))
        parsed = (_placeholder(piece.strip(), parse) if index % 2 else piece for index, piece in pieces)
        return Template(tuple(parsed), given["template"])
    return {key: read_value(item, parse) for key, item in given.items()}


def _placeholder(text: str, parse: Callable[[Any], Expression]) -> Expression | Clock:
    return Clock(text, parse("hour")) if TIME_FORMAT.fullmatch(text) else parse(text)


def with_degrees(value: Any, unit_of: Callable[[Expression], str | None], preferred: str | None) -> Any:
    """Convert the temperatures in templates to the unit that follows them, or to the `preferred` one."""
    if isinstance(value, list):
        return [with_degrees(item, unit_of, preferred) for item in value]
    if isinstance(value, dict):
        return {key: with_degrees(item, unit_of, preferred) for key, item in value.items()}
    if not isinstance(value, Template):
        return value
    pieces = list(value.pieces)
    for at, (piece, after) in enumerate(pairwise(value.pieces)):
        written = _DEGREES.match(after) if isinstance(after, str) else None
        if written is None or not isinstance(piece, Expression):
            continue
        stored = unit_of(piece)
        shown = preferred or written[1]
        if stored is not None and (stored == shown or conversion(stored, shown)):
            pieces[at] = piece if stored == shown else Degrees(piece, stored, shown)
            pieces[at + 1] = written.string.replace(written[1], shown, 1)
    return Template(tuple(pieces), value.text)


def expressions_in(value: Any) -> Iterator[Expression]:
    """Yield the expressions of a parsed value."""
    if isinstance(value, Expression):
        yield value
    elif isinstance(value, Clock):
        yield value.hour
    elif isinstance(value, Degrees):
        yield value.value
    elif isinstance(value, Template):
        yield from expressions_in(list(value.pieces))
    elif isinstance(value, dict | list):
        for item in value.values() if isinstance(value, dict) else value:
            yield from expressions_in(item)


def filled(value: Any, evaluate: Callable[[Expression], Any], unknown: type[Exception], local: datetime) -> Any:
    """Compute a parsed value. `evaluate` raises `unknown`, which a template tolerates for a plain name."""

    def text_of(piece: str | Expression | Clock | Degrees) -> str:
        if isinstance(piece, str):
            return piece
        if isinstance(piece, Clock):
            evaluate(piece.hour)
            return local.strftime(piece.format)
        expression = piece.value if isinstance(piece, Degrees) else piece
        try:
            result = evaluate(expression)
        except unknown:
            if expression.used != {expression.text}:
                raise
            return UNAVAILABLE
        if isinstance(piece, Degrees) and type(result) in (int, float):
            convert = conversion(piece.stored, piece.shown) or float
            return f"{round(convert(result), 1):zg}"
        if isinstance(result, bool):
            return str(result).lower()
        return str(round(result, 9) if isinstance(result, float) else result)

    if isinstance(value, Expression):
        return evaluate(value)
    if isinstance(value, Template):
        return "".join(map(text_of, value.pieces))
    if isinstance(value, list):
        return [filled(item, evaluate, unknown, local) for item in value]
    if isinstance(value, dict):
        return {key: filled(item, evaluate, unknown, local) for key, item in value.items()}
    return value
