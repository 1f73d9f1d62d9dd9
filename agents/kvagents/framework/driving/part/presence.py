"""Tracks whether a device is within reach, and whether a first reading has come. Pure.

::

               on_away            on_back              end_return
    PRESENT -----------> AWAY ------------> RETURNING ------------> PRESENT

               on_start            on_report             stop_waiting
    any ----------------> AWAITED -----------> ARRIVING --------------> DONE
                             | stop_waiting                             ^ | on_away
                             +--------------> MISSING -- on_report -----+ +--------> MISSING
"""

from __future__ import annotations

import math
from dataclasses import dataclass
from enum import Enum, auto
from typing import Final

from kvnode.model.holds import Decision

FIRST_READING_S: Final = 5.0
"""After a binding has started, wishes and retries wait this long for the device's state."""
RETURNING_S: Final = 5.0
"""For this long after a device has come back, a difference counts as a lost value."""
BOOT_S: Final = 300.0
"""After a power cut, a device that cannot announce its return gets this long for its first report."""


class Reach(Enum):
    """The state of the connection to a device."""

    PRESENT = auto()
    AWAY = auto()
    RETURNING = auto()
    """The device has just come back, so a difference means a lost value."""


class FirstReading(Enum):
    """The state of the first reading since the binding started, or since the device went away."""

    AWAITED = auto()
    """Wishes and retries wait for the reading, which may reveal a manual change."""
    MISSING = auto()
    ARRIVING = auto()
    """The awaited reading is being classified. Invariant: this phase ends within the same event."""
    DONE = auto()


@dataclass(eq=False, slots=True)
class Presence:
    """The two phases above, and the explanations for a first reading that differs from the record."""

    reach: Reach = Reach.PRESENT
    away: str | None = None
    """The reason for the absence. Invariant: set exactly in the phase AWAY."""
    returns_until: float = math.inf
    """Invariant: finite exactly in the phase RETURNING."""
    reading: FirstReading = FirstReading.MISSING
    reads_until: float = math.inf
    """Invariant: finite exactly in the phase AWAITED, which only a running binding has."""
    blackout_until: float = -math.inf
    """Until then, or until the device has spoken, a difference is attributed to a power cut."""
    may_be_outdated: bool = False
    """True if another host may have driven the device since the record, and then lost its store."""
    elsewhere: Decision | None = None
    """Another instance's record, which may explain the next reading."""

    @property
    def is_unread(self) -> bool:
        """True if the device has not reported since the binding started, or since the device went away."""
        return self.reading in (FirstReading.AWAITED, FirstReading.MISSING)

    def on_start(self, now: float, *, must_read: bool, may_be_outdated: bool) -> None:
        """Treat the next reading as a first reading, which is awaited if the part `must_read` before writing."""
        self.reading = FirstReading.AWAITED if must_read else FirstReading.MISSING
        self.reads_until = now + FIRST_READING_S if must_read else math.inf
        self.may_be_outdated = may_be_outdated

    def on_power_cut(self, now: float, *, tells_absence: bool) -> None:
        """Expect a lost value until the device speaks. A device that cannot announce its return gets `BOOT_S`."""
        if tells_absence:
            self.blackout_until = math.inf
        else:
            self.blackout_until = now + BOOT_S

    def on_report(self) -> bool:
        """Take a reading, and return True for a first reading."""
        is_first = self.is_unread
        self.reading = FirstReading.ARRIVING if self.reads_until < math.inf else FirstReading.DONE
        return is_first

    def end_blackout(self) -> None:
        """Stop attributing changes to a power cut, because the device itself has spoken."""
        self.blackout_until = -math.inf

    def shorten_wait(self, until: float) -> None:
        """End a wait for the first reading at this time."""
        if self.reads_until < math.inf:
            self.reads_until = until

    def stop_waiting(self) -> None:
        """End a wait for the first reading now."""
        self.reads_until = math.inf
        self.reading = FirstReading.MISSING if self.is_unread else FirstReading.DONE

    def on_away(self, reason: str) -> None:
        """Treat the next reading as a first one."""
        self.reach = Reach.AWAY
        self.away = reason
        self.returns_until = math.inf
        if not self.is_unread:
            self.reading = FirstReading.MISSING

    def on_back(self, now: float) -> None:
        """Attribute a difference to the device's absence, for `RETURNING_S`."""
        self.reach = Reach.RETURNING
        self.away = None
        self.returns_until = now + RETURNING_S

    def end_return(self, now: float) -> bool:
        """Return True if the device has stayed silent, and must be assumed to have lost its value."""
        is_silent = self.is_unread or now < self.blackout_until
        self.reach = Reach.PRESENT
        self.returns_until = math.inf
        self.blackout_until = -math.inf
        return is_silent

    def on_other_record(self, decision: Decision, *, is_moved_by_safety: bool) -> None:
        """Keep another instance's record if the next reading is the first one, or that of a safety hold."""
        if self.is_unread or is_moved_by_safety:
            self.elsewhere = decision

    def take_elsewhere(self) -> Decision | None:
        """Remove and return that record."""
        decision = self.elsewhere
        self.elsewhere = None
        return decision
