"""Parsers for attributes that the energy agents share. Pure; invalid values raise :class:`AttributeProblem`."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import time
from typing import Any
from zoneinfo import ZoneInfo

from kvagents.framework.planning.attributes import attribute_path
from kvagents.framework.planning.convert import AttributeProblem
from kvagents.framework.planning.time_attributes import duration_of, read_place
from kvnode.core.path import Path


def required(attributes: Mapping[str, Any], key: str) -> Any:
    """The value of an attribute that has no default."""
    if key not in attributes:
        raise AttributeProblem(key, "is required")
    return attributes[key]


def path_of(attributes: Mapping[str, Any], key: str, default: Path | None = None) -> Path:
    """A path; required unless there is a default."""
    if key not in attributes and default is not None:
        return default
    return attribute_path(key, required(attributes, key))


def optional_path(attributes: Mapping[str, Any], key: str) -> Path | None:
    """A path, or None if the attribute is absent."""
    return path_of(attributes, key) if key in attributes else None


def seconds_of(attributes: Mapping[str, Any], key: str, default: float, *, least: float = 0.0) -> float:
    """A duration, given in seconds or as text such as ``5min``."""
    seconds = duration_of(key, attributes[key]) if key in attributes else default
    if seconds < least:
        raise AttributeProblem(key, f"must be at least {least:g} s")
    return seconds


def clock_of(key: str, text: object) -> time:
    """A time of day such as ``7:30``, found in the attribute `key`."""
    try:
        hour, minute = map(int, str(text).split(":"))
        return time(hour, minute)
    except ValueError:
        raise AttributeProblem(key, f"expected a time of day such as 07:30, not {text!r}") from None


def cycle_of(attributes: Mapping[str, Any], default_s: float) -> float:
    """The attribute ``cycle``: the time between two decisions of a controller."""
    cycle_s = seconds_of(attributes, "cycle", default_s, least=0.1)
    if cycle_s > 10:
        raise AttributeProblem("cycle", "must be at most 10 s, or setpoints would expire")
    return cycle_s


def zone_of(attributes: Mapping[str, Any]) -> ZoneInfo | None:
    """The attribute ``zone``, or None for the machine's time zone."""
    return ZoneInfo(read_place(attributes).zone) if "zone" in attributes else None
