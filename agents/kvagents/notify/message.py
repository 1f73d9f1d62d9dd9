"""A message, and the names that the agent shares with its commands. Pure."""

from __future__ import annotations

import json
from dataclasses import dataclass
from datetime import datetime
from typing import Any, Final, Self

from kvagents.framework import Failed
from kvagents.framework.toolbox.text import one_line
from kvnode.core.path import Path
from kvnode.data.text.value_text import to_data
from kvnode.model.channels import PRIORITIES

STATES: Final = Path(("@", "notify"))
MAX_TEXT_BYTES: Final = 1800
"""With a title this fits Discord's 2000 characters, the lowest limit among common receivers."""
MAX_TITLE_BYTES: Final = 150


class Rejected(Failed):
    """The server refused this particular message, so retrying it would only block the others."""


class Deferred(Failed):
    """The mail server took the message for some recipients, and asks to try `recipients` again later."""

    def __init__(self, message: str, recipients: tuple[str, ...]) -> None:
        super().__init__("deferred", message)
        self.recipients = recipients


class Paused(Failed):
    """The service wants no further request for `pause_s` seconds."""

    def __init__(self, code: str, message: str, pause_s: float) -> None:
        super().__init__(code, message)
        self.pause_s = pause_s


@dataclass(frozen=True, slots=True)
class ShownButton:
    """A button of a message. A press returns its `token`."""

    title: str
    token: str


@dataclass(frozen=True, slots=True)
class Notification:
    """A notification, independent of how it is delivered."""

    time: datetime
    text: str
    title: str = ""
    priority: str = "default"
    to: tuple[str, ...] = ()
    """The recipients of a mail that still lack it; empty for all."""
    question: str = ""
    """The entry below ``@.inbox`` that its `buttons` answer."""
    buttons: tuple[ShownButton, ...] = ()
    sender: str = ""
    seq: int = 0
    """The run of a node, and the number of its event that has become this message."""

    @classmethod
    def of(cls, value: Any, time: datetime) -> Self:
        """Convert an event: a text, or a map with ``message``, ``title`` and ``priority``. Others become JSON."""
        fields = value if isinstance(value, dict) and "message" in value else {"message": value}
        text, priority = fields["message"], fields.get("priority", "default")
        if not isinstance(text, str):
            text = json.dumps(to_data(text), ensure_ascii=False)
        return cls(
            time,
            shortened(text, MAX_TEXT_BYTES).strip() or "(empty message)",
            headline(str(fields.get("title") or "")),
            priority if priority in PRIORITIES else "default",
        )

    @property
    def is_urgent(self) -> bool:
        """Urgent messages are sent during quiet hours too."""
        return self.priority == "urgent"


def shortened(text: str, max_bytes: int) -> str:
    """The text, cut at a character boundary if its UTF-8 is too long."""
    data = text.encode()
    return text if len(data) <= max_bytes else data[: max_bytes - 3].decode(errors="ignore") + "..."


def headline(text: str) -> str:
    """The start of a text, fit for a title or a header."""
    return one_line(shortened(text, MAX_TITLE_BYTES))
