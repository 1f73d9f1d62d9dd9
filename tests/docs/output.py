"""Compares the output that a page shows with that of another run.

A page shows one real run. Each part of it that differs between runs, such as a time, matches any other text of the same
sort. Everything else must be equal, except for the padding of columns. A page may wrap a line that is too wide for it,
and a line ``...`` stands for lines that it leaves out.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from importlib.metadata import version
from typing import Final

WIDTH: Final = 80
"""The columns of a code block."""
PAGE_PORTS: Final = r"(?:275(?:80|9\d)|2108[89]|21502|21617|2188[378]|21995|23671)"
"""The ports that pages choose. The system has chosen any other of five digits."""

_NUMBER: Final = r"-?\d+(?:\.\d+)?"
_WEEKDAY: Final = r"(?:Mon|Tue|Wed|Thu|Fri|Sat|Sun)"
_CLOCK: Final = r"\d\d:\d\d(?::\d\d(?:\.\d+)?)?(?:Z|[+-]\d\d:\d\d| (?:UTC|[A-Z]{1,3}T)\b)?"
_DATE: Final = rf"(?:{_WEEKDAY} )?\d{{4}}-\d\d-\d\d(?: {_WEEKDAY})?(?:[T ]{_CLOCK})?"
_TIME: Final = rf"(?:{_WEEKDAY} )?(?:\d\d [A-Z][a-z]{{2}} )?{_CLOCK}"
_SPAN: Final = r"\d+(?:\.\d+)? (?:µs|ms|s|min|h|d)\b"
_DURATION: Final = rf"{_SPAN}(?: {_SPAN})?"
_AGE: Final = rf"(?:now|{_DURATION} ago)"
_UNIX_TIME: Final = r"[12]\d{9}(?:\.\d+)?"
_UUID: Final = r"[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}"
_NOT_A_VALUE: Final = r'(?<!= )(?<!")'

_SORTS: Final = {
    "date": (rf"\b{_DATE}", _DATE),
    "time": (rf"{_NOT_A_VALUE}(?<![\w:]){_TIME}(?!:?\w)", _TIME),
    "unix_time": (rf"(?<![\w.]){_UNIX_TIME}\b", _UNIX_TIME),
    "age": (rf"\b{_AGE}\b", _AGE),
    "duration": (rf"{_NOT_A_VALUE}(?<=[ (]){_DURATION}", _DURATION),
    "change": (r"~[0-9a-f]+:\d+", r"~[0-9a-f]+:\d+"),
    "uuid": (_UUID, _UUID),
    "id": (r"(?<![\w.])(?=\d*[a-f])[0-9a-f]{12,}\b", r"[0-9a-f]{12,}"),
    "port": (rf"(?<=127\.0\.0\.1:)(?!{PAGE_PORTS})\d{{5}}\b", r"\d+"),
    "padding": (r" +", r" +"),
    "gap": (r"\.\.\.", r".*?"),
}
"""For each sort of text: how to find it on a page, and what a run may print in its place."""
_VERSION: Final = r"(?<![\w.])\d+\.\d+\.\d+(?:rc\d+)?(?![\w.])"
_LOG_RECORD: Final = re.compile(r'\{"time": "[^"]*", "level": .*"logger": ')


def matches(expected: Sequence[str], printed: str, varying: Sequence[str] = ()) -> bool:
    """Check that all of `printed` is as the page says. The page's words in `varying` may differ too."""
    return re.fullmatch(_pattern(expected, varying), tidy(printed)) is not None


def beginning(expected: Sequence[str], printed: str, varying: Sequence[str] = ()) -> str | None:
    """Return the beginning of the tidied output that is as the page says, or None.

    A page may leave out the notes that a program prints as it starts: some do not appear in a terminal.
    """
    match = re.match(_pattern(expected, varying, optional=r"(?:kv: .*\n)*?"), tidy(printed))
    return None if match is None else match[0]


def tidy(printed: str) -> str:
    """Remove trailing spaces, and the log, which pages do not show."""
    return "".join(f"{line.rstrip()}\n" for line in printed.splitlines() if not _LOG_RECORD.match(line))


def _pattern(expected: Sequence[str], varying: Sequence[str], optional: str = "") -> str:
    pattern = ""
    for line, following in zip(expected, [*expected[1:], ""], strict=False):
        if line.strip() == "...":
            pattern += r"(?:.*\n)*?"
            continue
        may_be_wrapped = following.startswith(" ") and len(f"{line} {following.strip()}") > WIDTH
        pattern += optional + _line_pattern(line.rstrip(), varying) + (r"\n?" if may_be_wrapped else r"\n")
    return pattern


def _line_pattern(line: str, varying: Sequence[str]) -> str:
    words = "|".join(map(re.escape, varying)) or "(?!)"
    sorts = "|".join(f"(?P<{sort}>{shown})" for sort, (shown, _) in _SORTS.items())
    parts = rf"(?P<varying>(?<![\w.])(?:{words})(?!\.?\w))|{sorts}|(?P<version>{_VERSION})|."
    return re.sub(parts, _part_pattern, line)


def _part_pattern(part: re.Match[str]) -> str:
    match part.lastgroup:
        case None:
            return re.escape(part[0])
        case "varying":
            return _NUMBER if re.fullmatch(_NUMBER, part[0]) else r"\S+"
        case "version":
            return f"(?:{re.escape(part[0])}|{re.escape(version('kvnode'))})"
        case sort:
            return _SORTS[sort][1]
