"""Applies the rule of :mod:`kvagents.framework.planning.stored_times` to the clock of a running binding."""

from __future__ import annotations

from datetime import timedelta
from typing import Final

from kvagents.framework.link import Link
from kvagents.framework.planning.stored_times import ClockStep, StoredTimes
from kvnode.data.clock import SYSTEM


class FollowedClock:
    """Make one when the binding starts, pass each stored deadline through `times`, and ask for steps in each round."""

    def __init__(self, link: Link) -> None:
        self._link: Final = link
        self._stepped_s = SYSTEM.stepped()
        self.times: Final = StoredTimes(link.wall())

    def take_step(self) -> ClockStep | None:
        """Return the step of the clock since the last call, if there was one."""
        before_s = self._stepped_s
        self._stepped_s = SYSTEM.stepped()
        if self._stepped_s == before_s:
            return None
        return self.times.step(timedelta(seconds=self._stepped_s - before_s), self._link.wall())
