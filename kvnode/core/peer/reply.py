"""A long reply to a peer's reconciliation query, which is sent in steps (R5)."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from enum import Enum, auto


class Pause(Enum):
    """The event for which a long reply waits before it goes on."""

    NEXT_TURN = auto()
    DRAINED = auto()


@dataclass(slots=True)
class Reply:
    """The reply in progress. A peer has one query in flight at most."""

    steps: Iterator[Pause] | None = None
    """The rest of the reply."""
    resume_at: int | None = None
    """The time at which that goes on, or None if it waits for the link to drain.

    Invariant: None without `steps`.
    """

    def begin(self, steps: Iterator[Pause], now_ms: int) -> None:
        """Take the first step of a reply. Raises ValueError if the last one is unfinished."""
        if self.steps is not None:
            raise ValueError("a query before the last one was answered")
        self.steps = steps
        self.resume(now_ms)

    def resume(self, now_ms: int) -> None:
        """Take the next step, if there is one."""
        if self.steps is None:
            return
        pause = next(self.steps, None)
        self.resume_at = now_ms + 1 if pause is Pause.NEXT_TURN else None
        if pause is None:
            self.steps = None
