"""Priorities and identifiers for the lines that a service writes to systemd's journal."""

from __future__ import annotations

import os
import sys
from typing import Final, TextIO

WARNING: Final = 30
ERROR: Final = 40
_PRIORITIES: Final = ((50, 2), (ERROR, 3), (WARNING, 4), (20, 6))
"""The priority for each level of ``logging``, which short commands do not import."""
_DEBUG_PRIORITY: Final = 7
_STREAMS: Final = "/run/systemd/journal/stdout"
_STREAM_SETTINGS: Final = "\n6\n1\n0\n0\n0\n"
"""No unit, the priority info unless a line has its own, and no copy to syslog, the kernel or the console."""


def is_journal_stream(stream: TextIO) -> bool:
    """Compare the stream with ``$JOURNAL_STREAM`` (systemd.exec(5)), which a child with another one inherits too."""
    try:
        found = os.fstat(stream.fileno())
    except (OSError, ValueError, AttributeError):
        return False
    return os.environ.get("JOURNAL_STREAM") == f"{found.st_dev}:{found.st_ino}"


def open_stream(identifier: str) -> int | None:
    """If standard error is the journal, return the descriptor of another stream to it (sd_journal_stream_fd(3))."""
    import socket  # short commands do without it

    if not is_journal_stream(sys.stderr):
        return None
    with socket.socket(socket.AF_UNIX) as stream:
        try:
            stream.connect(_STREAMS)
            stream.shutdown(socket.SHUT_RD)
            stream.sendall(f"{identifier}\n{_STREAM_SETTINGS}".encode())
        except OSError:
            return None
        return stream.detach()


def continue_as(identifier: str) -> None:
    """If standard error is the journal, give its further lines this identifier."""
    if (stream := open_stream(identifier)) is not None:
        found = os.fstat(stream)
        os.dup2(stream, sys.stderr.fileno())
        os.close(stream)
        os.environ["JOURNAL_STREAM"] = f"{found.st_dev}:{found.st_ino}"


def with_priority(text: str, level: int) -> str:
    """Begin each line with its priority, which the journal takes off (sd-daemon(3))."""
    priority = next((priority for least, priority in _PRIORITIES if level >= least), _DEBUG_PRIORITY)
    return "\n".join(f"<{priority}>{line}" for line in text.split("\n"))


def for_stream(stream: TextIO, text: str, level: int) -> str:
    """Return the text, with priorities if the stream is the journal."""
    return with_priority(text, level) if is_journal_stream(stream) else text
