"""Gives a device time to obey, before the state machine judges its read-back.

A read-back that shows the write goes to the machine at once. So does a number that has moved towards the written one,
which the device has rounded or limited. Otherwise the device is read again, for up to ``OBEY_S``.

The wait never holds up the output's next write, which may be a safety hold. The new write then overtakes the old one,
and ``pending_writes`` decides which write a reading belongs to.
"""

from __future__ import annotations

import math
from collections.abc import Awaitable, Callable
from typing import Any, Final

import anyio

from kvagents.framework.driving.parts import PartState
from kvagents.framework.driving.pending_writes import OBEY_S, PendingWrites, read_pauses
from kvagents.framework.driving.target import PROTECTIVE
from kvagents.framework.errors import Failed
from kvagents.framework.planning.deadband import is_number
from kvagents.framework.planning.profiles import STOP
from kvagents.framework.planning.rounding import SINGLE_PRECISION
from kvagents.framework.supervision.connection import Lost
from kvnode.data.clock import SYSTEM
from kvnode.data.system.wakeup import Wakeup

Read = Callable[[], Awaitable[Any]]


async def read_until(wanted: Any, read: Read) -> Any:
    """Read a device until it shows `wanted` or its time is up, and return the last reading."""
    overdue_at = anyio.current_time() + OBEY_S
    pauses = read_pauses()
    while (reading := await read()) != wanted and anyio.current_time() < overdue_at:  # noqa: ASYNC110  # it can only be polled
        await anyio.sleep(next(pauses))
    return reading


class Obedience:
    """Follows the writes of one output until the device shows them. `wake` is set when the output has other work."""

    def __init__(self, part: PartState, wake: Wakeup) -> None:
        self._part: Final = part
        self._wake: Final = wake
        self._pending: Final = PendingWrites(self._is_same)
        self._value: Any = None
        self._reading_before: Any = None
        self._written_at = -math.inf
        self._overdue_at = -math.inf
        self._overtakes = False

    def note_write(self, value: Any) -> None:
        """Note that a write goes out. Repeating a pending one does not give the device more time."""
        now = SYSTEM.steady()
        earlier = self._pending.values(now)
        if earlier[-1:] != [value]:
            self._overdue_at = math.inf
            self._overtakes = bool(earlier)
        self._value = value
        self._reading_before = self._pending.reading
        self._written_at = now
        self._pending.note_write(value, now)

    def note_refusal(self) -> None:
        """Note that the last write has failed, so that the next attempt gets the whole time."""
        self._pending.withdraw_last()

    def note_reading(self, value: Any) -> None:
        """Note a reading, before the machine does.

        The machine stops expecting an answer once the device has the last value. An overtaken write that showed
        later would count as a person's doing, so the expectation is renewed.
        """
        now = SYSTEM.steady()
        pending = self._pending.values(now)
        is_known = any(self._is_same(known, value) for known in (self._pending.reading, *pending))
        self._pending.note_reading(value, now)
        is_catching_up = self._overtakes and bool(pending)
        if is_catching_up and is_known and not self._part.traits.profile.has_motor:
            self._part.reports.on_overtaken(self._written_at)

    async def wait(self, answer: Any, read: Read, write_again: Read) -> Any:
        """Return the read-back by which to judge the last write, or None. `answer` is the first one.

        `write_again` is for a device with ``repeat``, which must not miss its value in the meantime.
        """
        repeat_s = self._part.traits.rules.repeat_s or math.inf
        pauses = read_pauses()
        sent_at = SYSTEM.steady()
        self._overdue_at = min(self._overdue_at, sent_at + OBEY_S)
        while not self._is_final(answer):
            if not self._has_urgent_work():
                self._wake.clear()
                await self._wake.wait(min(next(pauses), self._overdue_at - SYSTEM.steady()))
            if self._has_urgent_work():
                return None
            try:
                if SYSTEM.steady() >= sent_at + repeat_s / 2:
                    sent_at = SYSTEM.steady()
                    answer = await write_again()
                else:
                    answer = await read()
            except Lost:
                return None  # the write has gone out, and the connection reports its own loss
            except Failed:
                answer = None  # a gateway may be busy with the write
        return answer

    def _is_final(self, answer: Any) -> bool:
        now = SYSTEM.steady()
        if answer is not None:
            self._pending.note_reading(answer, now)
            if self._is_adjusted(answer):
                self._pending.clear()
                return True
            if self._is_same(self._value, answer) and not self._pending.values(now):
                return True
        return now >= self._overdue_at

    def _is_adjusted(self, answer: Any) -> bool:
        before = self._reading_before
        if self._overtakes or not all(map(is_number, (self._value, before, answer))):
            return False
        is_closer = abs(answer - self._value) < abs(before - self._value)
        return is_closer and not self._is_same(before, answer)

    def _has_urgent_work(self) -> bool:
        """Return True if the output has a newer value, or another part of its device must not wait."""
        part = self._part
        if part.delivery not in (None, part.writing):
            return True
        for other in part.others:
            if other.delivery is None or other.delivery.attempts:
                continue
            if other.delivery.cause in PROTECTIVE or other.traits.profile.name == STOP:
                return True
        return False

    def _is_same(self, value: Any, reading: Any) -> bool:
        if isinstance(reading, float) and is_number(value) and math.isclose(value, reading, rel_tol=SINGLE_PRECISION):
            return True
        return self._part.traits.profile.is_close(value, reading)
