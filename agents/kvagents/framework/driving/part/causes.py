"""The cause of a part's value, and those of the writes that may yet change it. ``attribution`` makes them. Pure."""

from __future__ import annotations

import math
from dataclasses import dataclass
from typing import Final

from kvnode.model.causes import UNKNOWN, Attribution, Reason

_REQUESTS: Final = (Reason.COMMAND, Reason.HOLD)


@dataclass(eq=False, slots=True)
class Causes:
    """Why a part has its value, and why it was written."""

    current: Attribution | None = None
    written: tuple[Attribution, ...] = ()
    """The last two writes, the newest first, as far as they may still explain a change."""
    overtaken_at: float = -math.inf
    """When a write last went out before the device had shown the one before. A slow device may yet show both."""

    def note_write(self, cause: Attribution, now: float) -> None:
        """Note that a write goes out. Another attempt at a value replaces the one before."""
        if self.written and self.written[0].value not in (cause.value, (self.current or UNKNOWN).value):
            self.overtaken_at = now
        earlier = [write for write in self.written if write.value != cause.value]
        self.written = (cause, *earlier[:1])

    def note_effect(self, cause: Attribution) -> None:
        """Note that the part shows a write. One that changes nothing counts only if somebody new has asked for it."""
        current = self.current or UNKNOWN
        if current.value != cause.value:
            self.written = self.written[:1]
        is_explained = current.reason is not Reason.UNKNOWN and current.value == cause.value
        is_new_hold = cause.reason is Reason.SAFETY and cause.by != current.by
        if not is_explained or is_new_hold or cause.reason in _REQUESTS:
            self.current = cause

    def note_change(self, cause: Attribution) -> None:
        """Note a change that does not come from the part's own writes."""
        self.current = cause
        self.written = ()
