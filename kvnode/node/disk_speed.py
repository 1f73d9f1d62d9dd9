"""Decides whether a disk is fast enough for the event loop to wait for it. Pure.

Handing a commit to a thread and getting the result takes three wake-ups, each of which waits for a CPU. That is longer
than a good disk takes to sync. So the event loop commits directly, as Redis does, if that costs no more than an
ordinary turn. On a slow disk (an SD card takes a hundred times as long), the thread commits.

This is a leaky bucket: each commit adds its duration and drains :data:`ALLOWED_S`. Once the bucket is empty, the
event loop commits until it overflows. So on average a commit blocks the loop no longer than that, and the longer
a disk stalled, the more fast commits it needs to be trusted again. Commits on the thread weigh less: they block
nothing, and may have been slow only because the event loop was busy.
"""

from __future__ import annotations

from typing import Final

ALLOWED_S: Final = 0.001
"""The acceptable mean duration of a commit."""
HOLDS_S: Final = 0.005
"""The level above which the bucket overflows."""
UNPROVEN_S: Final = 0.02
"""The initial level. About twenty fast commits drain it."""
MOST_S: Final = 0.25
"""The maximum level, so that a disk that stalled is trusted again after a few hundred fast commits."""
MOST_ON_THREAD_S: Final = 2 * ALLOWED_S
"""The cap on the duration counted for a commit on the thread, where only the share of slow commits is meaningful."""

SLOW_S: Final = 0.002
SLOW_IN_A_ROW: Final = 8
"""A disk is slow once this number of consecutive small commits each took :data:`SLOW_S` or longer. On a busy machine
some commits always do, but rarely all of them.
"""
WALL_PER_CPU: Final = 4
"""A commit on the thread also waits for the interpreter and for a core. Up to this multiple of the CPU time that the
process used meanwhile is put down to that. Otherwise a busy node would compress, just when it is short of CPU time.
"""


class Pace:
    """The leaky bucket that rates a disk's speed; see the module docstring."""

    __slots__ = ("_level_s", "_slow", "is_quick")

    def __init__(self) -> None:
        self._level_s = UNPROVEN_S
        self._slow = 0
        self.is_quick = False
        """True if the next commit may run on the event loop."""

    @property
    def is_slow(self) -> bool:
        """True if the disk is so slow that its syncs dwarf CPU time. Initially it is neither slow nor fast."""
        return self._slow >= SLOW_IN_A_ROW

    def held_up(self, seconds: float) -> None:
        """Record a commit that blocked the event loop for `seconds`."""
        self._count(seconds)
        self._fill(seconds)

    def _count(self, seconds: float, cpu_s: float = 0.0) -> None:
        """Count slow commits in a row. One that the node's own work may have delayed counts neither way."""
        on_disk_s = max(seconds - WALL_PER_CPU * cpu_s, 0.0)
        if on_disk_s >= SLOW_S:
            self._slow += 1
        elif seconds < SLOW_S:
            self._slow = 0

    def _fill(self, seconds: float) -> None:
        self._level_s = min(max(self._level_s + seconds - ALLOWED_S, 0.0), MOST_S)
        self.is_quick = self._level_s <= (HOLDS_S if self.is_quick else 0.0)

    def took_on_thread(self, seconds: float, cpu_s: float = 0.0) -> None:
        """Record a commit that took `seconds` on the thread, during which the process used `cpu_s` of CPU time."""
        self._count(seconds, cpu_s)
        self._fill(min(seconds, MOST_ON_THREAD_S))

    def failed(self) -> None:
        """Record a failed commit. A failing disk is unpredictable, so commits move to the thread."""
        self._level_s, self.is_quick = MOST_S, False
