"""The outages after which a wish may be outdated. ``power_cuts`` draws the consequences. Pure."""

from __future__ import annotations

import math
from dataclasses import dataclass


@dataclass(eq=False, slots=True)
class Outages:
    """The outages that a part has been through."""

    was_down: bool = False
    """True if the house may have lost its power since the record with which this state began."""
    awaits_hosts: bool = False
    """True if a host that is still off since that cut may have a newer record."""
    returned_at: float = -math.inf
    returns: int = 0
    """The number of outages that have ended under the newest wish."""

    def on_start(self, now: float, *, was_down: bool) -> None:
        """Count the start of a binding as a return. `was_down` is true after a possible power cut."""
        self.was_down |= was_down
        self.note_return(now)

    def on_new_wish(self, now: float, *, is_late: bool) -> None:
        """Count the returns afresh. A wish that `is_late` has waited for a link, which has just returned."""
        self.returns = 0
        if is_late:
            self.note_return(now)

    def note_return(self, now: float) -> None:
        """Note the end of an outage of the device, of its binding, or of the link to the rules."""
        self.returned_at = now
        self.returns += 1

    def await_hosts(self, awaits: bool, now: float) -> None:
        """Note whether another host has yet to return from the power cut."""
        if self.awaits_hosts and not awaits:
            self.note_return(now)
        self.awaits_hosts = awaits

    def note_write(self) -> None:
        """Stop waiting for other hosts, whose records are now older than ours."""
        self.awaits_hosts = False
