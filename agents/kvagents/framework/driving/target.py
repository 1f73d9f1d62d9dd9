"""The value that a part of a device should have now. Pure.

As in BACnet's priority array, events only fill or clear slots, and :meth:`Slots.desired` picks the first one in force.
Hand holds, commands and wishes share one slot. They are not ranked against each other by priority or by time: a wish
takes the slot only if it names the person's last choice. See ``choices``.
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
    """The content of a slot. `command` gets the outcome. It `is_due` until its delivery has begun."""

    value: Any
    cause: Cause
    command: Command | None = None
    is_due: bool = True
    expires: float = math.inf
    """The last moment at which it may be written."""
    lease_ends: float = math.inf
    hold: SafetyHold | None = None
    reason: Reason | None = None
    """What has put a fail-safe value or a waiting wish in force."""


@dataclass(eq=False, slots=True)
class Slots:
    """The values that compete for one part."""

    is_locked: bool = False
    """True while a safety hold rules the device, whether at this part or at another."""
    safety: Target | None = None
    fail_safe: Target | None = None
    request: Target | None = None
    """The hand hold, command or wish that was admitted last, for as long as its writer backs it."""
    last_value: Target = field(default_factory=lambda: Target(None, Cause.RESTORE, is_due=False))
    """The value to go back to if nobody backs any. It is None while that is unknown."""

    def desired(self) -> Target | None:
        """Return what the part should have now. None means that it is to be left alone."""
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
        """Replace the request."""
        self.request = request

    def keep(self, value: Any) -> None:
        """Request a value that the device has already, so that it is sent only if the device loses it."""
        self.request = Target(value, Cause.RESTORE, is_due=False)

    def withdraw(self) -> None:
        """Clear the request."""
        self.request = None

    def remember(self, value: Any) -> None:
        """Set the value to go back to."""
        self.last_value.value = value

    def fall_back(self, value: Any, reason: Reason) -> None:
        """Put the fail-safe value in force."""
        self.fail_safe = Target(value, Cause.FAIL_SAFE, reason=reason)

    def end_fail_safe(self) -> None:
        """Let the request apply again."""
        self.fail_safe = None
