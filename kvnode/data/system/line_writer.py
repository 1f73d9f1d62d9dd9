"""Writing lines to a file that may block: a pipe that nobody reads, a paused terminal, a disk that hangs.

A write to such a file stops the thread that makes it, and an event loop with it. Here a separate thread writes, from a
bounded queue. Lines that find the queue full are dropped and counted: the next line that gets through says how many.

The thread writes to a copy of the descriptor, not to Python's file object: the interpreter cannot exit while a thread
hangs inside one of those, and no other code can close the copy and have the log appear in another file.
"""

from __future__ import annotations

import os
import select
import threading
from collections import deque
from collections.abc import Callable
from typing import Any, Final

MAX_WAITING_LINES: Final = 1_000
"""The size of the queue. Further lines are dropped."""


class LineWriter:
    """Writes lines to a copy of the descriptor `fd`. `lost` builds the line that reports how many were dropped."""

    def __init__(self, fd: int, lost: Callable[[int], str]) -> None:
        self._fd: Final = os.dup(fd)
        self._lost: Final = lost
        self._lines: deque[str] = deque()
        self._change: Final = threading.Condition()
        self._thread: threading.Thread | None = None
        self._writing = False
        self._closed = False
        self._unreported = 0
        self.dropped = 0
        """Lines dropped so far."""

    def write(self, line: str) -> None:
        """Queue a line, given without its newline. Never waits for the file."""
        with self._change:
            if self._closed:
                return
            if len(self._lines) >= MAX_WAITING_LINES:
                self.dropped += 1
                self._unreported += 1
                return
            self._report_lost()
            self._lines.append(line)
            if self._thread is None:
                self._thread = threading.Thread(target=self._run, name="log", daemon=True)
                self._thread.start()
            self._change.notify_all()

    def flush(self, timeout_s: float) -> bool:
        """Wait until everything is written. Return False on timeout."""
        with self._change:
            return self._change.wait_for(lambda: not (self._lines or self._writing), timeout_s)

    def close(self, timeout_s: float) -> None:
        """Flush the queue within the timeout, then stop. Idempotent."""
        self.flush(timeout_s)
        with self._change:
            if self._closed:
                return
            self._closed = True
            self._lines.clear()
            self._change.notify_all()
            if self._thread is None:
                os.close(self._fd)

    def _report_lost(self) -> None:
        if self._unreported:
            self._lines.append(self._lost(self._unreported))
            self._unreported = 0

    def _run(self) -> None:
        while (line := self._next()) is not None:
            _write_all(self._fd, f"{line}\n".encode(errors="backslashreplace"))
        os.close(self._fd)

    def _next(self) -> str | None:
        """Wait for the next line. Return None at the end."""
        with self._change:
            self._writing = False
            if not self._lines:
                self._report_lost()
            self._change.notify_all()
            self._change.wait_for(lambda: self._lines or self._closed)
            if self._closed:
                return None
            self._writing = True
            return self._lines.popleft()


def writer_to(stream: Any, lost: Callable[[int], str]) -> LineWriter | None:
    """Return a writer to the file underlying `stream`, or None if it has none (a StringIO, which cannot block)."""
    try:
        descriptor = stream.fileno()
    except (OSError, ValueError, AttributeError):
        return None
    stream.flush()
    return LineWriter(descriptor, lost)


def _write_all(fd: int, data: bytes) -> None:
    """Write all data, however long it takes. There is nowhere to report a failure."""
    while data:
        try:
            data = data[os.write(fd, data) :]
        except BlockingIOError:  # another process that shares the file has set it to O_NONBLOCK
            select.select([], [fd], [])
        except (OSError, ValueError):
            return
