"""Lengths of time, which templates may compute."""

from __future__ import annotations

import re
from typing import Any, Final

from kvagents.rules.home_assistant.logic import as_number
from kvagents.rules.home_assistant.scope import Computed, Scope
from kvagents.rules.home_assistant.syntax import UNITS_S, Unsupported, number, only, seconds
from kvagents.rules.home_assistant.templates import rendered
from kvnode.data.text.times import exact_duration

_PART: Final = r"(?:0*(\d+)|\{\{ (int\([^{}]*\)) \}\})"
_CLOCK: Final = re.compile(rf"{_PART}:{_PART}(?::{_PART})?")
"""A template such as ``00:{{ int(minutes) }}:00``."""


def length_of(given: Any, scope: Scope) -> float | str:
    """Return a duration in seconds, or the expression that computes them."""
    found = rendered(given, scope)
    if isinstance(found, Computed) and found.type == "template" and (clock := _CLOCK.fullmatch(found.expression)):
        parts = zip(("hours", "minutes", "seconds"), clock.groups()[::2], clock.groups()[1::2], strict=True)
        found = {unit: Computed(text, "number") if text else digits or 0 for unit, digits, text in parts}
    amounts = found if isinstance(found, dict) else {"seconds": found}
    if not any(isinstance(amount, Computed) for amount in amounts.values()):
        return seconds(found)
    only(amounts, "a duration", *UNITS_S)
    terms = {unit: _amount(amounts.get(unit, 0), scope) for unit in UNITS_S}
    return " + ".join(f"{term} * {UNITS_S[unit]}".removesuffix(" * 1") for unit, term in terms.items() if term)


def _amount(value: Any, scope: Scope) -> float | str:
    if not isinstance(value, Computed):
        return number(value)
    if value.entity is not None and value.entity.startswith(("input_number.", "number.", "counter.")):
        return as_number(value.entity, scope.entities)
    if value.type != "number":
        raise Unsupported("a computed duration must be a number")
    return value.expression


def as_delay(length: float | str) -> str:
    """Write the result of :func:`length_of` as a step."""
    return "{{ " + length + " }} s" if isinstance(length, str) else exact_duration(length)
