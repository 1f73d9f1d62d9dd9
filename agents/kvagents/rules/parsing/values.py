"""The values of actions: constants, ``{expr: ...}`` and ``{template: ...}``, also inside maps and lists. Pure."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from datetime import datetime
from typing import Any, Final

from kvagents.framework.planning.expression import Expression
from kvnode.model.literals import ANYTHING, Domain
from kvnode.model.locale import Locale
from kvnode.model.units import CELSIUS, DEGREES, FAHRENHEIT, is_known_unit

UNAVAILABLE: Final = "unavailable"
"""A template shows this for a value that is missing, stale or lost."""
PLACEHOLDER: Final = re.compile(r"\{\{(.{1,1024}?)\}\}", re.DOTALL)
_DEGREES: Final = re.compile(
    r"\s*(?:[°º] ?|(?:degrees?|deg|Grad) )?(?:(?P<celsius>C\b|[Cc]elsius|℃)|F\b|[Ff]ahrenheit|℉)"
)
_UNIT: Final = re.compile(r"\s*(?!in (?!of\b))([\w/]+|%)")
"""The word after a placeholder. In ``{{ rain }} in the garden``, it is not a unit."""
_UNIT_WORDS: Final = {"inches": "in", "gallons": "gal", "seconds": "s", "minutes": "min", "hours": "h", "Kelvin": "K"}
TIME_FORMAT: Final = re.compile(r"(?:%-?[aAbBdHIjmMpSuVwyYZz][^%{}]*)+")
"""The formats of ``strftime`` that a placeholder may have, such as ``%H:%M``."""


@dataclass(frozen=True, slots=True)
class Clock:
    """The local time in a template. Like the expression `hour`, it needs a zone and a clock that is set."""

    format: str
    hour: Expression


@dataclass(frozen=True, slots=True)
class Placeholder:
    """An expression in a template. A result that has been converted is shown with at most `digits` decimals."""

    value: Expression
    digits: int | None
    locale: Locale

    def text_of(self, result: Any) -> str:
        """Format the expression's result."""
        if isinstance(result, bool):
            return str(result).lower()
        if not isinstance(result, float):
            return str(result)
        text = str(round(result, 9)) if self.digits is None else f"{round(result, self.digits):z.15g}"
        return text.replace(".", self.locale.decimal_mark)


@dataclass(frozen=True, slots=True)
class Template:
    """Text with expressions between its pieces: ``It is {{ temp }} °C``."""

    pieces: tuple[str | Placeholder | Clock, ...]
    text: str = ""


def is_expression(given: Any) -> bool:
    """Return True for ``{expr: ...}``."""
    return isinstance(given, dict) and given.keys() == {"expr"}


@dataclass(frozen=True, slots=True)
class ValueReader:
    """Parses values whose templates are written for `locale`. The functions are those of the rule's ``Names``."""

    parse: Callable[[Any, Domain], Expression]
    is_temperature: Callable[[str, str], bool]
    locale: Locale

    def read(self, given: Any) -> Any:
        """Replace the expressions and templates in a value with their parsed forms."""
        match given:
            case list():
                return [self.read(item) for item in given]
            case {"expr": text} if len(given) == 1:
                return self.parse(text, ANYTHING)
            case {"template": str(text)} if len(given) == 1 and PLACEHOLDER.search(text):
                return self._template(text)
            case dict():
                return {key: self.read(item) for key, item in given.items()}
        return given

    def _template(self, text: str) -> Template:
        start, *rest = PLACEHOLDER.split(text)
        pieces: list[str | Placeholder | Clock] = [start]
        for inside, after in zip(rest[::2], rest[1::2], strict=True):
            pieces += self._placeholder(inside.strip(), after)
        return Template(tuple(pieces), text)

    def _placeholder(self, text: str, after: str) -> tuple[Placeholder | Clock, str]:
        """Parse a placeholder in the unit that comes `after` it. Both may change to the household's degrees."""
        if TIME_FORMAT.fullmatch(text):
            if text == "%H:%M" and self.locale.has_twelve_hours:
                text = "%-I:%M %p"
            return Clock(text, self.parse("hour", ANYTHING)), after
        unit = _unit_at_start(after)
        has_symbol = after.lstrip().startswith(CELSIUS)
        follows_locale = has_symbol or unit is None
        if self.locale.uses_fahrenheit and follows_locale and self.is_temperature(text, FAHRENHEIT):
            unit = FAHRENHEIT
            if has_symbol:
                after = after.replace(CELSIUS, FAHRENHEIT, 1)
        expression = self.parse(text, Domain(unit=unit))
        digits = None
        if expression.units.converts_result:
            digits = 1 if unit in DEGREES else 3
            if text.startswith("round("):
                digits = 9
        return Placeholder(expression, digits, self.locale), after


def _unit_at_start(text: str) -> str | None:
    if degrees := _DEGREES.match(text):
        return CELSIUS if degrees["celsius"] else FAHRENHEIT
    word = _UNIT.match(text)
    if word is None:
        return None
    unit = _UNIT_WORDS.get(word[1], word[1])
    return unit if is_known_unit(unit) else None


def expression_texts(given: Any) -> Iterator[str]:
    """Yield the expressions of a value that has not been parsed."""
    match given:
        case {"expr": text} if len(given) == 1:
            yield str(text)
        case {"template": str(text)} if len(given) == 1:
            for inside in map(str.strip, PLACEHOLDER.findall(text)):
                yield "hour" if TIME_FORMAT.fullmatch(inside) else inside
        case dict():
            yield from expression_texts(list(given.values()))
        case list():
            for item in given:
                yield from expression_texts(item)


def expressions_in(value: Any) -> Iterator[Expression]:
    """Yield the expressions of a parsed value."""
    if isinstance(value, Expression):
        yield value
    elif isinstance(value, Clock):
        yield value.hour
    elif isinstance(value, Placeholder):
        yield value.value
    elif isinstance(value, Template):
        yield from expressions_in(list(value.pieces))
    elif isinstance(value, dict | list):
        for item in value.values() if isinstance(value, dict) else value:
            yield from expressions_in(item)


def filled(value: Any, evaluate: Callable[[Expression], Any], unknown: type[Exception], local: datetime) -> Any:
    """Compute a parsed value. `evaluate` raises `unknown`, which a template tolerates for a plain name."""

    def text_of(piece: str | Placeholder | Clock) -> str:
        if isinstance(piece, str):
            return piece
        if isinstance(piece, Clock):
            evaluate(piece.hour)
            return local.strftime(piece.format)
        expression = piece.value
        try:
            result = evaluate(expression)
        except unknown:
            if expression.used != {expression.text}:
                raise
            return UNAVAILABLE
        return piece.text_of(result)

    if isinstance(value, Expression):
        return evaluate(value)
    if isinstance(value, Template):
        return "".join(map(text_of, value.pieces))
    if isinstance(value, list):
        return [filled(item, evaluate, unknown, local) for item in value]
    if isinstance(value, dict):
        return {key: filled(item, evaluate, unknown, local) for key, item in value.items()}
    return value
