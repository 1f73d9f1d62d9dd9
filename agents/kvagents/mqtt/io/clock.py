"""The broker's clock for durations."""

from __future__ import annotations

import time

from kvnode.data.clock import SYSTEM


def steady() -> float:
    """Like ``SYSTEM.steady``, but also usable in the transport's callbacks, which run outside of any task."""
    return time.monotonic() + SYSTEM.suspended()
