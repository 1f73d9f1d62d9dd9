"""The state that the parts of a device share. The event handlers that ``machine`` lists work on it. Pure."""

from __future__ import annotations

import math
from collections.abc import Callable
from datetime import datetime
from typing import Final

from kvagents.framework.driving.command_errors import CommandErrors
from kvagents.framework.driving.delivery import Sender
from kvagents.framework.driving.manual_changes import ManualChanges
from kvagents.framework.driving.parts import PartState, Rollback
from kvagents.framework.driving.safety import Safety
from kvagents.framework.supervision.retry import DEFAULT_POLICY, RetryPolicy
from kvnode.core.path import Path


class DeviceState:
    """The state of one device. `random` returns numbers from 0 to 1; `policy` has the pauses after a refusal."""

    def __init__(self, random: Callable[[], float], policy: RetryPolicy = DEFAULT_POLICY) -> None:
        self.parts: Final[dict[Path, PartState]] = {}
        self.errors: Final = CommandErrors()
        self.sender: Final = Sender(random, policy, self.errors)
        self.manual_changes: Final = ManualChanges()
        self.safety: Final = Safety(self.parts, self.sender, self.errors)
        self.rollback: Rollback | None = None
        """The state to go back to if the last command or wish fails without any effect."""
        self.operated_part: PartState | None = None
        self.operated_at = -math.inf
        """Where and when a person last operated the device itself."""
        self.freed_at = -math.inf
        """When a hand hold or a safety hold last ended. The rules answer that with the wishes that it has replaced."""

    def tick(self, now: float, wall: datetime) -> None:
        """Set the time of the next event: monotonic seconds, and the wall clock for the age of commands."""
        self.now = now
        self.wall = wall
        self.sender.now = now
        self.sender.wall = wall

    def on_hold_ended(self) -> None:
        """Note the end of a hold, which is the cause of the wishes that follow at once."""
        self.freed_at = self.now
