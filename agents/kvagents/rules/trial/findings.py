"""The differences between a rule and the house, and the changes that may be differences. Pure.

A pump that stops 5 seconds after the key was pressed may have been stopped by a person, or by the old controller. One
such change is only a *suspect*. People are not punctual, so if most of the suspects come at the same time, to the
second, they are the old controller's, and the rule has that time wrong or lacks that step.
"""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime
from typing import Any, Final

import msgspec

from kvnode.data.text.times import short_duration

PUNCTUAL_S: Final = 1.0
"""The times of a controller's reactions are spread over less than this."""
AFTER_TRIGGER: Final = "after its trigger"
AFTER_STEP: Final = "after its last step"
BEFORE_STEP: Final = "before it would have"
_REFERENCES: Final = {
    BEFORE_STEP: "before the rule",
    AFTER_TRIGGER: "after the rule's trigger",
    AFTER_STEP: "after the rule's last step",
}
"""The wording in a report, by the key that is stored."""


class Difference(msgspec.Struct):
    """The value that the `house` gave to a path, and the one that the rule `would` have. None means nothing."""

    time: datetime
    cause: str
    path: str
    house: Any
    would: Any
    lasted_s: float | None = 0.0
    """The time until the rule or the house has set the path again, or None if neither has."""

    def length_s(self, now: datetime) -> float:
        """Return for how long it has lasted."""
        return max((now - self.time).total_seconds(), 0.0) if self.lasted_s is None else self.lasted_s

    def is_ended_by(self, change: Difference) -> bool:
        """Return True if with this change, the house has caught up with the rule."""
        distance_s = (change.time - self.time).total_seconds()
        is_next = self.lasted_s is None or self.lasted_s == distance_s
        return is_next and (change.path, change.house) == (self.path, self.would)


class Suspect(Difference):
    """A change that a rule would not have made at that time, with its distances from the rule's trigger and steps."""

    offsets_s: dict[str, float] = {}
    has_agreed: bool = False
    """True if it was close enough to the rule's step to have been counted as agreement."""

    def has_effect(self, path: str, value: Any) -> bool:
        """Return True if it has set this path. On and off are two effects; all other values count as one."""
        return self.path == path and (self.house == value or not isinstance(value, bool))


def recurring(suspects: Sequence[Suspect]) -> list[tuple[Suspect, Difference]]:
    """Return the suspects that are too punctual for a person, each with the difference that it stands for."""
    pairs = []
    for suspect in suspects:
        alike = [other for other in suspects if other.has_effect(suspect.path, suspect.house)]
        for reference, wording in _REFERENCES.items():
            if suspect in _punctual(alike, reference):
                cause = f"the house regularly does this {short_duration(round(suspect.offsets_s[reference]))} {wording}"
                difference = Difference(suspect.time, cause, suspect.path, suspect.house, None, suspect.lasted_s)
                pairs.append((suspect, difference))
                break
    return pairs


def _punctual(suspects: Sequence[Suspect], reference: str) -> list[Suspect]:
    """Return those that have the same distance from a reference, if they are several, and the majority."""
    timed = [suspect for suspect in suspects if reference in suspect.offsets_s]
    for first in timed:
        earliest_s = first.offsets_s[reference]
        together = [suspect for suspect in timed if 0 <= suspect.offsets_s[reference] - earliest_s <= PUNCTUAL_S]
        if len(together) > max(len(timed) / 2, 1):
            return together
    return []
