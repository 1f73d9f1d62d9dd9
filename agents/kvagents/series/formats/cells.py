"""Times and values as people and spreadsheets write them. Pure, except that times without a zone are local."""

from __future__ import annotations

import re
from collections.abc import Iterable
from datetime import UTC, datetime, timedelta
from functools import lru_cache
from typing import Any, Final

from kvagents.framework import shown
from kvagents.series.formats import EPOCH, MICROSECOND, from_epoch
from kvnode.data.text.csv_text import with_leading_minus
from kvnode.data.text.typed_times import parse_time

_WORDS: Final[dict[str, bool | None]] = {
    **dict.fromkeys(("true", "on", "yes", "wahr"), True),
    **dict.fromkeys(("inf", "-inf", "infinity", "#div/0!", "#value!", "#ref!", "#num!", "#name?")),
    **dict.fromkeys(("false", "off", "no", "falsch"), False),
    **dict.fromkeys(("", "-", "–", "null", "none", "nan", "na", "n/a", "#n/a", "undefined", "unknown", "unavailable")),  # noqa: RUF001  # a dash
}
_NUMBERS: Final = {
    mark: re.compile(rf"[-+]?(?=.?\d)(\d*|[1-9]\d{{0,2}}([{group}\s'\u2019]\d{{3}})+)([{mark}]\d*)?([eE][-+]?\d+)?")
    for mark, group in (".,", ",.")
}
_PLAIN_NUMBERS: Final = {mark: re.compile(rf"-?[0-9]+([{mark}][0-9]+)?") for mark in ".,"}
_LIKE_A_NUMBER: Final = re.compile(r"[-+\u2212($€£.,\s]*\d")
UNIT: Final = (
    r"[kMGmµμh]?(?:Wh|W|VAh|VA|[vV][aA][rR]h?|V|Ah|A|Hz|Pa|bar|J|g|m|[lL]|s|B)|kwh|°[CF]?|K|%H?|m[³3](?:/h)?|pp[mb]|lu?x|dBm?"
    r"|km/h|m/s|[lL]/(?:min|h)|W/m²|[µμ]g/m³|rpm|min|[€$£]"
)
"""The units that are recognized next to a number, or at the end of a title."""
_WITH_UNIT: Final = re.compile(rf"(.*\d[-)]?)\s*({UNIT}|Mil|Bil)")
_YEAR_LAST: Final = re.compile(r"(\d\d?)[-/](\d\d?)[-/](?:\d{4}|\d\d)(?!\d)")
_ISO: Final = re.compile(
    r"[12]\d{3}-\d\d-\d\d[T ](?:[01]\d|2[0-3]):\d\d(?::\d\d(?:\.\d+)?)?(?:Z|[-+]\d\d:\d\d)?", re.ASCII
)
_YEAR_2000: Final = datetime(2000, 1, 1, tzinfo=UTC)
_COMPACT: Final = re.compile(r"(20\d\d)([01]\d)([0-3]\d)([0-2]\d)([0-5]\d)([0-5]\d)?")


def decimal_mark(cells: Iterable[str], default: str | None) -> str:
    """Detect a file's decimal mark from its first unambiguous number."""
    doubtful = None
    for cell in cells:
        if "." in cell or "," in cell:
            marks = [mark for mark, form in _NUMBERS.items() if form.fullmatch(with_leading_minus(cell))]
            if len(marks) == 1:
                return marks[0]
            if marks and (default is None or default not in cell):
                doubtful = cell
    if doubtful:
        raise ValueError(f"{doubtful} is ambiguous; name the decimal mark with --decimal . or --decimal ,")
    return "."


def split_unit(cell: str) -> tuple[str, str | None]:
    """Separate ``21.5 °C`` or ``$3`` into number and unit. Any other cell has no unit."""
    if cell[:1] in ("€", "$", "£") and cell[1:2].isdecimal():
        return cell[1:], cell[0]
    found = _WITH_UNIT.fullmatch(cell) if cell[-1:] not in "012456789" and _LIKE_A_NUMBER.match(cell) else None
    return (found[1], found[2].replace("%H", "%")) if found else (cell, None)


def read_value(cell: str, decimal: str = ".") -> Any:
    """Parse a cell as a number, boolean, text, or None for a gap. A leading apostrophe marks text."""
    if plain := _PLAIN_NUMBERS[decimal].fullmatch(cell):  # only a shortcut
        return float(cell.replace(",", ".")) if plain[1] else int(cell)
    if cell.startswith("'"):
        return cell[1:]
    if cell.lower() in _WORDS:
        return _WORDS[cell.lower()]
    if _NUMBERS[decimal].fullmatch(number := with_leading_minus(cell).replace("\u2212", "-")):
        number = re.sub(rf"[^-+\deE{decimal}]", "", number).replace(",", ".")
        return int(number) if number.lstrip("+-").isdecimal() else float(number)
    if _LIKE_A_NUMBER.match(cell):
        raise ValueError(f"{shown(cell)} is not a number like 21{decimal}5; if it is text, put an apostrophe before it")
    return cell


def write_value(value: Any) -> str:
    """The inverse of :func:`read_value`. A spreadsheet never takes the result for a formula."""
    if isinstance(value, str):
        return value if value[:1].isalpha() and value == value.strip() and value.lower() not in _WORDS else f"'{value}"
    return "" if value is None else str(value).lower()


def read_time(cell: str, form: str | None = None, after: int = 0) -> int:
    """Parse a time as microseconds since 1970. An ambiguous local time resolves to the first one after `after`."""
    time = read_datetime(cell, form)
    found = (time.astimezone() - EPOCH) // MICROSECOND
    return found if found > after else (time.replace(fold=1).astimezone() - EPOCH) // MICROSECOND


def iso_datetime(cell: str) -> datetime | None:
    """Parse a time as most programs write it, or return None. This is a shortcut for :func:`read_datetime`."""
    try:
        return datetime.fromisoformat(cell) if _ISO.fullmatch(cell) else None
    except ValueError:
        return None


def zoned_time(cell: str) -> int | None:
    """Return a time like ``2026-01-31T12:30:00Z`` in microseconds since 1970, or None for any other form.

    This is a shortcut for :func:`read_datetime`. The parts of such times repeat, and are remembered.
    """
    if (rest := _fraction_and_zone(cell[19:])) is None:
        return None
    hour = _hour(cell[:13])
    clock = _minute_and_second(cell[13:19])
    return None if hour is None or clock is None else hour + clock + rest


def _since_2000(cell: str) -> int | None:
    time = iso_datetime(cell)
    return None if time is None or time.tzinfo is None else (time - _YEAR_2000) // MICROSECOND


@lru_cache(256)
def _hour(text: str) -> int | None:
    time = _since_2000(f"{text}:00:00Z")
    return None if time is None else time + (_YEAR_2000 - EPOCH) // MICROSECOND


@lru_cache(4_096)
def _minute_and_second(text: str) -> int | None:
    return _since_2000(f"2000-01-01T00{text}Z") if text.count(":") == 2 else None


@lru_cache(4_096)
def _fraction_and_zone(text: str) -> int | None:
    return _since_2000(f"2000-01-01T00:00:00{text}")


def read_datetime(cell: str, form: str | None = None, is_day_first: bool | None = None) -> datetime:
    """Parse a time, which has a zone only if the cell says so. Raises ValueError."""
    if not form and (time := iso_datetime(cell)):
        return time
    is_number = not form and cell[:5].isdecimal()
    try:
        if is_number and (compact := _COMPACT.fullmatch(cell)):
            cell = "{}-{}-{} {}:{}:{}".format(*compact.groups("00"))
        elif is_number and re.fullmatch(r"\d{9,}([.,]\d+)?", cell):
            return EPOCH + from_epoch(int(cell) if cell.isdecimal() else float(cell.replace(",", "."))) * MICROSECOND
        elif is_number and re.fullmatch(r"[345]\d{4}([.,]\d+)?", cell):  # a spreadsheet's count of days
            return datetime(1899, 12, 30) + timedelta(seconds=round(float(cell.replace(",", ".")) * 86_400))  # noqa: DTZ001  # local time
        time = datetime.strptime(cell, form) if form else parse_time(cell, is_day_first)  # noqa: DTZ007  # local time
        if 1 < time.year < 9999:
            return time
    except (ValueError, OverflowError):
        pass
    hint = f"it does not match {form}" if form else "use 2026-01-31 12:30, or e.g. --time-format '%d/%m/%Y %H:%M'"
    raise ValueError(f"cannot read the time {shown(cell)}; {hint}")


def day_orders(cell: str) -> set[bool] | None:
    """For a date such as 13/01/2026, return whether its day can come first (True) or second (False)."""
    if found := _YEAR_LAST.match(cell):
        return {is_day_first for is_day_first, month in ((True, found[2]), (False, found[1])) if int(month) <= 12}
    return None
