"""Time zones as exports name them: by an offset, an abbreviation, or a region. Pure."""

from __future__ import annotations

import re
from datetime import UTC, timedelta, timezone, tzinfo
from typing import Final, NamedTuple
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError


class Abbreviation(NamedTuple):
    """Beside one time, it stands for its `hours` east of UTC. Above many, it stands for the clock of its `region`."""

    hours: int
    region: str


ABBREVIATIONS: Final = {
    name: Abbreviation(hours + is_summer, region)
    for hours, region, seasons in (
        (0, "Europe/Lisbon", ("WET", "WEST")),
        (0, "Europe/London", ("", "BST")),
        (1, "Europe/Berlin", ("CET MEZ", "CEST MESZ")),
        (2, "Europe/Helsinki", ("EET OEZ", "EEST OESZ")),
        (-5, "America/New_York", ("EST", "EDT")),
        (-6, "America/Chicago", ("", "CDT")),
        (-7, "America/Denver", ("", "MDT")),
        (-8, "America/Los_Angeles", ("PST", "PDT")),
    )
    for is_summer, names in enumerate(seasons)
    for name in names.split()
}
"""CST, MST and IST are missing, because each is the name of several clocks."""

_OFFSET: Final = re.compile(r"(?i)(?:utc(?!h)|gmt)(?: ?([-+])(\d\d?)(?::?(\d\d))?)?")
_REGION: Final = re.compile(r"[A-Z][a-z]+/[A-Z][\w/-]+")
_WORD: Final = re.compile(r"(?<![A-Za-z])(?:WET|EST|(?i:(?!wet|west|est)[a-z]{3,4}))(?![A-Za-z])")
"""Leaves out everyday words: wet and est. in small letters, and WEST, which has WET beside it if it is a zone."""


def zone_in(title: str) -> tzinfo | None:
    """Return the zone that a title names. Both seasons, as in ``GMT/BST``, count more than an offset beside them."""
    if (region := _region_in(title)) is not None:
        return region
    words = [word.upper() for word in _WORD.findall(title)]
    named = [ABBREVIATIONS[word] for word in words if word in ABBREVIATIONS]
    offset = _OFFSET.search(title)
    if named and (offset is None or not offset[1] or len(set(named)) > 1):
        return ZoneInfo(named[0].region)
    if offset is None:
        return None
    distance = timedelta(hours=int(offset[2] or 0) % 24, minutes=int(offset[3] or 0) % 60)
    return timezone(-distance if offset[1] == "-" else distance) if distance else UTC


def _region_in(title: str) -> tzinfo | None:
    """Return the zone that a title names as in ``Europe/Berlin``."""
    for name in _REGION.findall(title):
        try:
            return ZoneInfo(name)
        except (ZoneInfoNotFoundError, OSError, ValueError):
            continue
    return None
