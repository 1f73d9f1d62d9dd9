"""The values that a device has lost. The agent restores a desired value; only the writer can repeat a command. Pure."""

from __future__ import annotations

from dataclasses import dataclass
from enum import Enum, auto


class Loss(Enum):
    """The reason why a device no longer has its desired value."""

    SAFETY_HOLD = auto()
    FAIL_SAFE = auto()
    OUTAGE = auto()
    RESTART = auto()
    """The agent or the binding has restarted."""
    GROUP = auto()
    OLD_WISH = auto()
    """A host that started alone has repeated a wish which another host had replaced."""


@dataclass(eq=False, slots=True)
class Losses:
    """The losses of a part that are not made good yet."""

    reason: Loss | None = None
    """The reason why the device has lost its value, until the value is sent again."""
    command: str | None = None
    """The ID of a command or a step whose value the device has lost. Only the writer knows if the value is wanted."""
    is_unexplained: bool = False
    """True if that loss may be a person's doing as well as a loss of power."""

    def lose_value(self, reason: Loss) -> None:
        """Have the desired value delivered again."""
        self.reason = reason

    def take_reason(self) -> Loss | None:
        """Return why the value was lost, and count that loss as handled."""
        reason = self.reason
        self.reason = None
        return reason

    def lose_command(self, command: str | None, *, is_explained: bool) -> None:
        """Note the ID of a command whose value the device has lost. Only the first loss counts."""
        if command != self.command:
            self.command = command
            self.is_unexplained = not is_explained

    def forget_command(self) -> None:
        """Forget the lost command, because its writer is gone."""
        self.command = None
