"""The value that a part of a device should have now. Pure.

As in BACnet's priority array, events only fill or clear slots, and :meth:`Slots.desired` picks the first one in force.
Hand holds, commands and wishes share one slot, and are not ranked against each other by priority or by time: a wish
takes the slot only by naming the last manual change. See ``manual_changes``.
"""

from __future__ import annotations

import math
from dataclasses import dataclass, field
from enum import Enum, auto
from typing import Any, Final

from kvagents.framework.driving.commands import Command
from kvnode.model.causes import Reason
from kvnode.model.holds import SafetyHold


class Cause(Enum):
    """The reason why a device should have a value."""

    SAFETY = auto()
    FAIL_SAFE = auto()
    HAND_HOLD = auto()
    COMMAND = auto()
    WISH = auto()
    RESTORE = auto()
    """The device has had this value before."""


PROTECTIVE: Final = (Cause.SAFETY, Cause.FAIL_SAFE)
STANDING: Final = (Cause.HAND_HOLD, Cause.WISH)
"""The causes that have no age."""


@dataclass(eq=False, slots=True)
class Target:
    """The content of a slot. `command` gets the outcome. A target `is_due` until its delivery has begun."""

    value: Any
    cause: Cause
    command: Command | None = None
    is_due: bool = True
    expires: float = math.inf
    """The last moment at which the value may be written."""
    lease_ends: float = math.inf
    hold: SafetyHold | None = None
    reason: Reason | None = None
    """What has put a fail-safe value or a waiting wish in force."""

    def take(self) -> bool:
        """Return True once each time that the target has become due."""
        was_due = self.is_due
        self.is_due = False
        return was_due

    def make_due(self) -> None:
        """Have the value delivered once more."""
        self.is_due = True


@dataclass(eq=False, slots=True)
class Slots:
    """The values that compete for one part."""

    is_locked: bool = False
    """True while a safety hold rules the device, at any part. Invariant: a locked part is sent nothing else."""
    safety: Target | None = None
    """Invariant: filled only while the part is locked."""
    fail_safe: Target | None = None
    """The fail-safe value, or the rest value of an output that has none."""
    request: Target | None = None
    """The hand hold, command or wish that was admitted last. Invariant: a hand hold leaves the slot at its end."""
    last_value: Target = field(default_factory=lambda: Target(None, Cause.RESTORE, is_due=False))
    """The value to go back to without a request. None stands for an unknown value."""

    def desired(self) -> Target | None:
        """Return the part's target, or None to leave the part alone. Invariant: none is due after an event."""
        if self.is_locked:
            return self.safety
        return self.fail_safe or self.request or self.last_value

    @property
    def has_standing_request(self) -> bool:
        """True if a wish or a hand hold is in force."""
        return self.request is not None and self.request.cause in STANDING

    @property
    def own_value(self) -> Any:
        """The value that applies when neither a safety hold nor the fail-safe value does."""
        return (self.request or self.last_value).value

    def admit(self, request: Target) -> None:
        """Replace the request. A request that is due ends the fail-safe value."""
        self.request = request
        if request.is_due:
            self.fail_safe = None

    def hold(self, target: Target, *, is_delivering: bool) -> None:
        """Turn a person's command into a hand hold, and admit the hold unless another value is being delivered."""
        target.cause = Cause.HAND_HOLD
        if not is_delivering:
            self.request = target

    def end_wish(self) -> bool:
        """Turn a wish into a value to restore. Return False if no wish is in force."""
        if self.request is None or self.request.cause is not Cause.WISH:
            return False
        self.request.cause = Cause.RESTORE
        return True

    def keep(self, value: Any) -> None:
        """Request a value that the device has already. The value is sent only after a loss."""
        self.request = Target(value, Cause.RESTORE, is_due=False)

    def withdraw(self) -> None:
        """Clear the request."""
        self.request = None

    def remember(self, value: Any) -> None:
        """Set the value to go back to."""
        self.last_value.value = value

    def follow(self, before: Any, value: Any) -> None:
        """Replace a reported value that is remembered or kept. A value that a writer has asked for stays."""
        for target in (self.last_value, self.request):
            if target is None or target.command is not None:
                continue
            if target.cause is Cause.RESTORE and target.value == before:
                target.value = value

    def fall_back(self, value: Any, reason: Reason, *, restores: bool) -> None:
        """Put the fail-safe value in force. A wish, a hand hold or a value to restore applies again afterwards."""
        if not (self.has_standing_request or restores):
            self.request = None
        self.fail_safe = Target(value, Cause.FAIL_SAFE, reason=reason)

    def end_fail_safe(self) -> None:
        """Let the request apply again."""
        self.fail_safe = None
