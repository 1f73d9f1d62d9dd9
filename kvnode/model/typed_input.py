"""Decides what a text means that a person has typed into a field of a page. Pure.

The parser is that of ``kv set``: :func:`parse_value`, and then :meth:`Domain.fit`. A page adds what the person saw::

    meaning("21,5", Field(Domain.of(thermostat)))                   # 21.5
    meaning("70", Field(Domain.of(thermostat), shown_unit="°F"))    # 21
    meaning("1234", Field(type=Type.TEXT))                          # "1234"
    meaning("1.500", Field(type=Type.NUMBER, decimal_mark=","))     # Ambiguous: 1500 or 1.5
"""

from __future__ import annotations

import math
import re
from contextlib import suppress
from dataclasses import dataclass, replace
from enum import StrEnum
from typing import Any, Final, Self

from kvnode.data.text.scalars import unpadded
from kvnode.data.text.value_text import ValueTextError, parse_text, parse_value

from .kinds import kind
from .literals import ANYTHING, Domain, Misfit
from .units import CELSIUS, DEGREES, conversion

_GERMAN_WORDS: Final = {"an": True, "ein": True, "ja": True, "aus": False, "nein": False}
_NUMBER: Final = re.compile(r"(?P<sign>[-+]?) ?(?P<digits>[.,]?[0-9][0-9.,]*)(?P<rest>.*)")
_SPACED_GROUP: Final = re.compile(r"(?<=[0-9])[\s'\u2019](?=[0-9]{3}(?![0-9]))")
_DECIMAL: Final = re.compile(r"([0-9]*)(?:[.,]([0-9]*))?")
_GROUPED: Final = re.compile(r"([1-9][0-9]{0,2}([.,])[0-9]{3}(?:\2[0-9]{3})*)(?:(?!\2)[.,]([0-9]+))?")
_ADDRESS: Final = re.compile(r"[0-9]{1,3}(\.[0-9]{1,3}){3}")
_HALF_DEGREE: Final = 0.5
_QUOTED_CHARS: Final = 40


class Type(StrEnum):
    """The type of a value, as people tell types apart."""

    ANY = "any"
    NUMBER = "number"
    BOOLEAN = "boolean"
    TEXT = "text"
    JSON = "json"
    """A map, a list, or a tagged value such as a time."""

    @classmethod
    def of(cls, value: Any) -> Self:
        """The type of a stored value."""
        types = {type(None): "any", bool: "boolean", int: "number", float: "number", str: "text"}
        return cls(types.get(type(value), "json"))


class Ambiguous(Misfit):
    """A number such as 1.500, whose mark may separate thousands or decimals."""

    def __init__(self, text: str, choices: dict[str, float]) -> None:
        super().__init__(f"{text} may mean {' or '.join(f'{number:g}' for number in choices.values())}")
        self.choices: Final = choices
        """The numbers that it may mean, each by a text that means nothing else."""


@dataclass(frozen=True, slots=True)
class Field:
    """The values that a field takes, and the way in which the page shows them."""

    domain: Domain = ANYTHING
    type: Type = Type.ANY
    """The type of its value. It counts only if `domain` has none."""
    decimal_mark: str | None = "."
    """None if the reader's is unknown."""
    shown_unit: str | None = None
    """The unit of a number that is typed without one, if that is not the domain's."""
    states: tuple[str, ...] = ()
    """The words that are shown for false and true."""
    takes_json: bool = False
    """True if quoted text, a map, a list or null may replace a value of another type."""


def meaning(text: str, field: Field) -> Any:
    """Return the value to store for a text. Raises :class:`Misfit`, which may be :class:`Ambiguous`."""
    try:
        parse_text(text)
    except ValueTextError as error:
        raise Misfit(str(error)) from None
    wanted = field.domain.type or field.type
    if wanted == "text" or (wanted == "choice" and field.type is not Type.NUMBER):
        return _fitted(_unquoted(text), text, field)
    text = text.strip()
    if field.takes_json and (text[:1] in ("{", "[", '"') or text == "null"):
        return _parsed(text)
    if wanted == "number":
        return _number(text, field)
    if wanted in ("boolean", "event"):
        return _boolean(text, field)
    if wanted == "any":
        return _anything(text, field)
    value = _parsed(text)
    if wanted != "choice" and isinstance(value, str) and not text.startswith('"'):
        raise _misfit("JSON", text)
    return _fitted(value, text, field)


def _parsed(text: str) -> Any:
    try:
        return parse_value(text)
    except ValueTextError:
        raise _misfit("JSON", text) from None


def _unquoted(text: str) -> str:
    if text.startswith('"'):
        with suppress(ValueTextError):
            return str(parse_value(text))
    return text


def _fitted(value: Any, text: str, field: Field) -> Any:
    try:
        return field.domain.fit(value)
    except Misfit:
        if field.domain.options:
            raise _misfit(f"one of {', '.join(field.domain.options)}", text) from None
        raise


def _anything(text: str, field: Field) -> Any:
    """Read a text for a value without a type. A mark that occurs twice makes it a text, such as an address."""
    spelled = _NUMBER.fullmatch(text)
    repeats_a_mark = text.count(".") > 1 or text.count(",") > 1
    if spelled and not spelled["rest"] and not repeats_a_mark:
        with suppress(ValueTextError):
            if (plain := _plainly_spelled(text, field.decimal_mark)) is not None:
                return parse_value(plain)
    if text[:1] in ("{", "[", '"'):
        return _parsed(text)
    try:
        return parse_value(text) if text else text
    except ValueTextError:
        return text


def _boolean(text: str, field: Field) -> Any:
    words = _GERMAN_WORDS | {state.lower(): bool(index) for index, state in enumerate(field.states)}
    try:
        return Domain(field.domain.kind if field.domain.type == "boolean" else kind("switch")).fit(
            words.get(text.lower(), text)
        )
    except Misfit:
        false, true = field.states or ("off", "on")
        raise _misfit(f"{true} or {false}", text) from None


def _number(text: str, field: Field) -> float:
    domain = field.domain
    shown_unit = field.shown_unit or domain.unit
    plain = _plainly_spelled(text, field.decimal_mark) or text
    if shown_unit in DEGREES:
        plain = re.sub(r"(?i) ?°? ?([CF])$", lambda unit: f" °{unit[1].upper()}", plain).removesuffix("°").strip()
    to_stored = conversion(shown_unit, domain.unit, is_difference=domain.is_difference)
    unlimited = replace(domain, min=-math.inf, max=None, step=None)
    try:
        value = unpadded(parse_value(plain))
        number: float | None = unlimited.fit(to_stored(value) if to_stored else value)
    except (ValueTextError, Misfit):
        raise _misfit(f"a number in {shown_unit}" if shown_unit else "a number", text) from None
    if number is None or abs(number) == math.inf:
        raise _misfit("a number", text)
    if to_stored is not None and shown_unit in DEGREES and not plain.endswith(str(domain.unit)):
        number = _rounded(number, domain)
    return _within_limits(number, text, field)


def _plainly_spelled(text: str, decimal_mark: str | None) -> str | None:
    """Respell the number at the start of a text as ``kv set`` takes it. Return None if there is no such number."""
    spelled = _NUMBER.fullmatch(_SPACED_GROUP.sub("", text.replace("\u2212", "-")))
    if spelled is None or _ADDRESS.fullmatch(spelled["digits"]):
        return None
    sign, digits, rest = spelled.groups()
    as_decimal = as_grouped = None
    if decimal := _DECIMAL.fullmatch(digits):
        as_decimal = f"{sign}{decimal[1] or 0}" + (f".{decimal[2]}" if decimal[2] else "")
    if (grouped := _GROUPED.fullmatch(digits)) and (grouped[2] != decimal_mark or grouped[3]):
        as_grouped = sign + grouped[1].replace(grouped[2], "") + (f".{grouped[3]}" if grouped[3] else "")
    if as_decimal and as_grouped:
        raise Ambiguous(text, {as_grouped + rest: int(as_grouped), f"{as_decimal}0{rest}": float(as_decimal)})
    number = as_decimal or as_grouped
    return None if number is None else number + rest


def _rounded(number: float, domain: Domain) -> float:
    """Round a converted temperature to one that its point takes. Each whole °F has a half °C that is shown as it."""
    is_setpoint = domain.unit == CELSIUS and domain.kind is not None and domain.kind.name == "setpoint"
    if domain.step is None and not is_setpoint:
        return float(f"{number:.5g}")
    step = domain.step or _HALF_DEGREE
    start = (domain.min or 0) if domain.step else 0
    return float(f"{start + round((number - start) / step) * step:.12g}")


def _within_limits(number: float, text: str, field: Field) -> float:
    """Check a number, and name a broken limit in the unit that is shown."""
    domain = field.domain
    shown_unit = field.shown_unit or domain.unit
    to_shown = conversion(domain.unit, shown_unit, is_difference=domain.is_difference) or float

    def amount(limit: float) -> str:
        return f"{to_shown(limit):g}".replace(".", field.decimal_mark or ".") + (f" {shown_unit}" if shown_unit else "")

    if domain.min is not None and number < domain.min:
        raise _misfit(f"at least {amount(domain.min)}", text)
    if domain.max is not None and number > domain.max:
        raise _misfit(f"at most {amount(domain.max)}", text)
    try:
        return domain.within_limits(number)
    except Misfit as error:
        raise Misfit(re.sub(r"(?<=[0-9])\.(?=[0-9])", field.decimal_mark or ".", str(error))) from None


def _misfit(expected: str, text: str) -> Misfit:
    line = " ".join(text.split())
    if not line:
        return Misfit("the field is empty")
    return Misfit(f"expected {expected}, not “{line if len(line) <= _QUOTED_CHARS else line[:_QUOTED_CHARS] + '…'}”")
