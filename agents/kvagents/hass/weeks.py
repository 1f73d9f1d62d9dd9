"""Shows a week in the unit that the page has. Home Assistant converts numbers itself, but a week is a text. Pure."""

from __future__ import annotations

from string import Template
from typing import Final

from kvnode.model.locale import Locale
from kvnode.model.points import Point
from kvnode.model.units import CELSIUS, FAHRENHEIT, conversion, scale_between
from kvnode.model.weeks import WEEK

_CONVERTING: Final = Template(
    "{% set text %}{% for word in value.split() %}"
    "{% set digits = word.rstrip(',;') %}"
    "{% set number = digits | replace(',', '.') | float(none) %}"
    "{% if number is not none and ':' in loop.previtem | default('') and '°' not in loop.nextitem | default('') %}"
    "{{ '%g' % ((number * $scale + $offset + 0.000001) | round($decimals)) }} $unit{{ word[digits | length:] }}"
    "{% else %}{{ word }}{% endif %} "
    "{% endfor %}{% endset %}{{ text.strip()[:255] }}"
)
"""Converts each bare number that follows a time. The millionth rounds a half up, as the page does."""


def week_template(point: Point, locale: Locale) -> str | None:
    """Return the value template for a week that is shown in another unit than it stores, or else None."""
    unit = FAHRENHEIT if locale.uses_fahrenheit and point.unit == CELSIUS else point.shown_unit
    convert = conversion(point.unit, unit)
    if point.kind_name != WEEK or convert is None:
        return None
    decimals = 0 if unit == FAHRENHEIT else 1
    return _CONVERTING.substitute(
        scale=scale_between(point.unit, unit), offset=convert(0), decimals=decimals, unit=unit
    )
