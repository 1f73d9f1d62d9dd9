"""Parsers for attributes that the energy agents share. Pure; invalid values raise :class:`AttributeProblem`."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import time
from typing import Any

from kvagents.framework import AttributeProblem, attribute_path
from kvagents.framework.planning.time_attributes import seconds_of
from kvnode.core.path import Path
from kvnode.model.literals import time_of_day


def required(attributes: Mapping[str, Any], key: str, example: str = "") -> Any:
    """The value of an attribute that has no default."""
    if key not in attributes:
        raise AttributeProblem(key, f"is required, such as {key}: {example}" if example else "is required")
    return attributes[key]


def path_of(attributes: Mapping[str, Any], key: str, default: Path | None = None) -> Path:
    """A path; required unless there is a default."""
    if key not in attributes and default is not None:
        return default
    return attribute_path(key, required(attributes, key, "home.energy" if key == "dest" else "home.cellar.device"))


def clock_of(key: str, text: object) -> time:
    """A time of day such as ``7:30``, found in the attribute `key`."""
    if (clock := time_of_day(text)) is not None:
        return clock
    try:  # earlier releases took any two numbers, such as 7:5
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
