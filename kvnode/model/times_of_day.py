"""Reads days of the week, times of day and ranges as people type them. Pure; a mistake raises ValueError.

Rules, jobs, weeks, quiet hours and the energy agents all read them here::

    split_days("Mo-Fr 6.30")    # "6.30", {0, 1, 2, 3, 4}
    read_time("6:30 pm")        # 66600, in seconds since midnight
    read_range("22:00-6:00")    # 79200, 21600

Days have English or German names, like the page. A text with two meanings, such as ``7`` or ``6-8pm``, is refused.
"""

from __future__ import annotations

import re
from typing import Any, Final

DAY_S: Final = 86_400
DAY_NAMES: Final = ("monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday")
EVERY_DAY: Final = frozenset(range(7))
_GERMAN_NAMES: Final = ("montag", "dienstag", "mittwoch", "donnerstag", "freitag", "samstag", "sonntag")
_DAY_SETS: Final = {
    **dict.fromkeys(("daily", "everyday", "every day", "täglich"), EVERY_DAY),
    **dict.fromkeys(("weekday", "weekdays", "workday", "workdays", "wochentags"), frozenset(range(5))),
    **dict.fromkeys(("weekend", "weekends", "wochenende"), frozenset({5, 6})),
}


def _day_numbers() -> dict[str, int]:
    numbers = {}
    for number, (english, german) in enumerate(zip(DAY_NAMES, _GERMAN_NAMES, strict=True)):
        for name in (english[:2], german[:2], german, f"{german}s"):
            numbers[name] = number
        for length in range(3, len(english) + 1):
            numbers[english[:length]] = number
            numbers[f"{english[:length]}s"] = number
    return numbers


_DAY_NUMBERS: Final = _day_numbers()

THROUGH: Final = r"(?:\.\.|[-\u2010-\u2014\u2212]|\b(?:to|until|till|through|bis)\b)"
"""The pattern of the sign or word between the ends of a range."""
_DAY: Final = rf"\b(?a:{'|'.join(_DAY_NUMBERS)})\b(?:\.(?![.\w]))?"
_DAY_ITEM: Final = rf"(?:\b((?a:{'|'.join(_DAY_SETS)}))\b|({_DAY})(?: ?{THROUGH} ?({_DAY}))?)"
_DAY_LIST: Final = rf"(?:every )?{_DAY_ITEM}(?:(?: ?[,+&/] ?|,? and | und | ){_DAY_ITEM}){{0,13}}"
_DAYS_FIRST: Final = rf"(?i)(?:on )?(?P<days>{_DAY_LIST})(?: ?[:,=] ?| |$)(?:at )?"
_DAYS_LAST: Final = rf"(?i)(?:, ?| )\(?(?P<days>{_DAY_LIST})\)?$"

HALF_DAY: Final = r"[ap]\.?m\b(?:\.(?!\.[^.]))?"
"""The pattern of ``am`` and ``p.m.``"""
_TIME: Final = re.compile(
    rf"(?P<hour>[0-9]{{1,2}})(?:[:.](?P<minute>[0-5][0-9])(?::(?P<second>[0-5][0-9]))?)? ?(?P<suffix>{HALF_DAY}|uhr)?"
)
_NAMED_TIMES: Final = {"midnight": 0, "noon": DAY_S // 2}
_EITHER_HALF: Final = re.compile(r"(?:[1-9]|1[0-2])(?:[:.][0-9]{2})?")
"""A time that a 12-hour clock shows twice a day."""


def single_spaced(text: str) -> str:
    """Strip a text, and replace each run of white space with one space."""
    return " ".join(text.split())


def read_days(text: str) -> frozenset[int]:
    """Parse days such as ``mon-fri``, ``Sa, So`` or ``weekdays``. Monday is 0."""
    plain = single_spaced(text).lower()
    if not re.fullmatch(_DAY_LIST, plain):
        raise ValueError(f"expected days such as mon-fri or sat,sun, not {text.strip()!r}")
    days: set[int] = set()
    for set_name, first, last in re.findall(_DAY_ITEM, plain):
        if set_name:
            days |= _DAY_SETS[set_name]
            continue
        begin = _DAY_NUMBERS[first.rstrip(".")]
        end = _DAY_NUMBERS[last.rstrip(".")] if last else begin
        days.update((begin + step) % 7 for step in range((end - begin) % 7 + 1))
    return frozenset(days)


def partition_days(text: str) -> tuple[str, str]:
    """Return a text without the days at its start, or else at its end, and those days as they were typed."""
    text = single_spaced(text)
    if first := re.match(_DAYS_FIRST, text):
        return text[first.end() :], first["days"]
    if last := re.search(_DAYS_LAST, text):
        return text[: last.start()], last["days"]
    return text, ""


def split_days(text: str) -> tuple[str, frozenset[int]]:
    """Return a time or a range without its days, and the days. If it names none, that is every day."""
    rest, days = partition_days(text)
    if not days:
        return rest, EVERY_DAY
    return rest.removesuffix(" on"), read_days(days)


def read_time(text: str, examples: str = "07:30") -> int:
    """Parse a time such as ``06:30``, ``6.30``, ``6am`` or ``24:00`` into seconds since midnight."""
    text = single_spaced(text)
    if text.lower() in _NAMED_TIMES:
        return _NAMED_TIMES[text.lower()]
    parts = _TIME.fullmatch(text.lower())
    if parts is None:
        raise ValueError(f"{text!r} is not a time of day; write {examples}")
    hour = int(parts["hour"])
    if parts["suffix"] not in (None, "uhr"):
        if not 1 <= hour <= 12:
            raise ValueError(f"{text} is not a time of day: with am or pm, the hour is 1 to 12")
        hour = hour % 12 + (12 if parts["suffix"].startswith("p") else 0)
    seconds = hour * 3600 + int(parts["minute"] or 0) * 60 + int(parts["second"] or 0)
    if seconds > DAY_S:
        raise ValueError(f"{text} is not a time of day: it ends at 24:00")
    if text.isdigit():
        evening = f' or "{hour + 12}:00"' if 0 < hour < 12 else ""
        raise ValueError(f'{text} is a number, not a time of day; write "{hour:02}:00"{evening}')
    return seconds


def time_text(given: Any) -> str:
    """Return the text of a time that YAML may have read as a number: ``06.30`` arrives as 6.3."""
    if isinstance(given, float) and 0 <= given <= 24 and round(given, 2) == given:
        text = f"{given:05.2f}".replace(".", ":")
        if given % 1 in (0.25, 0.5):
            in_hours = clock_text(round(given * 3600))
            raise ValueError(f'the number {given} may mean "{in_hours}" or "{text}"; write one of them')
        return text
    if isinstance(given, int) and 60 <= given <= 2400:
        readings = (divmod(given, 100), divmod(given, 60))  # 0730, and 12:10 as YAML 1.1 reads it
        times = [f'"{hour:02}:{minute:02}"' for hour, minute in readings if hour <= 24 and minute < 60]
        if times:
            raise ValueError(f"{given} is a number, not a time of day; write {' or '.join(times)}, in quotes")
    return str(given)


def clock_text(seconds: int) -> str:
    """Write seconds since midnight as ``06:30``, or as ``06:30:15``."""
    text = f"{seconds // 3600:02}:{seconds // 60 % 60:02}"
    return f"{text}:{seconds % 60:02}" if seconds % 60 else text


def range_ends(text: str) -> list[tuple[str, str]]:
    """Return each way to split a range in two. There are several if an end has a minus, as in ``sunset - 1h``."""
    text = re.sub(r"(?i)^(from|von) ", "", single_spaced(text))
    signs = re.finditer(r"\.\.(?!\.)" if ".." in text else THROUGH, text, re.IGNORECASE)
    return [(text[: sign.start()].strip(), text[sign.end() :].strip()) for sign in signs]


def read_range(text: str, *, is_24_hour: bool = False) -> tuple[int, int]:
    """Parse a range of two times into seconds since midnight.

    Hours without minutes must be known to count to 24: by `is_24_hour`, or by the text, as in ``6-22``.
    """
    splits = range_ends(text)
    if len(splits) != 1:
        raise ValueError(f"expected times such as 06:00-22:00, not {text.strip()!r}")
    ends = splits[0]
    unclear = [end for end in ends if _EITHER_HALF.fullmatch(end)]
    if unclear and re.search(HALF_DAY, text, re.IGNORECASE):
        raise ValueError(f"in {text.strip()!r}, {unclear[0]} may be am or pm; say which")
    has_late_hour = any(re.match(r"1[3-9]|2[0-4]", end) for end in ends)
    counts_to_24 = is_24_hour or has_late_hour or not unclear
    begin_s, end_s = (read_time(f"{end}:00" if counts_to_24 and end.isdigit() else end) for end in ends)
    return begin_s, end_s
