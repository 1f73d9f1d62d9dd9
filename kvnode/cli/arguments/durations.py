"""Durations on the command line."""

from __future__ import annotations

from contextlib import suppress
from typing import Any, Final

import asyncclick as click

from kvnode.cli.arguments.parsed import ParsedParam
from kvnode.data.text.times import DurationError, parse_duration


def _positive(text: str) -> float:
    if seconds := parse_duration(text):
        return seconds
    raise DurationError(text)


DURATION: Final = ParsedParam("duration", _positive)
"""A positive duration, in seconds."""
_DAY_S: Final = 86_400


def _amount(value: Any, unit_s: float) -> float:
    """Read a bare number as it is, and a duration as a multiple of `unit_s`. Raises BadParameter."""
    with suppress(ValueError):
        return float(value)
    try:
        return parse_duration(value) / unit_s
    except DurationError as error:
        raise click.BadParameter(str(error)) from None


class Seconds(click.FloatRange):
    """A number of seconds within a range, or a duration with a unit."""

    name = "duration"

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Any:
        """Return the seconds."""
        return super().convert(_amount(value, 1), param, ctx)


class Days(click.IntRange):
    """A whole number of days within a range, or a duration such as ``2w``."""

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Any:
        """Return the days."""
        days = _amount(value, _DAY_S)
        if not days.is_integer():
            self.fail(f"{value!r} is not a whole number of days", param, ctx)
        return super().convert(int(days), param, ctx)
