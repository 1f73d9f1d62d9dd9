"""Reads a week as people type it. Pure; a mistake raises ValueError.

Groups are separated by semicolons or lines. Each has its days, first or last, and items: a time or a range, followed by
a value. Ranges become plain slots, so ``Mo-Fr 6am-8am on`` is stored as ``mon-fri 06:00 on, 08:00 off``.

``21.30`` may be a time or a value. Its place decides: a value follows a time, and a time follows a value.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Sequence
from datetime import time
from typing import Any, Final, NamedTuple

from .times_of_day import (
    DAY_NAMES,
    DAY_S,
    EVERY_DAY,
    HALF_DAY,
    THROUGH,
    clock_text,
    partition_days,
    read_days,
    read_range,
    read_time,
    single_spaced,
    time_text,
)
from .weeks import Slot, Week, days_text, read_away, value_text, week_text

MAX_CHARS: Final = 10_000
_WEEK_S: Final = 7 * DAY_S
_EXPECTED: Final = "expected a week such as mon-fri 06:00 21, 22:00 17; sat-sun 08:00 21"
_AWAY: Final = r"(?i)away ([^.]+?) ?\.\. ?(\S+[ T]\d\d:\d\d) (.+)"
_TIME: Final = rf"(?:[0-9]+(?:[:.][0-9]+)*(?: ?(?:{HALF_DAY}|uhr))?|noon|midnight)(?!\w)"
_NEGATIVE_VALUE: Final = r" [-\u2212][0-9.]++(?!:| ?[ap]\.?m\b)"
_ITEM_START: Final = (
    rf"(?i)(?:from |von |at )?(?P<begin>{_TIME})(?:(?!{_NEGATIVE_VALUE}) ?{THROUGH} ?(?P<end>{_TIME}))?"
)
_NEXT_ITEM: Final = rf"""(?ix)
    (?: \b(?:and|und|from|at)\s )?
      (?<![\w:.]) [0-9]{{1,2}} (?: :[0-9]{{2}} | (?:\.[0-9]{{2}})? \s? (?:{HALF_DAY}|uhr\b) )
    | (?<=[^\s,=:]) [\s,]++ [0-9]{{1,2}}\.[0-9]{{2}} (?= [\s=:] | {THROUGH} )
    | ,\s (?: noon\b | midnight\b | [0-9.]+ \s? {THROUGH} )
"""
"""A time that cannot be a value; a time with a dot after a value; or a named time or a range after a comma."""
_AFTER_VALUE: Final = r"(?i)(?:^(?:on|off|[-+]?[0-9][0-9.,]*) |, |(?<![0-9]),|,(?![0-9]))(.+)"


class _Item(NamedTuple):
    """A time or a range with its value. Times are seconds since midnight, and a range may end on the next day."""

    begin_s: int
    end_s: int | None
    value: Any


class _Group(NamedTuple):
    """The items of some days. `typed_days` is empty if the group names none."""

    typed_days: str
    items: list[_Item]

    @property
    def days(self) -> frozenset[int]:
        return read_days(self.typed_days) if self.typed_days else EVERY_DAY

    def __str__(self) -> str:
        """Write a group without ranges. Its days stay as typed if every release can read them."""
        days = self.typed_days.lower()
        if not all(_is_english_day(name.strip()) for name in re.split("[-,]", days)):
            days = days_text(self.days)
        items = sorted(self.items, key=lambda item: item.begin_s)
        return f"{days} " + ", ".join(f"{clock_text(item.begin_s)} {value_text(item.value)}" for item in items)


def _is_english_day(name: str) -> bool:
    return len(name) >= 3 and any(day.startswith(name) for day in DAY_NAMES)


def read_week(given: Any, fit: Callable[[str], Any]) -> Week:
    """Parse a week from a text or a map. `fit` reads one value."""
    groups = []
    away = None
    for line in _lines(given):
        if not line.lower().startswith("away"):
            groups.append(_read_group(line, fit))
            continue
        absence = re.fullmatch(_AWAY, line)
        if absence is None or away is not None:
            raise ValueError("expected one absence, such as away 2027-01-02T08:00..2027-01-09T16:00 15")
        away = read_away(absence[1], absence[2], fit(absence[3]))
    if not groups:
        raise ValueError(_EXPECTED)
    without_days = [group for group in groups if not group.typed_days]
    if 0 < len(without_days) < len(groups):
        first = clock_text(without_days[0].items[0].begin_s)
        raise ValueError(f"{first} has no days: name them, or join it to the times before it with a comma")
    slots = _slots(groups, fit)
    _refuse_remarks([slot.value for slot in slots])
    if any(item.end_s is not None or item.begin_s == DAY_S for group in groups for item in group.items):
        return Week(week_text(slots, away), slots, away)
    parts = groups if away is None else [*groups, away]
    return Week("; ".join(map(str, parts)), slots, away)


def refuse_leftover(value: str) -> None:
    """Raise ValueError if the text of a value has swallowed days, a time or half a range."""
    if re.match(rf"(?i)(?:{THROUGH}|[/~>&+→])+(?: [0-9]| ?sun| o(?:n|ff)$|$)", value):
        raise ValueError(f"{value!r} is not a value; write a time as in 06:00 on, or a range as in 06:00-08:00 on")
    if re.search(r" [-/|&+\u2013]$", value):
        raise ValueError(f"{value!r} is not a value; separate the times with commas")
    _, days = partition_days(value)
    if value == days:
        return  # a mode may be called weekend
    tail = re.search(_AFTER_VALUE, value)
    if days and (tail or re.search(THROUGH, days)):
        raise ValueError(f"{value!r} is not a value; put a semicolon between the times of different days")
    if tail and re.search("[0-9]|sunrise|sunset|noon|midnight", tail[1]):
        raise ValueError(f"{value!r} is not a value; write each time as in 22:00, followed by one value")


def _refuse_remarks(values: Sequence[Any]) -> None:
    """Refuse ``off again`` in a week that switches. As a text, it would count as on."""
    if not any(isinstance(value, bool) for value in values):
        return
    for value in values:
        if isinstance(value, str) and (word := re.match(r"(?i)(on|off)\W", value)):
            raise ValueError(f"{value!r} is not a value; remove the text after {word[1]}")


def _lines(given: Any) -> list[str]:
    text = _map_as_text(given) if isinstance(given, dict) else given
    if not isinstance(text, str):
        raise ValueError(_EXPECTED)
    if len(text) > MAX_CHARS:
        raise ValueError(f"the week is too large: it has {len(text)} characters, and the limit is {MAX_CHARS}")
    lines = re.split("[;\r\n]", text.removeprefix("\N{BYTE ORDER MARK}"))
    return [single_spaced(line) for line in lines if line.strip()]


def _map_as_text(week: dict[Any, Any]) -> str:
    groups = []
    for days, items in week.items():
        if isinstance(items, str):
            groups.append(f"{days} {items}")
            continue
        if not isinstance(items, dict) or not all(isinstance(value, (str, int, float)) for value in items.values()):
            raise ValueError(f'{days}: expected times and values, such as {{"06:00": 21}}')
        for key in items:
            _read_times(time_text(key))
        groups.append(f"{days} " + ", ".join(f"{time_text(key)} {value_text(value)}" for key, value in items.items()))
    return "; ".join(groups)


def _read_group(line: str, fit: Callable[[str], Any]) -> _Group:
    rest, days = partition_days(line)
    items: list[_Item] = []
    for times, value in _split_items(rest):
        begin_s, end_s = _read_times(times)
        if end_s is None and not value:
            raise ValueError(f"{times} has no value: {_EXPECTED}, not {line!r}")
        is_closing_midnight = begin_s == 0 and end_s is None and not times.startswith("0")
        if items and is_closing_midnight:  # as in 6pm on, 12am off
            begin_s = DAY_S
        items.append(_Item(begin_s, end_s, fit(value) if value else None))
    if not items:
        raise ValueError(f"{_EXPECTED}, not {line!r}")
    return _Group(days, _with_implied_values(items, fit))


def _with_implied_values(items: list[_Item], fit: Callable[[str], Any]) -> list[_Item]:
    """Read a range without a value as on, unless the group has other values that it could be meant to share."""
    bare = [item for item in items if item.value is None]
    if not bare:
        return items
    complaint = f"the range from {clock_text(bare[0].begin_s)} has no value"
    try:
        on = fit("on")
    except ValueError:
        raise ValueError(complaint) from None
    if any(item.value not in (None, on) for item in items):
        raise ValueError(complaint)
    return [item._replace(value=on) for item in items]


def _split_items(text: str) -> Iterator[tuple[str, str]]:
    """Yield the text of each time or range, and that of its value."""
    while text:
        start = re.match(_ITEM_START, text)
        if start is None:
            word = text.split()[0]
            if word.lower().startswith(("sunrise", "sunset")):
                raise ValueError("a week has fixed times; to follow the sun, use at or during in a rule")
            raise ValueError(f"expected days such as mon-fri or a time such as 06:30, not {word!r}")
        rest = text[start.end() :]
        following = re.search(_NEXT_ITEM, rest)
        value_end = len(rest) if following is None else following.start()
        yield text[start.start("begin") : start.end()], rest[:value_end].strip(" ,=:")
        text = re.sub(r"(?i)^[ ,]*(and |und )?", "", rest[value_end:])


def _read_times(text: str) -> tuple[int, int | None]:
    """Parse a time, which has no end, or a range."""
    end_s = None
    if re.search(THROUGH, text, re.IGNORECASE):
        begin_s, end_s = read_range(text)
        if end_s == begin_s or begin_s == DAY_S:
            raise ValueError(f"the range {text} is not clear; a day begins at 00:00 and ends at 24:00")
        if end_s < begin_s:
            end_s += DAY_S
    else:
        begin_s = read_time(text)
    if begin_s % 60 or (end_s or 0) % 60:
        raise ValueError(f"a week takes whole minutes, not {text}")
    return begin_s, end_s


def _slots(groups: Sequence[_Group], fit: Callable[[str], Any]) -> tuple[Slot, ...]:
    """Lay the items out over the week. The keys of the maps here are seconds since Monday began."""
    values: dict[int, Any] = {}
    at_end_of_day: dict[int, Any] = {}
    range_lengths: dict[int, int] = {}
    for group in groups:
        for day in sorted(group.days):
            for item in group.items:
                begin = (day * DAY_S + item.begin_s) % _WEEK_S
                target = at_end_of_day if item.begin_s == DAY_S else values
                if begin in target:
                    raise ValueError(f"{DAY_NAMES[day]} has {clock_text(item.begin_s)} twice")
                target[begin] = item.value
                if item.end_s is not None:
                    range_lengths[begin] = item.end_s - item.begin_s
    values = at_end_of_day | values
    values |= _after_ranges(values, range_lengths, fit)
    return tuple(Slot(at // DAY_S, time(at // 3600 % 24, at // 60 % 60), values[at]) for at in sorted(values))


def _after_ranges(values: dict[int, Any], range_lengths: dict[int, int], fit: Callable[[str], Any]) -> dict[int, Any]:
    """Return the slots that end the ranges. Only ``on`` has an obvious value to follow it."""
    ends = {}
    begins = sorted(values)
    for begin, following in zip(begins, [*begins[1:], begins[0] + _WEEK_S], strict=True):
        if begin not in range_lengths:
            continue
        end = begin + range_lengths[begin]
        if following < end:
            raise ValueError(f"{_moment_text(following)} lies within the range from {_moment_text(begin)}")
        if following == end:
            continue
        value = value_text(values[begin])
        if value.lower() != "on":
            advice = "add that time with a value, as in 06:00 21, 22:00 17"
            raise ValueError(f"the range with {value} ends on {_moment_text(end)}, and no value follows; {advice}")
        ends[end % _WEEK_S] = fit("off")
    return ends


def _moment_text(seconds: int) -> str:
    return f"{DAY_NAMES[seconds // DAY_S % 7]} {clock_text(seconds % DAY_S)}"
