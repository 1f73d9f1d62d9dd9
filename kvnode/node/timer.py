"""A timer that wakes its owner at a deadline."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

import anyio

from kvnode.core.effects import Now
from kvnode.transport.wakeups import clock as loop_clock

NEVER: Final = 1 << 62
"""A deadline that is never reached, in milliseconds."""
REST_MS: Final = 60_000
"""The longest sleep, even if nothing is due."""


class Alarm:
    """A timer that calls `ring` at a deadline.

    `due` returns the deadline in milliseconds of `clock`'s `mono`, or :data:`NEVER` if nothing is scheduled. Call
    :meth:`changed` after changing it.

    Most changes, such as a timely reply, postpone the deadline. They are noticed when the old deadline arrives, so they
    need not touch the timer.
    """

    def __init__(self, due: Callable[[], int], clock: Callable[[], Now], ring: Callable[[], None]) -> None:
        self._due: Final = due
        self._clock: Final = clock
        self._ring: Final = ring
        self._at = NEVER
        self._sleep: anyio.CancelScope | None = None
        self._loop_time: Callable[[], float] = anyio.current_time
        self.late_ms = 0
        """How late the timer last fired."""

    def changed(self) -> None:
        """Signal that the pending work or its deadline has changed. This moves the timer without waking its task."""
        if self._due() < self._at and self._sleep is not None:
            self._set(self._sleep)

    def _set(self, sleep: anyio.CancelScope) -> None:
        now = self._clock().mono
        self._at = min(self._due(), now + REST_MS)
        sleep.deadline = self._loop_time() + max(self._at - now, 1) / 1000

    async def run(self) -> None:
        """Call `ring` at each deadline until cancelled. After each call, wait for :meth:`changed`."""
        self._loop_time = loop_clock()
        is_due = False
        while True:
            with anyio.CancelScope() as self._sleep:
                if is_due:
                    self._at = NEVER
                    self._ring()
                else:
                    self._set(self._sleep)
                await anyio.sleep_forever()
            now = self._clock().mono
            is_due = self._due() <= now
            if is_due:
                self.late_ms = now - self._at
