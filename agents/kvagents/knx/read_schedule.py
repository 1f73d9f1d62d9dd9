"""Decides which state is read next, and when the line has room for that. Pure.

A line carries about 40 telegrams a second, and a read takes two. So a building's states take a minute or more, during
which wall switches must still get through, and rules wait for their inputs.
"""

from __future__ import annotations

import heapq
import itertools
import math
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Final

from kvagents.framework import Failed
from kvnode.model.needs import Need

MAX_SLOTS_PER_READ: Final = 4
"""Other traffic slows the reads down to half their speed at most. A busy backbone must not stop them."""
MAX_BACKLOG_SLOTS: Final = 32
"""A burst slows the reads for about a second after its end, which covers the answers of slow devices."""

NextRead = Callable[[Failed | None], float | None]
"""Takes the error of a read request or None. Returns the seconds until the next request, or None to stop."""


class LineBudget:
    """A leaky bucket in which every telegram takes a slot, whoever has sent it. Reads get the free slots."""

    def __init__(self, rate: float) -> None:
        self.slot_s: Final = 1 / rate if rate else 0.0
        self._taken_until = -math.inf
        self._last_read_at = -math.inf

    @property
    def next_read_at(self) -> float:
        """The earliest time for the next read request."""
        return min(self._taken_until, self._last_read_at + MAX_SLOTS_PER_READ * self.slot_s)

    def count_telegram(self, now: float) -> None:
        """Count a telegram that is sent or received."""
        taken_until = max(self._taken_until, now) + self.slot_s
        self._taken_until = min(taken_until, now + MAX_BACKLOG_SLOTS * self.slot_s)

    def begin_read(self, now: float) -> None:
        """Note that a read request has had its turn."""
        self._last_read_at = now


@dataclass(order=True, slots=True)
class Poll:
    """The next read request for an address."""

    need: Need
    due: float
    number: int
    address: int = field(compare=False)
    again_s: NextRead | None = field(compare=False)
    """None once it has been ended."""
    find_need: Callable[[], Need] | None = field(compare=False)


class ReadSchedule:
    """The waiting polls. Only a first request has a need, or frequent ones could keep all others waiting."""

    def __init__(self) -> None:
        self._polls: Final[list[Poll]] = []
        self._numbers: Final = itertools.count()
        self._ended = 0

    @property
    def next_due(self) -> float:
        """The time of the next poll, or infinity."""
        return self._polls[0].due if self._polls else math.inf

    def count_due(self, now: float) -> int:
        """Count the polls whose time has come."""
        return sum(poll.due <= now and poll.again_s is not None for poll in self._polls)

    def add(self, address: int, due: float, again_s: NextRead, find_need: Callable[[], Need] | None) -> Poll:
        """Add a poll. One with `find_need` must be due at once."""
        need = Need.NONE if find_need is None else find_need()
        poll = Poll(need, due, next(self._numbers), address=address, again_s=again_s, find_need=find_need)
        heapq.heappush(self._polls, poll)
        return poll

    def pop(self) -> Poll:
        """Remove and return the next poll, which may have been ended."""
        return heapq.heappop(self._polls)

    def repeat(self, poll: Poll, due: float) -> None:
        """Put a poll back after its request."""
        poll.need = Need.NONE
        poll.find_need = None
        poll.due = due
        heapq.heappush(self._polls, poll)

    def end(self, poll: Poll) -> None:
        """End a poll. The ended ones are removed together, once they are the majority."""
        poll.again_s = None
        poll.find_need = None
        self._ended += 1
        if 2 * self._ended > len(self._polls):
            self._polls[:] = sorted(other for other in self._polls if other.again_s is not None)
            self._ended = 0

    def reorder(self) -> None:
        """Find the needs of the first requests again."""
        for poll in self._polls:
            if poll.find_need is not None:
                poll.need = poll.find_need()
        heapq.heapify(self._polls)
