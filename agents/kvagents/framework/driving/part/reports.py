"""The values that a device has reported, and those expected of it. ``classification`` compares them. Pure."""

from __future__ import annotations

import math
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from kvnode.model.causes import Attribution
from kvnode.model.holds import Decision


@dataclass(eq=False, slots=True)
class Travel:
    """A motor's way from `start` to `end`, which is expected to be over by `until`."""

    start: Any
    end: Any
    begun: float
    until: float
    nearest: Any
    """The position nearest to the end that the motor has reported on its way."""
    has_moved: bool = False
    is_announced: bool = False
    """True if a gateway has reported the end before the motor could be there."""


class ExpectedChange(NamedTuple):
    """A write elsewhere is expected to change a part until a certain time: to `value`, if that is known."""

    until: float = -math.inf
    value: Any = None
    cause: Attribution | None = None


@dataclass(eq=False, slots=True)
class Reports:
    """The reported and the expected value of a part."""

    value: Any = None
    sent: Any = None
    """The value that it was last given, by the agent or by someone else."""
    expected: Any = None
    expected_since: float = -math.inf
    """The time of the write that it has yet to answer."""
    travel: Travel | None = None
    part_effect: ExpectedChange = field(default_factory=ExpectedChange)
    """The effect of a write to another part, or to a member of this group."""
    group_effect: ExpectedChange = field(default_factory=ExpectedChange)
    is_unread: bool = True
    """True if it has not reported since the binding started, or since it went away."""
    is_silent: bool = False
    """True if it has left a write unanswered since its last report, which may therefore be out of date."""
    blackout_until: float = -math.inf
    """The house may have lost its power. Until then, or until the device has spoken, a difference is due to that."""
    may_be_outdated: bool = False
    """True if another host may have driven the device since its record, and then lost its store."""
    elsewhere: Decision | None = None
    """Another instance's record, if it may explain the next reading: the first one, or that of a safety hold."""
    reads_until: float = math.inf
    """If finite, wishes and retries wait until then for the first reading, because it may reveal a choice."""
    away: str | None = None
    returns_until: float = math.inf
    """If finite, the device has just returned, and a difference until then means that it has lost its value."""

    # -- starts and absences ---------------------------------------------------------------------------------------

    def restart(self, *, may_be_outdated: bool) -> None:
        """Note that the binding starts, so the next reading is a first one."""
        self.is_unread = True
        self.may_be_outdated = may_be_outdated
        self.reads_until = math.inf

    def await_reading(self, until: float) -> None:
        """Make wishes and retries wait for the first reading."""
        self.reads_until = until

    def stop_reading(self) -> None:
        """Stop waiting for the first reading."""
        self.reads_until = math.inf

    def suspect_blackout(self, until: float) -> None:
        """Put a difference down to a power cut."""
        self.blackout_until = until

    def end_blackout(self) -> None:
        """Note that a power cut explains no further change."""
        self.blackout_until = -math.inf

    def note_absence(self, reason: str | None) -> None:
        """Note why the device is out of reach, or that it is not."""
        self.away = reason

    def await_return(self) -> None:
        """Treat the next reading of an absent device as a first one."""
        self.returns_until = math.inf
        self.is_unread = True

    def begin_return(self, until: float) -> None:
        """Put a difference down to the device's absence."""
        self.returns_until = until

    def end_return(self) -> None:
        """Note that neither its absence nor a power cut explains a further change."""
        self.returns_until = math.inf
        self.end_blackout()

    def keep_elsewhere(self, decision: Decision) -> None:
        """Keep another instance's record for the next reading."""
        self.elsewhere = decision

    def take_elsewhere(self) -> Decision | None:
        """Remove and return that record."""
        decision = self.elsewhere
        self.elsewhere = None
        return decision

    # -- writes ----------------------------------------------------------------------------------------------------

    def expect(self, value: Any, since: float) -> None:
        """Expect the device to report this value."""
        self.expected = value
        self.expected_since = since

    def stop_expecting(self) -> None:
        """Note that no further report answers the last write."""
        self.expected_since = -math.inf

    def note_accepted(self, value: Any, answer: Any, *, is_read: bool) -> None:
        """Note a write that has gone out. Unless the part `is_read`, its value is only known from the `answer`."""
        self.sent = value
        if answer is not None or not is_read:
            self.value = answer

    def note_refused(self) -> None:
        """Expect no effect of the last write."""
        self.stop_expecting()
        self.travel = None

    def note_ignored(self) -> None:
        """Note that a write which has gone out has had no effect."""
        self.sent = self.value

    def note_silence(self) -> None:
        """Note that a write has gone unanswered."""
        self.is_silent = True

    def begin_travel(self, travel: Travel | None) -> None:
        """Expect a motor to make this way, or to stay where it is."""
        self.travel = travel

    def end_travel(self) -> None:
        """Note that the motor has arrived, or has been given something else to do."""
        self.travel = None

    def expect_from_part(self, effect: ExpectedChange) -> None:
        """Expect the effect of a write to another part, or to a member."""
        self.part_effect = effect

    def expect_from_group(self, effect: ExpectedChange) -> None:
        """Expect the effect of a write to a group."""
        self.group_effect = effect

    def end_group_effect(self) -> None:
        """Note that the group explains no further change."""
        self.group_effect = ExpectedChange()

    # -- readings --------------------------------------------------------------------------------------------------

    def note_reading(self, value: Any, *, is_noise: bool) -> None:
        """Take a reading. Noise leaves the value as it is, so that a slow drift adds up."""
        self.is_unread = False
        if not is_noise:
            self.value = value

    def end_silence(self) -> None:
        """Note that the device has spoken for this part."""
        self.is_silent = False

    def note_arrival(self) -> None:
        """Note that the device has the expected value."""
        self.sent = self.expected
        self.expected_since = -math.inf

    def accept_change(self) -> None:
        """Note that the reported value comes from something other than our write."""
        self.sent = self.value
        self.expected = self.value
        self.travel = None
