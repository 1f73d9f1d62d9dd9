"""Opens and closes the error for the commands of a part, in words that fit its device. Pure."""

from __future__ import annotations

from typing import Any, Final

from kvagents.framework.driving.parts import Delivery, ErrorUpdate, PartState
from kvagents.framework.driving.target import PROTECTIVE, Cause
from kvagents.framework.driving.verdicts import UNANSWERED
from kvagents.framework.errors import Failed, shown
from kvnode.data.errors import Severity
from kvnode.model.outcomes import Result, in_words

STOPPED: Final = "stopped"
"""The code of the error for a door or a blind that has not arrived."""


class CommandErrors:
    """The errors of one device. Each part has at most one."""

    def __init__(self) -> None:
        self.updates: list[ErrorUpdate] = []

    def take_updates(self) -> list[ErrorUpdate]:
        """Remove and return the changes since the last call."""
        updates = self.updates
        self.updates = []
        return updates

    def report_refusal(self, part: PartState, error: Failed) -> None:
        """Open the error with which the bus has refused a write."""
        self._open(part, ErrorUpdate(part.key, error.code, error.message, error.severity))

    def report_failure(self, part: PartState, delivery: Delivery, result: Result) -> None:
        """Open the error for a value that the device has not taken, unless the device is known to be away."""
        profile = part.traits.profile
        if part.presence.away is not None:
            return
        if profile.is_door:
            self.report_stopped_door(part, result)
        elif delivery.cause is Cause.SAFETY and part.received.hold is not None:
            self.report_defiance(part, delivery.value)
        elif result.message == UNANSWERED.message:
            self.open(part, "no_answer", f"the device does not confirm {shown(delivery.value)}")
        elif profile.has_motor and delivery.cause not in PROTECTIVE:  # a person may have stopped it
            self.open(part, STOPPED, result.message, Severity.WARNING)
        else:
            self.open(part, "read_back", result.message)

    def report_defiance(self, part: PartState, value: Any) -> None:
        """Open the error for a device that does not have the value of its safety hold."""
        assert part.received.hold is not None
        holder = in_words(part.received.hold.holder)
        self.open(part, "safety", f"the device does not take {shown(value)}, as {holder} demands")

    def report_stopped_door(self, part: PartState, result: Result) -> None:
        """Open the error for a door that has not arrived."""
        doubt = "it has power and a connection" if result.message == UNANSWERED.message else "nothing is in its way"
        self.open(part, STOPPED, f"{result.message}: check that {doubt}, and send the command again")

    def open(self, part: PartState, code: str, message: str, severity: Severity = Severity.ERROR) -> None:
        """Open the error for the commands of a part."""
        self._open(part, ErrorUpdate(part.key, code, f"{part.traits.src}: {message}", severity))

    def _open(self, part: PartState, update: ErrorUpdate) -> None:
        part.error = update.code
        self.updates.append(update)

    def close(self, part: PartState, only: str | None = None) -> None:
        """Close the error for the commands of a part: whichever is open, or `only` one with this code."""
        if only is None or part.error == only:
            part.error = None
            self.updates.append(ErrorUpdate(part.key))
