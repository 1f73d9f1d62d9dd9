"""Tracks whether a writer still backs a part's value, by a lease or by renewing it in time. Pure."""

from __future__ import annotations

import math
from dataclasses import dataclass


@dataclass(eq=False, slots=True)
class Backing:
    """The reasons for a fail-safe value that lie with the writer."""

    may_hold_lease: bool = False
    """True if the device's value may come from a lease."""
    is_abandoned: bool = False
    """True if the device may have a value that no writer backs. Without a request, it gets the fail-safe value."""
    renew_by: float = math.inf
    unrenewed_by: float = math.inf
    """The deadline from before the last command, which applies if that fails."""

    def abandon(self) -> None:
        """Note that no writer backs the device's value."""
        self.is_abandoned = True

    def settle(self) -> None:
        """Note that the abandoned value has been replaced, or that no further attempt may be made."""
        self.is_abandoned = False

    def begin_renewal(self, due: float) -> None:
        """Keep the deadline that is `due` as a command arrives, since that command may be refused or fail."""
        self.renew_by = due
        self.unrenewed_by = due

    def renew(self, deadline: float, *, is_lease: bool) -> None:
        """Note that the command was admitted."""
        self.may_hold_lease = is_lease
        self.renew_by = deadline

    def refuse_renewal(self, deadline: float) -> None:
        """Note that the command was too old. It starts the timer, but does not extend it."""
        self.renew_by = min(self.renew_by, deadline)

    def begin_standing(self) -> None:
        """Note a wish or a hand hold, which needs neither a lease nor renewals."""
        self.may_hold_lease = False
        self.renew_by = math.inf

    def end_standing(self, deadline: float) -> None:
        """Demand a command by the `deadline`, because the wish or hand hold has ended."""
        self.renew_by = deadline
        self.unrenewed_by = math.inf

    def stop_timer(self) -> None:
        """Stop waiting for a renewal."""
        self.renew_by = math.inf
