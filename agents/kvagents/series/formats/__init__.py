"""Files that ``kv series`` imports and exports. Readers raise ValueError with one line that names the cause."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta, tzinfo
from functools import cache, lru_cache
from typing import Any, Final

import msgspec

from kvagents.framework.past.track import HOUR, SECOND

EPOCH: Final = datetime(1970, 1, 1, tzinfo=UTC)
MICROSECOND: Final = timedelta(microseconds=1)


class BadFile(ValueError):
    """A fault of the whole file, even if it shows while one record is read."""


class Row(msgspec.Struct, frozen=True, gc=False):
    """A point, or a whole hour if `value` is a Span. The time is in microseconds; an empty name means "unnamed"."""

    name: str
    time: int
    value: Any
    unit: str | None = None
    record: str | None = None


@dataclass(frozen=True, slots=True)
class Hints:
    """User-supplied options for reading an ambiguous file."""

    time_format: str | None = None
    decimal: str | None = None
    zone: tzinfo | None = None
    labels: tuple[str, ...] = ()
    """The titles of the columns that say which series a row belongs to."""
    skip: Callable[[str], None] | None = None
    """Takes the reason for each thing that is left out. Without it, a bad record is an error."""
    time_columns: tuple[str, ...] = ()
    """The title of the column with the time, or those of the date and the time of day."""

    def reject(self, error: ValueError, line: int, column: str | None = None) -> None:
        """Skip a record that could not be read, or its cell in `column`. Raises ValueError if that is not possible."""
        if isinstance(error, BadFile):
            raise error
        if self.skip is None:
            raise ValueError(f"line {line}: {error}") from None
        place = f"line {line}" if column is None else f"the cell {column!r} in line {line}"
        self.skip(f"{place}: {error}")


def from_epoch(number: float) -> int:
    """Convert a Unix time to microseconds. Its unit, from seconds to nanoseconds, is inferred from its size."""
    if not 1e8 <= number < 1e20:
        raise ValueError(f"{number:g} is not a time; use 2026-01-31 12:30, seconds since 1970, or --time-format")
    if number >= 1e17:
        return int(number) // 1_000
    return round(number * (1 if number >= 1e14 else 1_000 if number >= 1e11 else 1_000_000))


def iso(time: int) -> str:
    """Format a time in microseconds as RFC 3339, without loss."""
    return isos([time])[0]


def isos(times: Iterable[int]) -> list[str]:
    """Format many times like :func:`iso`. Their parts repeat, and are remembered."""
    return [f"{_hour(time // HOUR)}{_clock(time % HOUR // SECOND)}{_fraction(time % SECOND)}" for time in times]


@lru_cache(256)
def _hour(hours: int) -> str:
    return (EPOCH + timedelta(hours=hours)).replace(tzinfo=None).isoformat(timespec="hours")


@cache
def _clock(seconds: int) -> str:
    return f":{seconds // 60:02}:{seconds % 60:02}"


@lru_cache(2_048)
def _fraction(micros: int) -> str:
    return f".{micros:06}Z" if micros % 1_000 else f".{micros // 1_000:03}Z"
