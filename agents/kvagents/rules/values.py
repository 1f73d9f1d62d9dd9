"""The values of actions: constants, ``{expr: ...}`` and ``{template: ...}``, also inside maps and lists. Pure."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any, Final

from kvagents.framework.planning.expression import Expression

UNAVAILABLE: Final = "unavailable"
"""A template shows this for a value that is missing, stale or lost."""
PLACEHOLDER: Final = re.compile(r"\{\{(.{1,1024}?)\}\}", re.DOTALL)


@dataclass(frozen=True, slots=True)
class Template:
    """Text with expressions between its pieces: ``It is {{ temp }} °C``."""

    pieces: tuple[str | Expression, ...]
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
        return Template(
            tuple(parse(piece.strip()) if index % 2 else piece for index, piece in pieces), given["template"]
        )
    return {key: read_value(item, parse) for key, item in given.items()}


def expressions_in(value: Any) -> Iterator[Expression]:
    """Yield the expressions of a parsed value."""
    if isinstance(value, Expression):
        yield value
    elif isinstance(value, Template):
        yield from expressions_in(list(value.pieces))
    elif isinstance(value, dict | list):
        for item in value.values() if isinstance(value, dict) else value:
            yield from expressions_in(item)


def filled(value: Any, evaluate: Callable[[Expression], Any], unknown: type[Exception]) -> Any:
    """Compute a parsed value. `evaluate` raises `unknown`, which a template tolerates for a plain name."""

    def text_of(piece: str | Expression) -> str:
        if isinstance(piece, str):
            return piece
        try:
            result = evaluate(piece)
        except unknown:
            if piece.used != {piece.text}:
                raise
            return UNAVAILABLE
        if isinstance(result, bool):
            return str(result).lower()
        return str(round(result, 9) if isinstance(result, float) else result)

    if isinstance(value, Expression):
        return evaluate(value)
    if isinstance(value, Template):
        return "".join(map(text_of, value.pieces))
    if isinstance(value, list):
        return [filled(item, evaluate, unknown) for item in value]
    if isinstance(value, dict):
        return {key: filled(item, evaluate, unknown) for key, item in value.items()}
    return value
