"""Weeks: times and values for each day. Pure.

A week is stored as text, ``mon-fri 06:00 21, 22:00 17; sat-sun 08:00 21``. People may also give it as a map,
``{mon-fri: {"06:00": 21, "22:00": 17}, sat-sun: {"08:00": 21}}``.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from datetime import time
from typing import Any, Final, NamedTuple

WEEK: Final = "week"
MAX_CHARS: Final = 10_000
_DAYS: Final = ("monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday")
_TIME: Final = re.compile(r"(?<![\w:])([0-9]{1,2}:[0-9]{2})(?![\w:])")
_EXPECTED: Final = "expected a week such as mon-fri 06:00 21, 22:00 17; sat-sun 08:00 21"


class Slot(NamedTuple):
    """A value that comes into force on a day of the week, Monday being 0."""

    day: int
    time: time
    value: Any


def read_week(given: Any, fit: Callable[[str], Any]) -> tuple[str, tuple[Slot, ...]]:
    """Return the stored form of a week, and its slots in order. `fit` reads one value. Raises ValueError."""
    text = _as_text(given) if isinstance(given, dict) else given
    if not isinstance(text, str) or len(text) > MAX_CHARS:
        raise ValueError(_EXPECTED)
    slots: dict[tuple[int, time], Any] = {}
    groups = []
    for group in filter(str.strip, re.split("[;\n]", text)):
        days, *rest = (piece.strip(" \t\r,=") for piece in _TIME.split(group))
        if not rest or not all(rest):
            raise ValueError(f"{_EXPECTED}, not {group.strip()!r}")
        own = sorted(
            ((_time(at), fit(value)) for at, value in zip(rest[::2], rest[1::2], strict=True)), key=lambda one: one[0]
        )
        for day in _days(days):
            for at, value in own:
                if (day, at) in slots:
                    raise ValueError(f"{_DAYS[day]} has {at:%H:%M} twice")
                slots[day, at] = value
        groups.append(f"{days.lower()} " + ", ".join(f"{at:%H:%M} {_word(value)}" for at, value in own))
    if not slots:
        raise ValueError(_EXPECTED)
    return "; ".join(groups), tuple(Slot(day, at, slots[day, at]) for day, at in sorted(slots))


def _as_text(week: dict[Any, Any]) -> str:
    groups = []
    for days, slots in week.items():
        if not isinstance(slots, dict) or not all(isinstance(value, (str, int, float)) for value in slots.values()):
            raise ValueError(f'{days}: expected times and values, such as {{"06:00": 21}}')
        for at in slots:
            _time(str(at))
        groups.append(f"{days} " + ", ".join(f"{at} {_word(value)}" for at, value in slots.items()))
    return "; ".join(groups)


def _word(value: Any) -> str:
    return ("on" if value else "off") if isinstance(value, bool) else str(value)


def _time(text: str) -> time:
    hour, _, minute = text.partition(":")
    if not _TIME.fullmatch(text) or int(hour) > 23 or int(minute) > 59:
        raise ValueError(f"{text} is not a time of day such as 06:30")
    return time(int(hour), int(minute))


def _days(text: str) -> Iterator[int]:
    for part in text.split(","):
        first, dash, last = part.partition("-")
        start = _day(first)
        length = (_day(last) - start) % 7 if dash else 0
        yield from ((start + number) % 7 for number in range(length + 1))


def _day(text: str) -> int:
    name = text.strip().lower()
    for number, day in enumerate(_DAYS):
        if len(name) >= 3 and day.startswith(name):
            return number
    raise ValueError(f"expected days such as mon-fri or sat,sun, not {text.strip()!r}")
