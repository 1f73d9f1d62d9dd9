"""The clocks of a machine, and a detector for steps of its wall clock.

The *wall clock* names moments, and can be wrong: a board without a battery boots with yesterday's time or in 1970, and
a time server then steps it. The *steady clock* measures durations. It never steps, and it counts the time for which the
machine was suspended. So the difference between the two changes only when the wall clock is set.

Read the time from :data:`SYSTEM`, or take a :class:`Clock` as an argument with that default, and use

* `steady` for delays, timeouts and ages within one process,
* `wall` for timestamps and times of day,
* `trusted` for anything that cannot be undone, such as deleting old data.

A test gives a task and its children other clocks with :func:`running_on`.

All times are in seconds.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Final
from weakref import WeakKeyDictionary

import anyio

from kvnode.data.system.time_source import TimeSource, kernel_max_error_us, time_source
from kvnode.data.system.wakeup import Wakeup

SET_SINCE_S: Final = 1_735_689_600
"""2025-01-01. A wall clock that shows an earlier date was never set."""
STEP_S: Final = 30.0
"""The smallest change of the wall clock that counts as a step."""
TRUST_AFTER_S: Final = 3_600.0
"""How long the wall clock must run without a step before it is trusted again."""
GAP_S: Final = 86_400.0
"""The longest pause between two runs of a program that is believed at once."""
SERVER_WAIT_S: Final = 300.0
"""For this long after a boot, a time server may still be expected to answer. A router takes minutes to start."""
LOOK_S: Final = 1.0
"""The interval for reading the clocks during a wait. The event loop's timers notice neither steps nor suspension."""
SLOW_LOOK_S: Final = 10.0
CLOCK: Final = "clock"
"""The error code for work that waits for the clock."""
AWAITS_SERVER: Final = "the host has just booted, and waits for its time server"
_NOISE_S: Final = 0.1


def loop_time() -> float:
    """Read the event loop's clock. Unlike ``anyio.current_time``, this is cheap, and works in asyncio's callbacks."""
    try:
        return asyncio.get_running_loop().time()
    except RuntimeError:
        return anyio.current_time()


def until_next(period_s: float, now: float | None = None) -> float:
    """Return the time until the event loop's clock next shows a multiple of `period_s`, between 0.01 and 1.01 of it.

    A regular check waits for this long, so that all such checks on a machine share one wakeup of its processor.
    A caller without an event loop passes the monotonic time as `now`.
    """
    if now is None:
        now = loop_time()
    early_s = period_s / 100  # a timer may fire a little early
    return period_s - (now + early_s) % period_s + early_s


def _system_wall() -> float:
    return time.time_ns() / 1e9


def _system_uptime() -> float:
    return time.clock_gettime(time.CLOCK_BOOTTIME)


def _system_suspended() -> float:
    """Measure the time that this machine has slept. A delay between the two readings makes the result too small."""
    return time.clock_gettime(time.CLOCK_BOOTTIME) - time.clock_gettime(time.CLOCK_MONOTONIC)


def system_time_source() -> TimeSource:
    """Return the reason to believe this machine's wall clock."""
    return time_source(_system_wall(), kernel_max_error_us())


def _system_awaits_server() -> bool:
    if _system_uptime() >= SERVER_WAIT_S:
        return False
    return _system_lacks_source()


def _system_lacks_source() -> bool:
    return system_time_source() is TimeSource.NONE


def suspension_meter(measure: Callable[[], float]) -> Callable[[], float]:
    """Turn measurements of suspension, which may be too small, into a total that starts at 0 and never falls."""
    start, most = measure(), 0.0

    def suspended() -> float:
        nonlocal most
        measured = measure() - start
        if measured > most + _NOISE_S:
            most = measured
        return most

    return suspended


class StepDetector:
    """Finds steps of the wall clock in pairs of wall and steady readings. Pure.

    After a step, the old time may be the right one. Both are kept until the wall clock returns to the old time, or has
    run for `settle_s` without another step. Meanwhile, the earlier of the two is trusted.
    """

    def __init__(self, wall: float, steady: float, *, step_s: float = STEP_S, settle_s: float = TRUST_AFTER_S) -> None:
        self._step_s: Final = step_s
        self._settle_s: Final = settle_s
        self._offset = self._old_offset = wall - steady
        self.settles_at: float | None = None
        """The steady time at which the wall clock will be trusted again, or None if it is trusted."""
        self.doubt_s = 0.0
        """How far the wall clock may be ahead. This changes only at a step, and when the clock settles."""
        self.total_s = 0.0
        """The sum of all steps so far."""

    def resume(self, last_wall: float, steady: float) -> None:
        """Take over the last trusted time of an earlier run. A pause of more than :data:`GAP_S` counts as a step."""
        if steady + self._offset - last_wall > GAP_S:
            self._old_offset = last_wall - steady
            self._stepped(steady)

    def observe(self, wall: float, steady: float) -> float:
        """Take a reading. Return the size of the step since the last one: positive if forward, and 0 for no step."""
        offset = wall - steady
        step, self._offset = offset - self._offset, offset
        if not -self._step_s < step < self._step_s:
            self.total_s += step
            self._stepped(steady)
            return step
        if self.settles_at is None or steady >= self.settles_at:
            self._old_offset, self.settles_at, self.doubt_s = offset, None, 0.0
        return 0.0

    def trusted(self, wall: float, steady: float) -> float:
        """Take a reading, and return the latest wall time that can be relied on to have passed."""
        self.observe(wall, steady)
        return wall - self.doubt_s

    def _stepped(self, steady: float) -> None:
        ahead = self._offset - self._old_offset
        if abs(ahead) < self._step_s:
            self._old_offset, self.settles_at, self.doubt_s = self._offset, None, 0.0
        else:
            self.settles_at, self.doubt_s = steady + self._settle_s, max(ahead, 0.0)


class _Lookout:
    """Cancels `scopes` whenever `read` returns something new. One timer, every `look_s`, serves all of them."""

    def __init__(self, read: Callable[[], object], look_s: float) -> None:
        self._look_s: Final = look_s
        self._read: Final = read
        self._seen: object = None
        self._is_running = False
        self.scopes: Final[dict[anyio.CancelScope, None]] = {}

    def start(self) -> None:
        if not self._is_running:
            self._is_running, self._seen = True, self._read()
            asyncio.get_running_loop().call_later(until_next(self._look_s), self._look)

    def _look(self) -> None:
        seen, self._seen = self._seen, self._read()
        if seen != self._seen:
            for scope in list(self.scopes):
                scope.cancel()
        self._is_running = bool(self.scopes)
        if self._is_running:
            asyncio.get_running_loop().call_later(until_next(self._look_s), self._look)


@dataclass(frozen=True, slots=True)
class Clock:
    """The clocks of one machine.

    `wall` returns the time since 1970 UTC, and `suspended` the total time that the machine has slept. The steady clock
    adds that to the event loop's clock, so it follows a loop that runs in virtual time. `uptime` is a steady clock
    that needs no event loop, for finding steps in any thread. While `awaits_server` returns True, the wall clock may
    still show the time of a power cut. If it `lacks_source` after that wait, no time server has answered.
    """

    wall: Callable[[], float]
    suspended: Callable[[], float] = lambda: 0.0
    uptime: Callable[[], float] | None = None
    awaits_server: Callable[[], bool] = lambda: False
    lacks_source: Callable[[], bool] = lambda: False
    _steps: list[StepDetector] = field(default_factory=list, init=False, repr=False, compare=False)
    _lookouts: WeakKeyDictionary[object, dict[float, _Lookout]] = field(
        default_factory=WeakKeyDictionary, init=False, repr=False, compare=False
    )

    def steady(self) -> float:
        """Return the steady time, which starts at an arbitrary value. This needs a running event loop."""
        return loop_time() + self.suspended()

    def now(self) -> datetime:
        """Return the wall time, in UTC."""
        return datetime.fromtimestamp(self.wall(), UTC)

    async def sleep(self, seconds: float) -> None:
        """Wait on the steady clock. A wait that runs out during a suspension ends within :data:`LOOK_S` of waking."""
        end = self.steady() + seconds
        while (left := end - self.steady()) > LOOK_S:
            with self._interrupted(left - LOOK_S / 2, LOOK_S):
                await anyio.sleep_forever()
        await anyio.sleep(max(left, 0))

    async def wait(self, event: anyio.Event | Wakeup, seconds: float, *, prompt: bool = True) -> None:
        """Wait for `event`, for `seconds` of steady time, or for a step of the wall clock, whichever comes first.

        Unless `prompt`, a step or a suspension is noticed only within :data:`SLOW_LOOK_S`, which costs less.
        """
        end, stepped = self.steady() + seconds, self.stepped()
        while True:
            with self._interrupted(end - self.steady(), LOOK_S if prompt else SLOW_LOOK_S):
                await event.wait()
            if event.is_set() or self.steady() >= end or self.stepped() != stepped:
                return

    @contextmanager
    def _interrupted(self, seconds: float, look_s: float) -> Iterator[None]:
        """End the block after `seconds` at the latest, and within `look_s` of a step or a suspension."""
        lookout = self._lookout(look_s)
        if lookout is None:
            with anyio.move_on_after(min(seconds, look_s)):
                yield
            return
        with anyio.CancelScope(deadline=loop_time() + seconds) as scope:
            lookout.start()
            lookout.scopes[scope] = None
            try:
                yield
            finally:
                del lookout.scopes[scope]

    def _lookout(self, look_s: float) -> _Lookout | None:
        """Return the lookout of the running event loop, or None unless that is asyncio's."""
        try:
            loop = asyncio.get_running_loop()
        except RuntimeError:
            return None
        lookouts = self._lookouts.setdefault(loop, {})
        if look_s not in lookouts:
            lookouts[look_s] = _Lookout(lambda: (self.stepped(), self.suspended()), look_s)
        return lookouts[look_s]

    def stepped(self) -> float:
        """Return the sum of the wall clock's steps. The difference of two results is how far it was set in between."""
        return self._look()[1].total_s

    def trusted(self) -> float:
        """Return the latest wall time that can be relied on to have passed. See :class:`StepDetector`."""
        wall, steps = self._look()
        return wall - steps.doubt_s

    def doubt_s(self) -> float:
        """Return how far the wall clock is ahead of the trusted time."""
        return self._look()[1].doubt_s

    def is_set(self) -> bool:
        """Return whether the wall clock shows a possible date."""
        return self.wall() >= SET_SINCE_S

    def doubt(self) -> str | None:
        """Say why the wall clock is not to be relied on, in words for an error record. None if it is."""
        wall, steps = self._look()
        if wall < SET_SINCE_S:
            return "the clock has not been set"
        return None if steps.settles_at is None else "the clock has jumped within the last hour"

    def _look(self) -> tuple[float, StepDetector]:
        """Read the wall clock, and check the reading for a step."""
        wall, steady = self.wall(), (self.uptime or self.steady)()
        if not self._steps:
            self._steps.append(StepDetector(wall, steady))
        self._steps[0].observe(wall, steady)
        return wall, self._steps[0]


class _Current(Clock):
    """Stands for the clock of the running task."""

    def _look(self) -> tuple[float, StepDetector]:
        return _current.get()._look()

    def _lookout(self, look_s: float) -> _Lookout | None:
        return _current.get()._lookout(look_s)


_HARDWARE: Final = (
    Clock(
        _system_wall, suspension_meter(_system_suspended), _system_uptime, _system_awaits_server, _system_lacks_source
    )
    if hasattr(time, "CLOCK_BOOTTIME")
    else Clock(_system_wall, uptime=time.monotonic)
)
_HARDWARE.stepped()  # steps count from the start of the process
_current: Final = ContextVar("clock", default=_HARDWARE)

SYSTEM: Final[Clock] = _Current(
    lambda: _current.get().wall(),
    lambda: _current.get().suspended(),
    awaits_server=lambda: _current.get().awaits_server(),
    lacks_source=lambda: _current.get().lacks_source(),
)
"""The clocks of this machine. Without ``CLOCK_BOOTTIME``, a suspension looks like a step of the wall clock."""


@contextmanager
def running_on(clock: Clock) -> Iterator[None]:
    """Make :data:`SYSTEM` read `clock`, in this block and in the tasks that it starts."""
    if clock is SYSTEM:
        clock = _current.get()
    clock.stepped()
    token = _current.set(clock)
    try:
        yield
    finally:
        _current.reset(token)
