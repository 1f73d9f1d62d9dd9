"""A kind's answer for a binding that must not run in a trial. Pure."""

from __future__ import annotations

from dataclasses import dataclass

from kvnode.core.path import Path


@dataclass(frozen=True, slots=True)
class Withheld:
    """The binding is not started, for this `reason`. It starts once a binding below `device` is handed over."""

    reason: str
    device: Path | None = None
