"""Notices steps of the clock and suspension in an idle node, and reports the work that waits for the clock."""

from __future__ import annotations

import logging
from contextlib import suppress
from typing import Final

import anyio

from kvnode.core.effects import Now
from kvnode.core.hlc import wall_ms
from kvnode.data.clock import LOOK_S, SET_SINCE_S, STEP_S, SYSTEM, Clock, StepDetector
from kvnode.node.driver import Driver
from kvnode.node.errors import Stopping

CLOCK: Final = "clock"
"""The kind and the subject of the report."""
REST_S: Final = 60.0
"""The pause between looks while nothing depends on the date. A step of the clock cuts it short."""
_UNSET: Final = "the clock has not been set, so these wait for it: {}; turn on NTP"
_JUMPED: Final = (
    "the clock has jumped ahead, or the node was off for more than a day, so these wait until the clock has run "
    "evenly for an hour: {}; check that the date is right"
)

_log: Final = logging.getLogger(__name__)


class ClockWatch:
    """Watches the clock of `driver`, whose readings go through `steps`. Create it before the driver runs.

    The newest stamp in the store shows when the node last ran. If that run ended while it `was_waiting` for the clock,
    its stamps prove nothing, and the wait starts again.
    """

    def __init__(self, driver: Driver, steps: StepDetector, *, was_waiting: bool, machine: Clock = SYSTEM) -> None:
        self._machine: Final = machine
        self._driver: Final = driver
        newest_ms = wall_ms(driver.replica.state.clock.last)
        if was_waiting or newest_ms:
            steps.resume(0 if was_waiting else newest_ms / 1000, driver.now().mono / 1000)
        tree, name = driver.replica.tree, driver.replica.name
        self._old_leases: Final = [
            (key, version.dot)
            for key in tree.leased()
            for version in tree.get(key)
            if version.details.lease is not None and version.details.lease.holder == name
        ]
        self._seen = driver.now()
        self._report(self._seen)

    async def run(self) -> None:
        """Look at the clock until the node stops."""
        never = anyio.Event()
        with suppress(Stopping):
            while True:
                await self._machine.wait(never, LOOK_S if self._matters(self._seen) else REST_S)
                seen, now = self._seen, self._driver.now()
                self._seen = now
                if abs(step_s := now.step_since(seen) / 1000) >= STEP_S:
                    _log.warning("the clock was stepped", extra={"seconds": round(step_s)})
                has_slept = now.mono - seen.mono > 2_000 * LOOK_S
                if has_slept or now.is_reset_since(seen):
                    await self._driver.call(lambda replica, now: replica.follow_clock(now))
                self._report(now)

    def _matters(self, now: Now) -> bool:
        """Return whether the clock is in doubt, or a value will expire by it."""
        is_doubted = bool(now.doubt) or now.wall < SET_SINCE_S * 1000
        return is_doubted or self._driver.replica.state.next_expiry() is not None

    def _report(self, now: Now) -> None:
        is_unset = now.wall < SET_SINCE_S * 1000
        waiting = self._waiting(now) if is_unset or now.doubt else []
        shown = self._driver.reports.get(CLOCK, CLOCK)
        if waiting:
            text = (_UNSET if is_unset else _JUMPED).format(", ".join(waiting))
            if shown is None or shown.text != text:
                self._driver.report(CLOCK, CLOCK, text)
        elif shown is not None:
            self._driver.report(CLOCK, CLOCK, "nothing waits for the clock any more", resolved=True)

    def _waiting(self, now: Now) -> list[str]:
        """Name the work that depends on the date."""
        state = self._driver.replica.state
        waiting = []
        if any(keep.ms is not None for keep in state.history.keeps.values()):
            waiting.append("pruning the history by age")
        if state.next_expiry() is not None:
            waiting.append("removing expired values")
        leases = (v for key, dot in self._old_leases for v in state.tree.get(key) if v.dot == dot)
        if any(lease.is_stale(now.wall) and not lease.is_stale(now.trusted) for lease in leases):
            waiting.append("ending leases from before the restart")
        return waiting
