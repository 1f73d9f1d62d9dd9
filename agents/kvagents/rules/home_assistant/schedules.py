"""Schedule helpers as weeks that are on or off."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

from kvagents.rules.home_assistant.syntax import Unsupported, listed, mapping, seconds

_DAYS: Final = ("monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday")
_DAY_MIN: Final = 24 * 60


def week_of(schedule: Mapping[str, Any]) -> str | None:
    """Return the text of the week, or None if a time is not a whole minute or cannot be read."""
    try:
        days = [_slots(schedule.get(day)) for day in _DAYS]
    except Unsupported:
        return None
    groups: dict[str, list[str]] = {}
    for day, slots in zip(_DAYS, days, strict=True):
        groups.setdefault(slots, []).append(day[:3])
    return "; ".join(f"{','.join(names)} {slots}" for slots, names in groups.items())


def has_data(schedule: Mapping[str, Any]) -> bool:
    """Return True if a block gives the schedule attributes, which a week that is on or off would lose."""
    return any(isinstance(block, dict) and block.get("data") for day in _DAYS for block in listed(schedule.get(day)))


def _slots(blocks: Any) -> str:
    """Write the times of one day, from midnight on. A block may begin where another ends."""
    spans = [(_minute(mapping(block).get("from")), _minute(mapping(block).get("to"))) for block in listed(blocks)]
    slots = {0: "off"} | {end: "off" for _, end in spans if end < _DAY_MIN} | {begin: "on" for begin, _ in spans}
    return ", ".join(f"{minute // 60:02}:{minute % 60:02} {slots[minute]}" for minute in sorted(slots))


def _minute(given: Any) -> int:
    length_s = seconds(given)
    if length_s == _DAY_MIN * 60 - 1:  # people write 23:59:59 for the end of the day
        return _DAY_MIN
    if length_s % 60 or not 0 <= length_s <= _DAY_MIN * 60:
        raise Unsupported("a schedule takes whole minutes")
    return int(length_s // 60)
