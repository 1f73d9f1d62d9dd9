"""The virtual time of a run, and the record of all that happened in it."""

from __future__ import annotations

import heapq
from collections import Counter
from collections.abc import Callable
from hashlib import blake2b
from typing import Any, Final, NamedTuple

from kvnode.core.limits import Limits

from .ledger import Ledger
from .plan import Plan

WALL_0: Final = 1_700_000_000_000
MAX_EVENTS: Final = 400_000
"""A run that needs more is a message storm."""
MAX_BROKEN: Final = 20


class Broken(NamedTuple):
    """A law that did not hold."""

    law: str
    at: int
    text: str

    def __str__(self) -> str:
        return f"{self.law} at {self.at} ms: {self.text}"


class Stopped(Exception):
    """Raised to end a run after too many violations or events."""


LIMITS: Final[dict[str, Limits]] = {
    "scenario": Limits(
        chunk_bytes=1, window_bytes=400, ack_delay_ms=5, relay_ack_delay_ms=50, lazy_ms=100, hold_ms=300,
        held_most_ms=1_000, beat_ms=2_000, check_ms=6_000, close_delay_ms=1_000, duplicate_grace_ms=600,
        duplicate_clear_ms=6_000, max_lazy_ms=3_000,
    ),
    "default": Limits(),
    "small": Limits(
        chunk_bytes=2_000, window_bytes=4_000, recent_incarnations=4, beat_ms=5_000, check_ms=10_000, forget_batch=20,
        close_delay_ms=2_500, duplicate_grace_ms=1_500, duplicate_clear_ms=15_000, settle_parts=4, settle_leaf=4,
        settle_paths=8, partial_gaps=3, max_lazy_ms=8_000, slice_keys=8, many_holes=3, gather_ms=100,
    ),
    "tiny": Limits(
        chunk_bytes=200, window_bytes=600, recent_incarnations=1, ack_delay_ms=5, lazy_ms=100, hold_ms=300,
        held_most_ms=1_000, beat_ms=2_000, check_ms=6_000, forget_batch=2, close_delay_ms=1_000, duplicate_grace_ms=600,
        duplicate_clear_ms=6_000, settle_parts=2, settle_leaf=1, settle_paths=1, partial_gaps=0,
        max_lazy_ms=3_000, max_lazy_rows=5, slice_keys=1, many_holes=0, gather_ms=20,
    ),
}  # fmt: skip


class Timeline:
    """The event heap, the trace, the ledger of writes, and the violations of laws."""

    def __init__(self, plan: Plan, *, keep_trace: bool, most_broken: int) -> None:
        self.plan: Final = plan
        self.limits: Final = LIMITS[plan.limits]
        self.now = 0
        self.aged_ms = 0
        """Time skipped by ``year`` steps. It affects only wall clocks."""
        self.max_clock_ms = max((h.clock_ms for h in plan.hosts), default=0)
        self.events = 0
        self.happened: Counter[str] = Counter()
        """The actual effects of faults; see happened.py."""
        self.brokens: list[Broken] = []
        self._most_broken: Final = most_broken
        self.trace: list[str] | None = [] if keep_trace else None
        self._hash = blake2b(digest_size=16)
        self._heap: list[tuple[int, int, Callable[..., object], tuple[Any, ...]]] = []
        self._count = 0
        self.frozen_until = 0
        """The time at which the last paused process resumes."""
        self.ledger: Final = Ledger()
        self.cloned: set[str] = set()

    def at(self, time: int, call: Callable[..., object], *args: Any) -> None:
        """Schedule a call at a virtual time. Calls due at the same time run in the order scheduled."""
        self._count += 1
        heapq.heappush(self._heap, (max(time, self.now), self._count, call, args))

    def after(self, delay: int, call: Callable[..., object], *args: Any) -> None:
        """Schedule a call after a delay in milliseconds."""
        self.at(self.now + delay, call, *args)

    def run_until(self, time: int) -> None:
        """Run all events up to and including `time`."""
        while self._heap and self._heap[0][0] <= time:
            self.now, _, call, args = heapq.heappop(self._heap)
            self.events += 1
            if self.events > MAX_EVENTS:
                self.broken("bounds", f"more than {MAX_EVENTS} events: {self.traffic()}")
                raise Stopped
            call(*args)
        self.now = max(self.now, time)

    def wall(self, *, latest: bool = False) -> int:
        """Return the true wall-clock time or, with `latest`, that of the clock that was ever furthest ahead."""
        return WALL_0 + self.aged_ms + self.now + (max(self.max_clock_ms, 0) if latest else 0)

    def log(self, kind: str, *fields: object) -> None:
        """Append a line to the trace."""
        line = f"{self.now} {kind} {' '.join(map(str, fields))}"
        self._hash.update(line.encode())
        self._hash.update(b"\n")
        if self.trace is not None:
            self.trace.append(line)

    def saw(self, data: bytes) -> None:
        """Include bytes in the trace hash without adding a line."""
        self._hash.update(data)

    @property
    def trace_hash(self) -> str:
        """A hash that is equal for identical runs."""
        return self._hash.hexdigest()

    def broken(self, law: str, text: str) -> None:
        """Record a violation. Raises Stopped if there are too many."""
        self.log("BROKEN", law, text)
        self.brokens.append(Broken(law, self.now, text))
        if len(self.brokens) >= self._most_broken:
            raise Stopped

    def traffic(self) -> dict[str, int]:
        """Count the messages sent, by kind, to explain a run that does not end."""
        return {}
