"""The polling loop of one connection: reads the points that are due, with writes in between."""

from __future__ import annotations

import math
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import Any, Final

import anyio

from kvagents.framework.driving.drive import Feed
from kvagents.framework.errors import Failed
from kvagents.framework.link import Link
from kvagents.framework.readings.polling import Schedule
from kvagents.framework.running.retry import DEFAULT_POLICY, RetryPolicy
from kvagents.modbus.bus import Master, NoAnswer, Refused
from kvagents.modbus.config import Point
from kvagents.modbus.flash import FlashBudget
from kvagents.modbus.reads import Limits, Reads, Request
from kvagents.modbus.registers import Register
from kvagents.modbus.silence import Unit
from kvagents.modbus.writes import overlap, write_point
from kvnode.core.path import Path

GATHER_S: Final = 0.02
"""How long to wait for more new points, as at startup, so that they are read together."""
RENEW_AFTER: Final = 3
"""Reconnect after this many unanswered requests in a row. Some devices keep a connection open but stop serving it."""
TRIES: Final = 3
"""An unanswered register is retried immediately, and reported as an error after this many attempts."""


@dataclass(slots=True)
class Reader:
    """A polled point, with the registers read so far in the current round."""

    point: Point
    link: Link
    feed: Feed
    words: dict[Register, Sequence[int]] = field(default_factory=dict)
    failures: int = 0
    """The number of consecutive failures."""

    @property
    def wanted(self) -> list[Register]:
        """The registers still to be read."""
        needed = (self.point.register, self.point.factor)
        return [register for register in needed if register is not None and register not in self.words]

    def take(self) -> None:
        """Process a completed read."""
        words, self.words, self.failures = self.words, {}, 0
        value = value_of(self.point, words)
        if value is not None:
            self.feed.tell(value)
        else:
            self.link.works(self.point.path)


def value_of(point: Point, words: dict[Register, Sequence[int]]) -> Any:
    """Decode these registers. Return None if the device has no such value."""
    value = point.register.decode(words[point.register])
    if value is None or value in point.missing:
        return None
    if point.factor is None:
        return value
    exponent = point.factor.decode(words[point.factor])
    if not -10 <= exponent <= 10:
        return None  # 0x8000: not implemented
    return value * 10**exponent if exponent >= 0 else value / 10**-exponent


class Poller:
    """Reads points by their schedule, and sets them."""

    def __init__(self, master: Master, *, random: Callable[[], float], policy: RetryPolicy = DEFAULT_POLICY) -> None:
        self._master: Final = master
        self._schedule: Final = Schedule[Path](anyio.current_time(), random=random, policy=policy)
        self._reads: Final = Reads()
        self._readers: Final[dict[Path, Reader]] = {}
        self._units: Final[dict[int, Unit]] = {}
        self._reported: Final[dict[int, Path]] = {}
        """The path of the error record of each silent unit."""
        self._unanswered = 0
        self._changed = anyio.Event()

    @property
    def master(self) -> Master:
        """The connection, for groups, which make their own requests."""
        return self._master

    @contextmanager
    def reading(self, point: Point, link: Link) -> Iterator[None]:
        """Poll this point for the duration of the block."""
        if point.input is None:
            yield
            return
        self._readers[point.path] = Reader(point, link, Feed(link, point.input))
        self._schedule.add(point.path, point.interval_s)
        self._changed.set()
        try:
            yield
        finally:
            del self._readers[point.path]
            self._schedule.drop(point.path)

    async def run(self) -> None:
        """Read until cancelled. Raises :class:`Lost`."""
        while True:
            self._changed = anyio.Event()
            wait_s = self._schedule.next_due - anyio.current_time()
            if wait_s <= 0:
                await self._next()
                continue
            with anyio.move_on_after(wait_s if math.isfinite(wait_s) else None):
                await self._changed.wait()
                await anyio.sleep(GATHER_S)

    async def set(self, point: Point, raw: Any, budget: FlashBudget | None = None) -> Any:
        """Write a point and return the value read back. Raises :class:`Failed`."""
        try:
            return await write_point(self._master, point, raw, budget)
        finally:
            same = [path for path, reader in self._readers.items() if overlap(reader.point.register, point.register)]
            self._schedule.soon(same, anyio.current_time())
            self._changed.set()

    # -- one request -------------------------------------------------------------------------------------------

    async def _next(self) -> None:
        """Make one request, for the most overdue point and any that can be read with it."""
        due = [self._readers[path] for path in self._schedule.due(anyio.current_time())]
        number = due[0].point.register.unit
        readers = [reader for reader in due if reader.point.register.unit == number]
        unit = self._units.setdefault(number, Unit())
        request = self._choose(unit, readers)
        if self._unanswered >= RENEW_AFTER:
            await self._master.renew()
        began = anyio.current_time()
        try:
            words = await self._master.read(number, request.table, request.address, request.count)
        except NoAnswer as error:
            self._no_answer(unit, request, error, began)
        except Refused as error:
            if error.is_from_gateway:
                self._no_answer(unit, request, error, began)
                return
            self._answered(unit, request, began)
            if not error.is_about_address or self._reads.split(request) is None:
                self._failed(_served(readers, request), error, began)
        else:
            self._answered(unit, request, began)
            self._take(_served(self._of_unit(number), request), request, words, began)

    def _choose(self, unit: Unit, readers: list[Reader]) -> Request:
        if unit.unanswered:
            return Request(
                (unit.choose([reader.point.register for reader in self._of_unit(readers[0].point.register.unit)]),)
            )
        limits = Limits(
            min(reader.point.limits.registers for reader in readers), min(reader.point.limits.gap for reader in readers)
        )
        first, wanted = readers[0].wanted[0], [register for reader in readers for register in reader.wanted]
        while True:
            request = next(found for found in self._reads.plan(wanted, limits) if first in found.registers)
            border = self._reads.split(request) if unit.is_at_fault(request) else None
            if border is None:
                return request
            unit.parted(request, border)

    # -- outcomes ----------------------------------------------------------------------------------------------

    def _answered(self, unit: Unit, request: Request, began: float) -> None:
        """Record that the unit is alive."""
        self._unanswered = 0
        unit.answered(request, anyio.current_time() - began)
        path = self._reported.pop(request.unit, None)
        if path is not None and self._readers:
            next(iter(self._readers.values())).link.works(path)

    def _take(self, readers: list[Reader], request: Request, words: Sequence[int], began: float) -> None:
        for reader in readers:
            for register in reader.wanted:
                if register in request.registers:
                    reader.words[register] = request.words_of(register, words)
        complete = [reader for reader in readers if not reader.wanted]
        self._schedule.worked([reader.point.path for reader in complete], began, anyio.current_time())
        for reader in complete:
            reader.take()

    def _of_unit(self, number: int) -> list[Reader]:
        """Return all points of a unit."""
        return [reader for reader in self._readers.values() if reader.point.register.unit == number]

    def _failed(self, readers: list[Reader], error: Failed, began: float) -> None:
        """Record a failure of these points alone. Unanswered ones stay due for up to :data:`TRIES` attempts."""
        for reader in readers:
            reader.words = {}
            reader.failures += 1
        given_up = [reader for reader in readers if reader.failures >= TRIES or not isinstance(error, NoAnswer)]
        self._schedule.failed([reader.point.path for reader in given_up], began, anyio.current_time())
        for reader in given_up:
            reader.link.failed(reader.point.path, error.code, error.message)

    def _no_answer(self, unit: Unit, request: Request, error: Failed, began: float) -> None:
        """Handle a missing reply: a frame was lost, a register is never answered, or the unit is off."""
        self._unanswered += isinstance(error, NoAnswer)
        unit.no_answer(request)
        readers = self._of_unit(request.unit)
        if not unit.is_silent:
            self._failed(_served(readers, request), error, began)
            return
        self._schedule.failed([reader.point.path for reader in readers], began, anyio.current_time())
        for reader in readers:
            reader.words = {}
        if readers:
            point = readers[0].point
            self._reported.setdefault(request.unit, point.unit_path)
            message = error.message if isinstance(error, Refused) else "does not answer"
            readers[0].link.failed(
                self._reported[request.unit], error.code, f"unit {request.unit} at {point.line}: {message}"
            )


def _served(readers: list[Reader], request: Request) -> list[Reader]:
    """Return the readers that have a register in the request."""
    return [reader for reader in readers if any(register in request.registers for register in reader.wanted)]
