"""Splits and edits iCalendar text. Pure.

This works on lines, so that one broken event does not spoil a file, and an edit leaves all other properties untouched.
"""

from __future__ import annotations

import hashlib
import re
from collections.abc import Iterator, Mapping
from datetime import UTC, datetime
from functools import cache
from itertools import chain, takewhile
from typing import Final
from zoneinfo import available_timezones

from kvagents.framework import Failed
from kvnode.data.text.encodings import NotText, decode_export, encoding_of

MAX_BYTES: Final = 32 << 20
MAX_EVENTS: Final = 20_000
MAX_SOURCE: Final = 200_000
"""The most characters of one event with all its exceptions."""
MAX_UID: Final = 255
TIMES: Final = ("DTSTART", "DTEND", "RECURRENCE-ID", "EXDATE", "RDATE")
EXACT: Final = "X-KVNODE-EXACT"
"""The seconds of DURATION beyond its days. They do not follow a change of the clocks."""
_SECONDS: Final = {"H": 3600, "M": 60, "S": 1}
_FOLD: Final = 74
_NAME: Final = re.compile(r"[\w-]*")
_TZID: Final = re.compile(r';TZID=(?:"([^"]*)"|([^:;]*))', re.IGNORECASE)


def digest(text: str) -> str:
    """A stable name for a text."""
    return hashlib.sha256(text.encode(errors="replace")).hexdigest()[:32]


def decode(data: bytes) -> str:
    """Decode a file or a server's answer. Raises Failed."""
    if encoding_of(data).startswith("utf-8"):
        data = re.sub(rb"\r?\n[ \t]", b"", data)  # a fold may split a character
    try:
        return decode_export(data).text
    except NotText as error:
        raise Failed("bad_reply", f"the calendar is {error}") from None


def _lines(text: str) -> list[str]:
    return [line for line in re.sub(r"\n[ \t]", "", re.sub(r"[\r\n]+", "\n", text)).split("\n") if line.strip()]


def _name(line: str) -> str:
    return found[0].upper() if (found := _NAME.match(line)) else ""


def _value(block: list[str], name: str) -> str:
    """A property of the component itself, not of one nested in it."""
    depth = 0
    for line in block:
        found = _name(line)
        depth += (found == "BEGIN") - (found == "END")
        if depth == 1 and found == name:
            return line.partition(":")[2]
    return ""


def _blocks(lines: list[str], kind: str) -> Iterator[list[str]]:
    start = None
    for index, line in enumerate(lines):
        if line.upper() == f"BEGIN:{kind}":
            if start is not None:
                yield lines[start:index]
            start = index
        elif start is not None and line.upper() == f"END:{kind}":
            yield lines[start : index + 1]
            start = None
    if start is not None:
        yield lines[start:]


def split(text: str) -> dict[str, str]:
    """Split into one calendar per UID, with the time zones it needs and without attachments. Raises Failed."""
    lines = [line.rstrip() for line in _lines(text) if _name(line) not in ("ATTACH", "X-ALT-DESC")]
    marks = [line.upper() for line in lines if line.upper() in ("BEGIN:VCALENDAR", "END:VCALENDAR")]
    if "BEGIN:VCALENDAR" not in marks:
        raise Failed("bad_reply", "not an iCalendar file: BEGIN:VCALENDAR is missing")
    if marks[-1] != "END:VCALENDAR":
        raise Failed("bad_reply", "the calendar is cut off: END:VCALENDAR is missing")
    events: dict[str, list[str]] = {}
    seen: dict[tuple[str, str], str] = {}
    needed: dict[str, dict[str, list[str]]] = {}
    for calendar in _blocks(lines, "VCALENDAR"):  # each has its own time zones
        zones = {_value(block, "TZID").replace("\\", ""): block for block in _blocks(calendar, "VTIMEZONE")}
        default = [line for line in calendar if line.upper().startswith("X-WR-TIMEZONE")][:1]
        for uid, own in _by_uid(calendar, seen).items():
            used = sorted({quoted or bare for line in own for quoted, bare in _TZID.findall(line)})
            events.setdefault(uid, []).extend(own)
            needed.setdefault(uid, {"": default}).update({name: zones[name] for name in used if name in zones})
    head = ["BEGIN:VCALENDAR", "VERSION:2.0", "PRODID:-//kvnode//cal//EN"]
    sources = {}
    total = 0
    for uid, own in events.items():
        sources[uid] = "\n".join([*head, *chain.from_iterable(needed[uid].values()), *own, "END:VCALENDAR", ""])
        total += len(sources[uid])
        check_size(len(sources), total)
    return sources


def updated(old: str, new: str) -> str:
    """Apply a source that only changes or cancels single dates to the series `old`. Any other replaces it."""
    changed = [_value(block, "RECURRENCE-ID") for block in _blocks(_lines(new), "VEVENT")]
    if not all(changed):
        return new
    kept = [block for block in _blocks(_lines(old), "VEVENT") if _value(block, "RECURRENCE-ID") not in changed]
    zones = {_value(block, "TZID"): block for text in (new, old) for block in _blocks(_lines(text), "VTIMEZONE")}
    head = takewhile(lambda line: line.upper() not in ("BEGIN:VTIMEZONE", "BEGIN:VEVENT"), _lines(old))
    blocks = [*zones.values(), *kept, *_blocks(_lines(new), "VEVENT")]
    return "\n".join([*head, *chain.from_iterable(blocks), "END:VCALENDAR", ""])


def prepared(source: str) -> str:
    """Rewrite a source for the parser, which would otherwise misread it.

    The parser shares time zones between all files by name, takes a date with a TZID for midnight, fails on an empty
    default zone, and cannot tell ``P1D`` from ``PT24H``.
    """
    lines = _lines(source)
    names = {}
    for block in _blocks(lines, "VTIMEZONE"):
        name = _value(block, "TZID").replace("\\", "")
        if name not in _known_zones() and any(_name(line) == "TZOFFSETTO" for line in block):
            names[name] = f"zone-{digest(''.join(block))}"
    out = []
    for line in lines:
        name, value = _name(line), line.rpartition(":")[2].strip()
        if name == "X-WR-TIMEZONE" and not value:
            continue
        if name == "TZID" and (own := names.get(line.partition(":")[2].replace("\\", "").rstrip())):
            out.append(f"TZID:{own}")
        elif name in TIMES and re.fullmatch(r"\d{8}(,\d{8})*", value):
            out.append(_TZID.sub("", line))
        elif name in TIMES:
            out.append(_TZID.sub(lambda found: _parameter(found, names), line))
        else:
            out.append(line)
        if name == "DURATION":
            parts = re.findall(r"(\d{1,9})([HMS])", value.upper())
            out.append(f"{EXACT}:{sum(int(count) * _SECONDS[unit] for count, unit in parts)}")
    return "\n".join(out)


def _parameter(found: re.Match[str], names: Mapping[str, str]) -> str:
    name = found[1] or found[2]
    return f";TZID={names[name]}" if name in names else found[0]


@cache
def _known_zones() -> set[str]:
    return available_timezones()


def check_size(events: int, characters: int = 0) -> None:
    """Raises Failed if a calendar is too large for the tree."""
    if events > MAX_EVENTS or characters > MAX_BYTES:
        raise Failed("too_large", f"the calendar has more than {MAX_EVENTS} events or {MAX_BYTES >> 20} MiB")


def _by_uid(lines: list[str], seen: dict[tuple[str, str], str]) -> dict[str, list[str]]:
    events: dict[str, list[str]] = {}
    for block in _blocks(lines, "VEVENT"):
        uid = _value(block, "UID")
        content = _value(block, "DTSTART") + _value(block, "SUMMARY")
        # Some generators omit the UID, or give all events the same one.
        is_exception = _value(block, "RECURRENCE-ID")
        if not uid or (not is_exception and seen.setdefault((uid, _value(block, "SEQUENCE")), content) != content):
            uid = digest(uid + content)
            block[1:] = [f"UID:{uid}", *(line for line in block[1:] if _name(line) != "UID")]
        events.setdefault(uid if len(uid) <= MAX_UID and uid.isprintable() else digest(uid), []).extend(block)
    return events


def unstamped(source: str) -> str:
    """A source without DTSTAMP, which many feeds set to the time of the request."""
    return re.sub(r"(?im)^DTSTAMP\b.*\n", "", source)


def summary_of(source: str) -> str:
    """The raw summary, even of an event that does not parse."""
    return next((_value(block, "SUMMARY") for block in _blocks(_lines(source), "VEVENT")), "")


def acknowledge(text: str, time: datetime) -> str:
    """Mark the alarms as acknowledged up to `time`, for RFC 9074 clients and for Thunderbird."""
    names = {"BEGIN:VALARM": "ACKNOWLEDGED", "BEGIN:VEVENT": "X-MOZ-LASTACK"}
    lines: list[str] = []
    slots: dict[str, int] = {}
    for line in _lines(text):
        if (name := _name(line)) in slots:
            lines[slots[name]] = max(lines[slots[name]], f"{name}:{line.partition(':')[2]}")
            continue
        lines.append(line)
        if added := names.get(line.upper()):
            slots[added] = len(lines)
            lines.append(f"{added}:{time.astimezone(UTC):%Y%m%dT%H%M%SZ}")
    return "\n".join(lines)


def encode(text: str) -> bytes:
    """The wire form: UTF-8 with CRLF, folded at 75 bytes."""
    piece = re.compile(rb".{1,%d}(?![\x80-\xbf])" % _FOLD)
    return b"".join(b"\r\n ".join(piece.findall(line.encode())) + b"\r\n" for line in _lines(text))
