"""The reported and the expected values of a device, which ``classification`` compares. Pure."""

from __future__ import annotations

import math
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from kvagents.framework.driving.part.travel import Travel
from kvagents.framework.planning.deadband import is_number
from kvagents.framework.planning.profiles import Profile
from kvnode.model.causes import Attribution


class ExpectedChange(NamedTuple):
    """A write elsewhere is expected to change a part until a certain time. `value` is None if unknown."""

    until: float = -math.inf
    value: Any = None
    cause: Attribution | None = None
    end: Any = None
    """The position to which the write sends a blind, as Up does. It may be stopped before."""


@dataclass(eq=False, slots=True)
class Reports:
    """The reported and the expected value of a part."""

    value: Any = None
    sent: Any = None
    """The value that the part was last given, by the agent or by someone else."""
    expected: Any = None
    is_adopted: bool = False
    """True if the expected value is one that the device has reported, rather than one that it was sent."""
    expected_since: float = -math.inf
    """The time of the write that the device has yet to answer."""
    asked_at: float = -math.inf
    """When the device was first sent the value of the last write. A write that the bus has refused does not count."""
    is_silent: bool = False
    """True if a write has gone unanswered since the last report, which may therefore be out of date."""
    travel: Travel | None = None
    """Invariant: only a motor or its up and down button has a travel, and only one part of a device at a time."""
    part_effect: ExpectedChange = field(default_factory=ExpectedChange)
    """The effect of a write to another part, or to a member of this group."""
    group_effect: ExpectedChange = field(default_factory=ExpectedChange)

    # -- writes ----------------------------------------------------------------------------------------------------

    def on_write(self, value: Any, travel: Travel | None, now: float) -> None:
        """Expect the device to report this value, after a motor's `travel`."""
        if value != self.expected or self.is_adopted or self.asked_at == -math.inf:
            self.asked_at = now
        self.expected = value
        self.is_adopted = False
        self.expected_since = now
        self.travel = travel

    def on_accepted(self, value: Any, answer: Any, *, is_read: bool) -> None:
        """Take a write that has gone out. Unless the part `is_read`, its value is only known from the `answer`."""
        self.sent = value
        if answer is not None or not is_read:
            self.value = answer

    def on_confirmed(self) -> None:
        """Expect no further answer, because the device had the value when the bus accepted the write."""
        self.expected_since = -math.inf

    def on_overtaken(self, written_at: float) -> None:
        """Expect answers again, because the device is still working through the writes before the last one."""
        self.expected_since = written_at

    def on_refused(self) -> None:
        """Expect no effect of the last write."""
        self.expected_since = -math.inf
        self.asked_at = -math.inf
        self.travel = None

    def on_ignored(self) -> None:
        """Forget a write that has gone out and has had no effect."""
        self.sent = self.value

    def on_timeout(self) -> None:
        """Doubt the last report, because a write has gone unanswered."""
        self.is_silent = True

    def on_part_write(self, effect: ExpectedChange, *, stops_motor: bool = True) -> None:
        """Expect the effect of a write to another part, or to a member. A motor does one thing at a time."""
        self.part_effect = effect
        if stops_motor:
            self.travel = None

    def on_group_write(self, effect: ExpectedChange) -> None:
        """Expect the effect of a write to a group, which also takes over the motor."""
        self.group_effect = effect
        self.travel = None

    # -- readings --------------------------------------------------------------------------------------------------

    def on_reading(self, value: Any, delta: float, *, is_expected: bool) -> bool:
        """Return True for a change of more than `delta`. Noise is not stored, so a slow drift adds up."""
        has_changed = bool(value != self.value)
        if has_changed and is_number(value) and is_number(self.value):
            has_changed = not abs(value - self.value) <= delta
        if has_changed or is_expected:
            self.value = value
        self.is_silent = False
        return has_changed

    def on_main_reading(self, profile: Profile) -> bool:
        """Return True if a reading of the main part also answers for this part, as "off" does for a brightness."""
        if profile.surely_switches:
            self.is_silent = False
        return profile.surely_switches

    def on_arrival(self, now: float, profile: Profile) -> None:
        """Take the expected value as the answer to the last write."""
        self.sent = self.expected
        self.expected_since = -math.inf
        if self.travel is not None and self.travel.on_end_reported(now, profile):
            self.travel = None

    def on_position(self, is_at: Callable[[Any], bool]) -> None:
        """End the travel of an up or down button, once the motor `is_at` its end."""
        if self.travel is not None and is_at(self.travel.end):
            self.travel = None

    def on_reversal(self, end: Any, now: float) -> None:
        """Expect a door that has turned back to go all the way, which is not a person's doing."""
        self.on_write(100 if self.value > end else 0, None, now)

    def on_group_reading(self, profile: Profile) -> None:
        """Stop expecting the effect of a group once the effect has come. The next change has another cause."""
        if not profile.has_motor and profile.is_close(self.group_effect.value, self.value):
            self.group_effect = ExpectedChange()

    def on_foreign_change(self) -> None:
        """Accept a value that does not come from the part's own write."""
        self.sent = self.value
        self.expected = self.value
        self.is_adopted = True
        self.travel = None

    def on_operated(self, *, is_this_part: bool) -> None:
        """Expect nothing more of a motor or a group, because a person has operated the device."""
        self.travel = None
        self.group_effect = ExpectedChange()
        if is_this_part:
            self.on_foreign_change()
            self.expected_since = -math.inf
