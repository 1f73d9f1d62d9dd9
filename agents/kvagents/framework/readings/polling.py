"""Schedules the reads of a polled device. Pure; times are monotonic seconds.

A *point* is anything that an agent polls: a register, a sensor, a meter. Each has an interval. Ask the schedule which
points are due, read them, and report the outcome::

    schedule = Schedule(anyio.current_time(), random=link.random, policy=link.policy)
    for point in points:
        schedule.add(point, point.interval_s)
    while True:
        await anyio.sleep_until(schedule.next_due)
        for point in schedule.due(anyio.current_time()):
            began = anyio.current_time()
            try:
                raw = await line.read(point.register)
            except Failed as error:
                schedule.failed([point], began, anyio.current_time())
                link.failed(point.path, error.code, error.message)
            else:
                schedule.worked([point], began, anyio.current_time())
                await feeds[point].take(raw)

* **Slots.** A new point is due at once, then at the multiples of its interval, counted from a time that all points of
  the schedule share. So points with the same interval are due together, and one request can read them. That time is
  random, so that agents that restart together after a power cut do not poll in lockstep.
* **Missed slots** are skipped.
* **A point that fails** is tried again after 0.5 s, then less and less often (see ``retry``), whatever its interval is.
  Points that failed together, such as the registers of a unit that does not answer, are tried again together.
* **A slow point** that others had to wait for rests three times as long as its reading took, so they have three
  quarters of the line. ``due`` lists it last. If a read can take seconds, call ``due`` again after each.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Hashable, Iterable
from dataclasses import dataclass
from heapq import heappop, heappush
from itertools import count
from typing import Final, Generic, TypeVar

from kvagents.framework.supervision.retry import DEFAULT_POLICY, UNTRIED, Health, RetryPolicy

K = TypeVar("K", bound=Hashable)

SPREAD_S: Final = 60.0
"""The maximum random offset of a schedule's slots."""
REST: Final = 3.0
"""A point that delayed others rests for this multiple of its read time."""


@dataclass(slots=True)
class _Point:
    interval_s: float
    due: float = math.inf
    entry: int = -1
    """The number of the point's current queue entry. Its other entries are obsolete."""
    took_s: float = 0.0
    health: Health = UNTRIED


class Schedule(Generic[K]):
    """A polling schedule; see the module docstring. A point can be any hashable value."""

    def __init__(self, now: float, *, random: Callable[[], float], policy: RetryPolicy = DEFAULT_POLICY) -> None:
        self._began: Final = now
        self._slots_from: Final = now - random() * SPREAD_S
        self._random: Final = random
        self._policy: Final = policy
        self._points: Final[dict[K, _Point]] = {}
        self._queue: Final[list[tuple[float, int, K]]] = []
        self._numbers: Final = count()

    def __contains__(self, key: K) -> bool:
        return key in self._points

    def __len__(self) -> int:
        return len(self._points)

    # -- points ------------------------------------------------------------------------------------------------

    def add(self, key: K, interval_s: float) -> None:
        """Schedule a point now and then every `interval_s` seconds. Changing the interval restarts it."""
        known = self._points.get(key)
        if known is None or known.interval_s != interval_s:
            self._points[key] = _Point(interval_s)
            self._set_due(key, self._began)

    def drop(self, key: K) -> None:
        """Remove a point from the schedule."""
        self._points.pop(key, None)

    # -- due points --------------------------------------------------------------------------------------------

    @property
    def next_due(self) -> float:
        """The time of the next read; infinity if there are no points."""
        while self._queue and not self._is_valid(self._queue[0]):
            heappop(self._queue)
        return self._queue[0][0] if self._queue else math.inf

    def due(self, now: float) -> list[K]:
        """Return the points to read now. They stay due until the outcome is reported."""
        found = []
        while self.next_due <= now:
            found.append(heappop(self._queue))
        for entry in found:
            heappush(self._queue, entry)
        found.sort(key=lambda entry: (entry[0] + self._points[entry[2]].took_s, entry[1]))
        return [key for _, _, key in found]

    # -- outcomes ----------------------------------------------------------------------------------------------

    def worked(self, keys: Iterable[K], began: float, ended: float) -> None:
        """Record that these points were read together between the given times."""
        known = self._known(keys)
        for key, point in known:
            point.took_s = ended - began
            point.health = point.health.up(ended, self._policy)
            if point.interval_s > self._policy.working_after_s:  # do not wait for a second read to confirm it
                point.health = Health(up_since=point.health.up_since, working=True)
            self._set_due(key, self._slot_after(ended, point))
        for key, point in self._needing_rest(known, ended):
            self._set_due(key, self._slot_after(ended + REST * point.took_s, point))

    def failed(self, keys: Iterable[K], began: float, ended: float, *, longest_s: float = math.inf) -> None:
        """Record a failed read of these points that lasted from `began` to `ended`. `longest_s` limits the backoff."""
        policy = self._policy.at_most(longest_s)
        known, jitter = self._known(keys), self._random()
        for key, point in known:
            point.took_s = ended - began
            point.health = point.health.failed()
            self._set_due(key, ended + policy.delay_s(point.health.failures, lambda: jitter))
        for key, point in self._needing_rest(known, ended):
            self._set_due(key, ended + REST * point.took_s)

    def soon(self, keys: Iterable[K], now: float) -> None:
        """Read these points as soon as possible: one was written, is in alarm, or its device is back."""
        for key, point in self._known(keys):
            if point.due > now:
                self._set_due(key, now)

    def works(self, key: K) -> bool:
        """Return True if the point works: no reading has failed for 5 s, or it is read less often than that."""
        return key in self._points and self._points[key].health.working

    # -- helpers -----------------------------------------------------------------------------------------------

    def _known(self, keys: Iterable[K]) -> list[tuple[K, _Point]]:
        """Filter out points that have since been dropped."""
        return [(key, self._points[key]) for key in keys if key in self._points]

    def _needing_rest(self, points: list[tuple[K, _Point]], now: float) -> list[tuple[K, _Point]]:
        """If other points are waiting, return those of `points` that would be due again before they have rested."""
        if self.next_due > now:
            return []
        return [(key, point) for key, point in points if point.due < now + REST * point.took_s]

    def _slot_after(self, time: float, point: _Point) -> float:
        passed = math.floor((time - self._slots_from) / point.interval_s)
        slot = self._slots_from + (passed + 1) * point.interval_s
        # Allow for rounding: a slot that is almost now is the one just served.
        return slot if slot - time > point.interval_s / 1000 else slot + point.interval_s

    def _set_due(self, key: K, due: float) -> None:
        point = self._points[key]
        point.due, point.entry = due, next(self._numbers)
        heappush(self._queue, (due, point.entry, key))

    def _is_valid(self, entry: tuple[float, int, K]) -> bool:
        point = self._points.get(entry[2])
        return point is not None and point.entry == entry[1]
