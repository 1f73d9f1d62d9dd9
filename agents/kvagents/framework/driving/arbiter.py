"""Keeps the choice of a person, and a hand hold, for one command path. Pure. `now` is in monotonic seconds."""

from __future__ import annotations

import hashlib
import math
from dataclasses import replace
from datetime import datetime, timedelta
from typing import Any, Final

from kvnode.data.holds import DEVICE, Decision, Intent, Mark, is_automatic

SAVE_S: Final = 300.0
"""How often the time that is left of a hand hold is recorded."""


class Arbiter:
    """Says whose commands count. `decision` starts as an earlier run has recorded it."""

    def __init__(self, decision: Decision, now: float) -> None:
        self.decision = decision
        self._counted_at = now
        """The moment at which ``decision.hold`` was right."""

    @property
    def is_held(self) -> bool:
        """True during a hand hold."""
        return self.decision.hold is not None

    def objection(self, author: str, mark: Mark) -> str | None:
        """Return the reason why a person's choice overrules a write, or None."""
        decision = self.decision
        if self.is_held and is_automatic(author):
            return f"it is held by {decision.by or 'hand'}"
        if mark.intent is not Intent.WISH or decision.admits(mark.after):
            return None
        return (
            "it was changed at the device" if decision.by == DEVICE else f"{decision.by or 'a person'} chose otherwise"
        )

    def choose(self, value: Any, by: str, unique: str, now: float, wall: datetime, hold_s: float = 0) -> None:
        """Record a choice, which replaces any hand hold. Its ID is derived from the text `unique`."""
        choice = hashlib.sha256(unique.encode()).hexdigest()[:8]
        if choice != self.decision.choice:
            until = wall + timedelta(seconds=hold_s) if hold_s else None
            self.decision, self._counted_at = Decision(choice, by, wall, hold_s or None, until), now
        self.aim(value)

    def aim(self, value: Any) -> None:
        """Record the value that the output is meant to have."""
        self.decision = replace(self.decision, goal=value)

    def release(self) -> None:
        """Let the rules decide."""
        self.decision = Decision(goal=self.decision.goal)

    def saved(self) -> tuple[Decision, float]:
        """Return the state, for :meth:`restore`."""
        return self.decision, self._counted_at

    def restore(self, state: tuple[Decision, float]) -> None:
        """Go back to an earlier state."""
        self.decision, self._counted_at = state

    def deadline(self) -> float:
        """Return when to call :meth:`count`."""
        return math.inf if self.decision.hold is None else self._counted_at + min(self.decision.hold, SAVE_S)

    def count(self, now: float, wall: datetime) -> None:
        """Count down a hand hold, and end it when its time is up."""
        if self.decision.hold is None:
            return
        if now >= self._counted_at + self.decision.hold:
            self.release()
            return
        left_s, self._counted_at = self.decision.hold - (now - self._counted_at), now
        self.decision = replace(self.decision, hold=left_s, until=wall + timedelta(seconds=left_s))
