"""Durations on the command line."""

from __future__ import annotations

from typing import Final

from kvnode.data.text.times import DurationError, parse_duration

from .parsed import ParsedParam


def _positive(text: str) -> float:
    if seconds := parse_duration(text):
        return seconds
    raise DurationError(text)


DURATION: Final = ParsedParam("duration", _positive)
"""A positive duration, in seconds."""
