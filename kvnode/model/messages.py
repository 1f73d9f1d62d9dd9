"""The copies of messages below ``@.messages``, from which a channel gets those whose events it has missed. Pure."""

from __future__ import annotations

from datetime import datetime, timedelta
from typing import Any, Final, Self

import msgspec

from kvnode.core.path import Path

from .channels import PRIORITIES

MESSAGES: Final = Path(("@", "messages"))
MAX_KEPT: Final = 100
"""The copies that each node keeps."""
KEPT_FOR: Final = timedelta(days=7)


class KeptMessage(msgspec.Struct, frozen=True):
    """The event number `seq` of the run `session` of a node, and the `channels` that took its path at that time."""

    event: Any
    author: str
    session: str
    seq: int
    time: datetime
    is_time_sure: bool
    channels: tuple[str, ...]

    @classmethod
    def from_value(cls, value: Any) -> Self | None:
        """Parse an entry. Return None for anything else."""
        try:
            message = msgspec.convert(value, cls)
        except msgspec.ValidationError:
            return None
        return message if message.session.isdecimal() and message.time.tzinfo else None

    def value(self) -> dict[str, Any]:
        """Return the form that is stored in the tree."""
        return msgspec.structs.asdict(self)

    def entry(self, sent_to: Path) -> Path:
        """Return the path of the copy of an event at `sent_to`. Raises PathError if that is too long."""
        return MESSAGES / sent_to / (f"{self.session}-{self.seq}",)

    @property
    def rank(self) -> int:
        """The position of its priority, from the lowest."""
        priority = self.event.get("priority") if isinstance(self.event, dict) else None
        return PRIORITIES.index(priority if priority in PRIORITIES else "default")


def sent_to(entry: Path) -> Path:
    """Return the path of the event whose copy is at `entry`."""
    return Path(entry[len(MESSAGES) : -1])
