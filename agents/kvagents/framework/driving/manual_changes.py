"""The last manual change of a device, and the hand hold that may go with it. Pure.

No clocks decide between a person and a rule: a wish stands until there is a manual change that it does not name.
"""

from __future__ import annotations

import hashlib
import math
from collections import deque
from collections.abc import Iterable
from dataclasses import replace
from datetime import datetime, timedelta
from typing import Final

from kvagents.framework.driving.parts import PartState
from kvagents.framework.planning.stored_times import FIRST_DATE, StoredTimes
from kvnode.core.path import Path
from kvnode.data.clock import STEP_S
from kvnode.model.holds import DEVICE, Decision

SAVE_HOLD_S: Final = 300.0
"""The interval at which the time that is left of a hand hold is recorded."""
MOST_KNOWN: Final = 8
_STEP: Final = timedelta(seconds=STEP_S)


class ManualChanges:
    """The manual change in force, which all parts of a device share."""

    def __init__(self) -> None:
        self.current = Decision()
        self.hold_due = math.inf
        """The time at which the hand hold must be counted next."""
        self.counted_at = 0.0
        """The time at which ``current.hold``, the seconds that are left, was last updated."""
        self._times = StoredTimes(FIRST_DATE)
        self._known: Final[deque[str]] = deque(maxlen=MOST_KNOWN)
        """The IDs of earlier manual changes. Another host may not have heard that they have ended."""

    @property
    def is_held(self) -> bool:
        """True during a hand hold."""
        return self.current.hold is not None

    @property
    def refusal(self) -> str | None:
        """The message with which a hand hold refuses a program's command, or None without a hold."""
        return None if self.current.hold is None else f"it is held by {self.current.by or 'hand'}"

    def recall(self, saved: Decision, src: Path, now: float, wall: datetime) -> None:
        """Take the manual change from the record of a part. Among several records, one with a hand hold wins."""
        if not self.current.manual_change_id and saved.since is not None:
            self.end(saved.since)
        outranks_current = not self.is_held and (saved.hold or not self.current.manual_change_id)
        if saved.manual_change_id and outranks_current:
            via = src if saved.via is None or saved.safety else saved.via
            self._set(Decision(saved.manual_change_id, saved.by, saved.since, saved.hold, saved.until, via=via), now)
            if saved.hold is not None:
                self._times = StoredTimes(wall)
                until = wall + timedelta(seconds=saved.hold)
                if saved.until is not None and saved.until >= FIRST_DATE:
                    until = self._times.recall(saved.until, until)
                self._hold_until(until, now, wall)
        self.merge_replaced(saved)

    def make(self, by: str, unique: str, src: Path, hold_s: float, now: float, wall: datetime) -> None:
        """Record a manual change, which replaces any hand hold. Its ID is derived from the text `unique`."""
        manual_change_id = hashlib.sha256(unique.encode()).hexdigest()[:8]
        if manual_change_id != self.current.manual_change_id:
            until = wall + timedelta(seconds=hold_s) if hold_s else None
            self._set(Decision(manual_change_id, by, wall, hold_s or None, until, via=src), now)

    def note_replaced(self, paths: Iterable[Path]) -> None:
        """Note that a program's command has set the parts with these command paths since the manual change."""
        known = self.current.replaced or []
        new = [path for path in paths if path not in known]
        if new and self.current.manual_change_id and not self.is_held:
            self.current = replace(self.current, replaced=known + new)

    def note_renewed(self, src: Path) -> None:
        """Note that the author of the manual change has set a part again."""
        if self.current.replaced:
            others = [path for path in self.current.replaced if path != src]
            self.current = replace(self.current, replaced=others or None)

    def merge_replaced(self, other: Decision) -> None:
        """Take the replaced parts from a record of the same manual change."""
        if other.manual_change_id == self.current.manual_change_id:
            self.note_replaced(other.replaced or ())

    def end(self, since: datetime | None) -> None:
        """Leave the device to the rules. `since` stays on record as the time of a person's last decision."""
        self.current = Decision(since=since)
        self.hold_due = math.inf

    def reinstate(self, decision: Decision, counted_at: float) -> None:
        """Go back to an earlier decision. Its hand hold has kept running since it was last counted."""
        self._set(decision, counted_at)

    def count_hold(self, now: float, wall: datetime) -> bool:
        """Update the time that is left of the hand hold. Returns True if it has run out."""
        if self.current.hold is None:
            return False
        until = self.current.until or wall
        drift = self._drift(now, wall)
        if abs(drift) >= _STEP:
            until = self._times.step(drift, wall).deadline(until)
        elif now >= self.counted_at + self.current.hold:
            return True
        self._hold_until(until, now, wall)
        return until <= wall

    def is_count_due(self, now: float, wall: datetime) -> bool:
        """Return True if the hand hold must be counted: at its interval, and after a step of the clock."""
        return now >= self.hold_due or abs(self._drift(now, wall)) >= _STEP

    def _drift(self, now: float, wall: datetime) -> timedelta:
        """Return how far the wall clock has been set since the hand hold was last counted."""
        hold_s = self.current.hold
        until = self.current.until
        if not hold_s or until is None:
            return timedelta()
        return wall + timedelta(seconds=self.counted_at + hold_s - now) - until

    def _hold_until(self, until: datetime, now: float, wall: datetime) -> None:
        left_s = max((until - wall).total_seconds(), 0.0)
        self._set(replace(self.current, hold=left_s, until=until), now)

    def gives_way(self, other: Decision, part: PartState, wall: datetime) -> bool:
        """Return True if the record of another host has a later decision of a person.

        A host that does not know of a hold takes its effect on the device for a wall switch.
        """
        own = self.current
        is_close = part.traits.profile.is_close
        if other.since is None or other.manual_change_id in self._known:
            return False
        if self.is_held and other.by == DEVICE and is_close(part.slots.last_value.value, other.found):
            return False
        if _left_s(other, wall) and own.by == DEVICE and is_close(other.goal, part.reports.value):
            return True
        return own.since is None or other.since > own.since

    def adopt(self, other: Decision, src: Path, now: float, wall: datetime) -> None:
        """Take the decision in the record of another host."""
        if other.manual_change_id is None:
            self.end(other.since)
        else:
            left_s = _left_s(other, wall)
            until = wall + timedelta(seconds=left_s) if left_s else None
            self._set(Decision(other.manual_change_id, other.by, other.since, left_s, until, via=src), now)

    def _set(self, decision: Decision, now: float) -> None:
        self.current = decision
        self.counted_at = now
        self.hold_due = math.inf if decision.hold is None else now + min(decision.hold, SAVE_HOLD_S)
        if decision.manual_change_id and decision.manual_change_id not in self._known:
            self._known.append(decision.manual_change_id)


def _left_s(decision: Decision, wall: datetime) -> float | None:
    """Return what is left of a hand hold in another host's record. That host may have been off for days."""
    if decision.hold is None or decision.until is None:
        return None
    left_s = min(decision.hold, (decision.until - wall).total_seconds())
    return left_s if left_s > 0 else None
