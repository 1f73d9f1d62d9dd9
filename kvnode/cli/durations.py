"""Durations on the command line."""

from __future__ import annotations

from typing import Any, Final

import asyncclick as click

from kvnode.data.text.times import DurationError, parse_duration


class DurationType(click.ParamType[float]):
    """A positive duration, in seconds."""

    name = "duration"

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> float:
        """Parse a duration, or fail with the expected syntax."""
        if isinstance(value, float):
            return value
        try:
            if found := parse_duration(str(value)):
                return found
            raise DurationError(value)
        except DurationError as error:
            self.fail(str(error), param, ctx)


DURATION: Final = DurationType()
