"""Watches whether the writer of a part's value is still there, by its lease or by its renewals. Pure."""

from __future__ import annotations

import math
from dataclasses import dataclass
from typing import Any

from kvagents.framework.driving.commands import Command


@dataclass(eq=False, slots=True)
class Watchdog:
    """The reasons for a fail-safe value that lie with the writer."""

    command: Command | None = None
    """The newest ordinary command, or the end of its lease."""
    may_hold_lease: bool = False
    """True if the device's value may come from a lease."""
    is_abandoned: bool = False
    """True if the writer of the device's value may be gone. Without a request, the part gets its fail-safe value."""
    renew_by: float = math.inf
    """Invariant: finite only for an output with ``renew_within``."""
    unrenewed_by: float = math.inf
    """The deadline from before the last command, which applies if that command fails."""
    rest: Any = None
    """The rest value that the last lease has named, until the device has got that or another value."""
    rest_due: float = math.inf
    """The time at which that lease runs out."""
    guard: Command | None = None
    """The lease of a controller's guard, which no person or rule may replace."""
    guard_ends: float = math.inf
    """Invariant: finite exactly while there is a `guard`."""

    @property
    def is_leased(self) -> bool:
        """True if the last command is a lease that has not ended."""
        return self.command is not None and self.command.lease_s is not None and not self.command.is_over

    def on_command(self, command: Command, due: float) -> None:
        """End any lease, and keep the deadline that is `due`, since the new command may be refused or fail."""
        if self.is_leased and command.lease_s is None:
            self.is_abandoned = True
        self.command = command
        self.renew_by = due
        self.unrenewed_by = due

    def on_judged(self, deadline: float, *, is_admitted: bool) -> None:
        """Set the next deadline. A command that was too old starts the timer, but does not extend the timer."""
        if is_admitted:
            self.may_hold_lease = self.command is not None and self.command.lease_s is not None
        self.renew_by = deadline if is_admitted else min(self.renew_by, deadline)

    def on_lease_end(self, notice: Command, *, was_executed: bool, has_fail_safe: bool) -> None:
        """Ask for the fail-safe value if the device may still have the lease's value."""
        self.command = notice
        self.renew_by = math.inf
        if not has_fail_safe and (self.may_hold_lease or was_executed):
            self.is_abandoned = True

    def on_standing_request(self) -> None:
        """Stop watching, because a wish or a hand hold needs neither a lease nor renewals."""
        if self.is_leased:
            self.is_abandoned = True
            self.command = None
        self.may_hold_lease = False
        self.renew_by = math.inf

    def on_standing_end(self, deadline: float) -> None:
        """Demand a command by the `deadline`, because the wish or hand hold has ended."""
        self.renew_by = deadline
        self.unrenewed_by = math.inf

    def await_rest(self, value: Any, due: float = math.inf) -> None:
        """Set the value that the device gets unless a command comes in time. None is for no value."""
        self.rest = value
        self.rest_due = due

    def set_guard(self, lease: Command | None, now: float) -> None:
        """Put a guard's lease in force for its length, or end the guard."""
        self.guard = lease
        self.guard_ends = math.inf if lease is None else now + (lease.lease_s or 0.0)

    def stop_timer(self) -> None:
        """Stop waiting for a renewal."""
        self.renew_by = math.inf

    def abandon(self) -> None:
        """Keep asking for the fail-safe value until a value has gone out."""
        self.is_abandoned = True

    def settle(self) -> None:
        """Stop asking, because the abandoned value has been replaced, or no further attempt may be made."""
        self.is_abandoned = False
