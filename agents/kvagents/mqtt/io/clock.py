"""The broker's clock for durations."""

from __future__ import annotations

from kvnode.data.clock import SYSTEM


def steady() -> float:
    """Return the steady time of the running task's machine."""
    return SYSTEM.steady()
