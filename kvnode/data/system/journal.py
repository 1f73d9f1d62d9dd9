"""Priorities for the lines that a service writes to systemd's journal."""

from __future__ import annotations

import os
from typing import Final, TextIO

WARNING: Final = 30
ERROR: Final = 40
_PRIORITIES: Final = ((50, 2), (ERROR, 3), (WARNING, 4), (20, 6))
"""The priority for each level of ``logging``, which short commands do not import."""
_DEBUG_PRIORITY: Final = 7


def is_journal_stream(stream: TextIO) -> bool:
    """Compare the stream with ``$JOURNAL_STREAM`` (systemd.exec(5)), which a child with another one inherits too."""
    try:
        found = os.fstat(stream.fileno())
    except (OSError, ValueError, AttributeError):
        return False
    return os.environ.get("JOURNAL_STREAM") == f"{found.st_dev}:{found.st_ino}"


def with_priority(text: str, level: int) -> str:
    """Begin each line with its priority, which the journal takes off (sd-daemon(3))."""
    priority = next((priority for least, priority in _PRIORITIES if level >= least), _DEBUG_PRIORITY)
    return "\n".join(f"<{priority}>{line}" for line in text.split("\n"))


def for_stream(stream: TextIO, text: str, level: int) -> str:
    """Return the text, with priorities if the stream is the journal."""
    return with_priority(text, level) if is_journal_stream(stream) else text
