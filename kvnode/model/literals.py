"""Reads a value that a person has typed as the point needs it, or says why it does not fit. Pure.

Rules, bindings and house files all use this check, both when they are planned and when they run::

    Domain.of(lamp).fit("off")       # False
    Domain.of(power).fit("2 kW")     # 2000
    Domain.of(lamp).fit("ture")      # Misfit: expected on or off, not "ture"; did you mean true?
"""

from __future__ import annotations

import json
import math
import re
from dataclasses import dataclass, replace
from datetime import time
from typing import Any, Final, Self

from kvnode.data.checking.bounded_schema import shown as summary
from kvnode.data.text.scalars import is_zero_padded, unpadded
from kvnode.data.text.spelling import did_you_mean
from kvnode.data.text.times import DurationError, parse_duration

from .kinds import Kind
from .points import Point
from .times_of_day import DAY_S, read_time
from .units import conversion
from .week_reader import read_week, refuse_leftover
from .weeks import WEEK, Week

WORDS: Final = {"true": True, "on": True, "yes": True, "false": False, "off": False, "no": False}
UNUSED: Final = "unused"
"""The code of a warning about an attribute that has no effect."""
UNKNOWN_NAME: Final = "unknown_name"
"""The code of a warning about a name that matches nothing."""
MISFIT: Final = "value"
"""The error code of a value or comparison that does not fit its point."""
UNMATCHED: Final = "unmatched"
"""The error code of a selection, such as ``light in home``, that finds no point."""
TIME_OF_DAY: Final = "time_of_day"
_QUANTITY: Final = re.compile(r"([-+]?[0-9]{1,18})(?:(?:\.|,(?![0-9]{3}))([0-9]{1,18}))? *([^-+\s\d.,]\S*)?")
"""A comma before three digits is not read, because it may separate thousands."""
_ENDS: Final = {"open": 100, "closed": 0, "close": 0}
_ROUNDING: Final = 1e-6
FORMULA: Final = re.compile(r"[a-z_]\w*\s*[-+*/(<>]|[-+*/<>]\s*[a-z_]|^(not |!)")


class Misfit(ValueError):
    """A value that its point cannot take. The message is one line."""


def word_of(value: Any) -> bool | None:
    """Return the meaning of a boolean, or of a word such as ``on`` or ``No``. Return None for anything else."""
    if isinstance(value, str):
        return WORDS.get(value.strip().lower())
    return value if isinstance(value, bool) else None


def is_true(value: Any) -> bool:
    """Return the truth of a value in a condition."""
    return bool(value) and word_of(value) is not False


def literal_text(value: Any) -> str:
    """Format a value so that a text cannot be taken for a boolean or a number."""
    return json.dumps(value, ensure_ascii=False, default=lambda other: getattr(other, "text", "..."))


def time_of_day(value: Any) -> time | None:
    """Parse a time before 24:00, such as ``6:30``, ``06:30:00`` or ``6pm``. Return None for anything else."""
    if not isinstance(value, str):
        return None
    try:
        seconds = read_time(value)
    except ValueError:
        return None
    return time(seconds // 3600, seconds // 60 % 60, seconds % 60) if seconds < DAY_S else None


def quantity(text: str) -> tuple[float, str | None] | None:
    """Split ``2 kW`` or ``21,5`` into the number and its unit. Return None for other text."""
    found = _QUANTITY.fullmatch(text.strip())
    if found is None:
        return None
    whole, decimals, unit = found.groups()
    return float(f"{whole}.{decimals}") if decimals else int(whole), unit


@dataclass(frozen=True, slots=True)
class Domain:
    """The values that a point can have. One without a kind, a unit or options takes anything, unchanged."""

    kind: Kind | None = None
    unit: str | None = None
    options: tuple[str, ...] = ()
    min: float | None = None
    max: float | None = None
    step: float | None = None
    is_difference: bool = False
    """True for the change of a value, which converts between °C and °F without the offset."""

    @classmethod
    def of(cls, point: Point) -> Self:
        """The domain of a point."""
        return cls(point.kind, point.unit, point.options)

    @classmethod
    def for_writing(cls, point: Point) -> Self:
        """The values that may be written to a point. The limits of a device are left to its agent."""
        if point.source is not None:
            return cls(point.kind, point.unit, point.options, point.about.min, point.about.max, point.step)
        low, high = point.plain_limits
        return cls(point.kind, point.unit, point.options, low, high, point.step)

    @property
    def type(self) -> str | None:
        """The type of its values, named as in :class:`~.kinds.Kind`."""
        if self.options:
            return "choice"
        if self.kind is not None:
            return self.kind.type
        return "number" if self.unit or (self.min, self.max, self.step) != (None, None, None) else None

    def fit(self, value: Any) -> Any:
        """Return the value in the form that the point stores. Raises :class:`Misfit`."""
        if value is None:
            return None
        if self.kind is not None and self.kind.name == WEEK:
            return week_of(value, self).text
        if self.options:
            return self._option(value)
        if self.type == "boolean":
            return self._boolean(value)
        if self.type == "number":
            return self.within_limits(self._number(value))
        if self.type == "event" and word_of(value) is not None:
            return word_of(value)
        if self.kind is not None and self.kind.name == TIME_OF_DAY:
            if (found := time_of_day(value)) is None:
                raise _misfit("a time of day such as 06:30", value)
            return found.isoformat("seconds" if found.second else "minutes")
        return value

    def within_limits(self, number: float) -> float:
        """Return a number unchanged. Raises :class:`Misfit` if it is out of range, or between two steps."""
        if self.min is not None and not number >= self.min:
            raise _misfit(f"at least {self.min:g}", number)
        if self.max is not None and not number <= self.max:
            raise _misfit(f"at most {self.max:g}", number)
        if self.step is not None:
            steps = (number - (self.min or 0)) / self.step
            if not math.isfinite(steps) or abs(steps - round(steps)) > _ROUNDING:
                start = f" from {self.min:g}" if self.min else ""
                raise _misfit(f"steps of {self.step:g}{start}", number)
        return number

    def _option(self, value: Any) -> Any:
        if str(value) in self.options:
            return value
        meaning = word_of(value)
        for option in self.options:
            if option.lower() == str(value).strip().lower() or (meaning is not None and word_of(option) is meaning):
                return option
        if is_zero_padded(value) and str(unpadded(value)) in self.options:
            return unpadded(value)
        raise _misfit(f"one of {', '.join(self.options)}", value, did_you_mean(str(value), self.options))

    def _boolean(self, value: Any) -> bool:
        false, true = (self.kind and self.kind.states) or ("off", "on")
        words = {**WORDS, false: False, true: True, "0": False, "1": True}
        if isinstance(value, str) and value.strip().lower() in words:
            return words[value.strip().lower()]
        number = unpadded(value)
        if isinstance(number, (int, float)) and number in (0, 1):
            return bool(number)
        raise _misfit(f"{true} or {false}", value, did_you_mean(str(value), words))

    def _number(self, value: Any) -> Any:
        if isinstance(value, (int, float)) and not isinstance(value, bool):
            return value
        expected = f"a number in {self.unit}" if self.unit else "a number"
        is_cover = self.kind is not None and self.kind.name == "cover"
        if is_cover and word_of(value) is not None:
            expected = f"open, closed or {expected}"
        if not isinstance(value, str):
            raise _misfit(expected, value)
        if is_cover and value.strip().lower() in _ENDS:
            return _ENDS[value.strip().lower()]
        number, unit = quantity(value) or (None, None)
        if number is not None and unit in (None, self.unit):
            return number
        convert = conversion(unit, self.unit, is_difference=self.is_difference)
        if convert is None and conversion("ms", self.unit) is not None:
            try:
                number, convert = parse_duration(value) * 1000, conversion("ms", self.unit)
            except DurationError:
                raise _misfit(expected, value) from None
        if convert is None:
            raise _misfit(expected, value)
        converted = convert(number)
        return int(converted) if converted.is_integer() else converted


ANYTHING: Final = Domain()


def as_written(point: Point, value: Any) -> Any:
    """Return a command in the form that its point stores. Raises :class:`Misfit`.

    A device may take more than its kind says, so its agent gets whatever cannot be read here, and answers for itself.
    """
    domain = Domain.for_writing(point)
    if point.source is not None:
        try:
            value = replace(domain, min=None, max=None, step=None).fit(value)
        except Misfit:
            return value
    return domain.fit(value)


def week_of(given: Any, domain: Domain) -> Week:
    """Read a value of the kind ``week``. Raises :class:`Misfit`."""
    of_slots = replace(domain, kind=None)

    def fit(text: str) -> Any:
        if of_slots.type is None:
            refuse_leftover(text)
            number, unit = quantity(text) or (None, "")
            return number if unit is None else WORDS.get(text.lower(), text)
        try:
            return of_slots.fit(text)
        except Misfit:
            refuse_leftover(text)  # that is the more helpful complaint
            raise

    try:
        return read_week(given, fit)
    except ValueError as error:
        raise Misfit(str(error)) from None


def _misfit(expected: str, value: Any, hint: str = "") -> Misfit:
    if isinstance(value, str) and FORMULA.search(value[:100]):
        hint = f"; to calculate it, write {{expr: {value[:100]}}}"
    if isinstance(value, (dict, list)):
        return Misfit(f"expected {expected}, not a {'map' if isinstance(value, dict) else 'list'}")
    return Misfit(f"expected {expected}, not {summary(value)}{hint}")
