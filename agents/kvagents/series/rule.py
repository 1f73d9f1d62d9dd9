"""The settings for recording a set of paths."""

from __future__ import annotations

from dataclasses import dataclass

from kvagents.framework import IDENTITY, Converter
from kvagents.framework.past.track import DAY
from kvnode.core.path import Pattern


@dataclass(frozen=True, slots=True)
class Rule:
    """How to record the paths that match `patterns`, or without patterns those with a source. Times in microseconds."""

    patterns: tuple[Pattern, ...] = ()
    record: str | bool | None = None
    """gauge, counter or state. False disables recording, and None follows the value's kind."""
    delta: float = 0.0
    interval: int = 0
    wraps: float | None = None
    heartbeat: int = 0
    keep: int = 400 * DAY
    field: tuple[str, ...] = ()
    converter: Converter = IDENTITY
    kind: str | None = None
    unit: str | None = None
    name: str | None = None
    tags: tuple[tuple[str, str], ...] = ()
