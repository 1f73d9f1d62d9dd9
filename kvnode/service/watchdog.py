"""Shows a service manager that this program makes progress, and has it restarted when it does not.

A task counts the turns that the program completes, and a thread sends the keep-alives. The thread can tell a program
that hangs from one that is only kept waiting: time in the queue for a processor, or for the disk, does not count as a
stall. If the whole process stands still, the keep-alives end, and the manager's own timeout applies.

All programs beat at the same moments, so an idle machine wakes up once for all of them.
"""

from __future__ import annotations

import logging
import sys
import threading
import time
import traceback
from collections.abc import Awaitable, Callable
from contextlib import suppress
from pathlib import Path
from typing import Final, NamedTuple

import anyio

from kvnode.data.clock import until_next
from kvnode.service.manager import ServiceManager

BEATS: Final = 4
"""The number of keep-alives within the manager's timeout."""
STARTING_TURNS: Final = 5
STARTING_S: Final = 120.0
"""During its first turns, a program may compute for this long at a time: a small board plans a large house slowly."""
LONGEST_WAIT_S: Final = 300.0
"""A program that is kept waiting for this long counts as stalled too."""
STACK_FRAMES: Final = 8

_log: Final = logging.getLogger(__name__)


class _Usage(NamedTuple):
    """The time that a thread has spent on a processor, and waiting for one."""

    ran_s: float
    queued_s: float


class Stall:
    """Measures for how long a thread has made no progress although it could have. `task` is its folder in /proc.

    Call :meth:`look` every `interval_s`. Time by which the caller itself is late, as after a suspend, does not count.
    Progress is expected only every `beat_s`, so /proc is not read before that. The time until the first reading is
    taken to have been spent like the interval after it.
    """

    def __init__(self, task: Path, interval_s: float, now: float, beat_s: float) -> None:
        self._task: Final = task
        self._interval_s: Final = interval_s
        self._beat_s: Final = beat_s
        self.reset(now)

    def reset(self, now: float) -> None:
        """Start over, because the thread has made progress."""
        self._looked_at = now
        self._usage: _Usage | None = None
        self._total_s = 0.0
        self._unmeasured_s = 0.0
        self._computing_s = 0.0
        self._idle_s = 0.0

    def look(self, now: float) -> None:
        """Account for the time since the last look."""
        elapsed_s = min(now - self._looked_at, self._interval_s)
        self._looked_at = now
        self._total_s += elapsed_s
        self._unmeasured_s += elapsed_s
        if elapsed_s <= 0 or self._total_s < self._beat_s - self._interval_s / 2:
            return
        before = self._usage
        self._usage = self._read_usage()
        if before is None:
            return
        computing_share = min((self._usage.ran_s - before.ran_s) / elapsed_s, 1.0)
        queued_share = (self._usage.queued_s - before.queued_s) / elapsed_s
        self._computing_s += computing_share * self._unmeasured_s
        if not self._is_kept_waiting():
            self._idle_s += max(1.0 - computing_share - queued_share, 0.0) * self._unmeasured_s
        self._unmeasured_s = 0.0

    def exceeds(self, limit_s: float, *, is_starting: bool = False, computing_s: float = 0.0) -> bool:
        """Return True if the stall has reached the limit, to the nearest look. Computing may take `computing_s`."""
        excused_s = self._computing_s if is_starting else min(self._computing_s, max(computing_s - limit_s, 0.0))
        counted_s = self._idle_s + self._computing_s - excused_s
        is_endless = self._computing_s >= STARTING_S or self._total_s >= LONGEST_WAIT_S
        return is_endless or counted_s > limit_s - self._interval_s / 2

    def _read_usage(self) -> _Usage:
        with suppress(OSError, ValueError):
            ran_ns, queued_ns, _ = map(int, (self._task / "schedstat").read_bytes().split())
            return _Usage(ran_ns / 1e9, queued_ns / 1e9)
        return _Usage(0.0, 0.0)

    def _is_kept_waiting(self) -> bool:
        """Return True while the thread waits for the disk."""
        with suppress(OSError):
            return (self._task / "stat").read_bytes().rpartition(b") ")[2].startswith(b"D")
        return False


async def show_progress(
    manager: ServiceManager,
    turn: Callable[[], Awaitable[object]] | None = None,
    at_least_s: float = 0.0,
    *,
    computing_s: float = 0.0,
) -> None:
    """Send keep-alives while the event loop runs and any `turn` completes. Returns at once without a watchdog.

    A turn may take the manager's timeout, or `at_least_s` if that is longer. One that computes may take `computing_s`.
    """
    if manager.watchdog_s is None:
        return
    timeout_s = 2 * manager.watchdog_s
    watch = _Watch(manager, timeout_s / BEATS, max(timeout_s, at_least_s), computing_s)
    threading.Thread(target=watch.run, name="watchdog", daemon=True).start()
    try:
        while True:
            if turn is not None:
                await turn()
            watch.turns += 1
            await anyio.sleep(until_next(watch.beat_s))
    finally:
        watch.has_ended = True


class _Watch:
    """Watches the thread that creates it."""

    def __init__(self, manager: ServiceManager, beat_s: float, limit_s: float, computing_s: float) -> None:
        self._computing_s: Final = computing_s
        self._manager: Final = manager
        self._limit_s: Final = limit_s
        self._thread: Final = threading.get_ident()
        self._task: Final = Path(f"/proc/self/task/{threading.get_native_id()}")
        self.beat_s: Final = beat_s
        self.has_ended = False
        self.turns = 0

    def run(self) -> None:
        turns = self.turns
        stall = Stall(self._task, self.beat_s, time.monotonic(), self.beat_s)
        while not self.has_ended:
            now = time.monotonic()
            if self.turns != turns:
                turns = self.turns
                stall.reset(now)
            else:
                stall.look(now)
                if stall.exceeds(self._limit_s, is_starting=turns < STARTING_TURNS, computing_s=self._computing_s):
                    self._give_up()
                    return
            self._manager.tell("WATCHDOG=1")
            time.sleep(until_next(self.beat_s, now))

    def _give_up(self) -> None:
        frame = sys._current_frames().get(self._thread)  # documented, despite its name
        stack = reversed(traceback.extract_stack(frame, STACK_FRAMES))
        where = " < ".join(f"{Path(one.filename).name}:{one.lineno} {one.name}" for one in stack)
        _log.error("no progress for %g s", self._limit_s, extra={"where": where})
        for handler in logging.getLogger("kvnode").handlers:
            handler.flush()
        self._manager.tell("WATCHDOG=trigger")
