"""Attributes that hold durations, times of day or a time zone. Pure; each function raises AttributeProblem."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final
from zoneinfo import ZoneInfo

from kvagents.framework.planning.convert import AttributeProblem, attribute_errors
from kvagents.framework.planning.moments import Moment, Place, Span
from kvnode.data.text.times import parse_duration
from kvnode.model.times_of_day import time_text

MAX_DURATION_S: Final = 366 * 86_400


def duration_of(key: str, given: str | float) -> float:
    """The duration that the attribute `key` gives, in seconds."""
    with attribute_errors(key):
        return parse_duration(given)


def seconds_of(attributes: Mapping[str, Any], key: str, default: float, *, least: float = 0.0) -> float:
    """A duration, given in seconds or as text such as ``5min``."""
    seconds = duration_of(key, attributes[key]) if key in attributes else default
    if seconds < least:
        raise AttributeProblem(key, f"must be at least {least:g} s")
    return seconds


def read_seconds(attributes: Mapping[str, Any], key: str, default: float = 0.0) -> float:
    """A duration of at most a year."""
    if key not in attributes:
        return default
    given = attributes[key]
    seconds = duration_of(key, given if isinstance(given, (int, float)) else str(given))
    if seconds > MAX_DURATION_S:
        raise AttributeProblem(key, f"{given} is longer than a year")
    return seconds


def read_times(attributes: Mapping[str, Any], key: str) -> tuple[tuple[str, Moment], ...]:
    """One time of day or a list of them, each with its text."""
    given = attributes.get(key, [])
    texts = given if isinstance(given, list) else [given]
    if key in attributes and not texts:
        raise AttributeProblem(key, "the list of times is empty; expected a time such as 07:00")
    with attribute_errors(key):
        return tuple((text, Moment.parse(text)) for text in map(time_text, texts))


def read_span(attributes: Mapping[str, Any], key: str) -> Span | None:
    """A part of the day, such as ``22:00..07:00``."""
    with attribute_errors(key):
        return Span.parse(attributes[key]) if key in attributes else None


def read_place(attributes: Mapping[str, Any], *, needs_zone: bool = False) -> Place:
    """The attributes ``zone`` and ``place``."""
    if needs_zone and "zone" not in attributes:
        raise AttributeProblem("zone", "times are local: give the agent a zone, such as Europe/Berlin")
    zone = attributes.get("zone", "UTC")
    try:
        ZoneInfo(zone)
    except (KeyError, OSError, ValueError):
        raise AttributeProblem("zone", f"there is no time zone {zone!r}; use a name such as Europe/Berlin") from None
    return Place(zone, *attributes.get("place", ()))


def zone_of(attributes: Mapping[str, Any]) -> ZoneInfo | None:
    """The attribute ``zone``, or None for the machine's time zone."""
    return ZoneInfo(read_place(attributes).zone) if "zone" in attributes else None
