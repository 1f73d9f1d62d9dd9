"""Tracks whether an agent's start is slow, so that the time limits of a start can count from its end.

For example, a starting agent keeps missed presses for ten seconds. If its bindings take half a minute to start, it
keeps them for that half minute and ten seconds more. A quick start extends nothing.
"""

from __future__ import annotations

import math
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

import anyio

QUICK_S: Final = 0.25
"""Nobody notices if bindings wait for one another this long."""


class StartTime:
    """The stages of one agent's start that are under way, and the end of the last slow one."""

    def __init__(self) -> None:
        self.unhandled_since: float | None = None
        """While a controller makes up for its slow start, the beginning of that on the steady clock."""
        self._slow_from: Final[list[float]] = []
        self._slow_until = -math.inf
        self._limits: Final[dict[anyio.CancelScope, tuple[float, float]]] = {}
        """The beginning and the length of each time limit."""

    @property
    def since_slow_s(self) -> float:
        """The time since a slow stage has ended: zero while one lasts, and infinite if there has been none."""
        now = anyio.current_time()
        is_slow = now >= min(self._slow_from, default=math.inf)
        return 0.0 if is_slow else now - self._slow_until

    @property
    def has_been_slow(self) -> bool:
        """True if a stage is or was slow."""
        return self.since_slow_s < math.inf

    @contextmanager
    def stage(self, quick_s: float = QUICK_S) -> Iterator[None]:
        """Count the block as a stage, which is slow if it lasts for `quick_s`."""
        slow_from = anyio.current_time() + quick_s
        self._slow_from.append(slow_from)
        self._set_deadlines()
        try:
            yield
        finally:
            self._slow_from.remove(slow_from)
            if anyio.current_time() >= slow_from:
                self._slow_until = anyio.current_time()
            self._set_deadlines()

    @contextmanager
    def move_on_after(self, seconds: float) -> Iterator[None]:
        """Cancel the block this long after its beginning, or after the end of a slow stage."""
        with anyio.CancelScope() as scope:
            self._limits[scope] = anyio.current_time(), seconds
            self._set_deadlines()
            try:
                yield
            finally:
                del self._limits[scope]

    def _set_deadlines(self) -> None:
        for scope, (began_at, seconds) in self._limits.items():
            scope.deadline = math.inf if self._slow_from else max(began_at, self._slow_until) + seconds
