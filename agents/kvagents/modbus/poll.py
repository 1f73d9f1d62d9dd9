"""The polling loop of one connection: reads the points that are due, with writes in between."""

from __future__ import annotations

import math
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import Any, Final

import anyio

from kvagents.framework import DEFAULT_POLICY, Failed, Feed, Input, Link, Schedule, TurnedAway
from kvagents.modbus.bus import Master, NoAnswer, Refused
from kvagents.modbus.config import ModbusPoint
from kvagents.modbus.layout import Layouts
from kvagents.modbus.plausible import check_plausible
from kvagents.modbus.reads import Limits, ReadRequest, Reads
from kvagents.modbus.registers import Register
from kvagents.modbus.silence import Unit
from kvagents.modbus.writes import PointWriter, overlap
from kvnode.core.path import Path
from kvnode.model.sources import Quality

ANSWERS: Final = "answers"
"""The topic of the doubts about points that their unit has not answered for."""
GATHER_S: Final = 0.02
"""How long to wait for more new points, as at startup, so that they are read together."""
RENEW_AFTER: Final = 3
"""Reconnect after this many unanswered requests in a row. Some devices keep a connection open but stop serving it."""
SILENT_SHARE: Final = 0.05
"""The share of the line's time that is spent on asking whether silent units are back."""
DEVICE_FAILURE: Final = 4
TRIES: Final = 3
"""An unanswered register is retried immediately, and reported as an error after this many attempts."""


@dataclass(slots=True)
class Reader:
    """A polled point, with the registers read so far in the current round."""

    point: ModbusPoint
    link: Link
    feed: Feed
    words: dict[Register, Sequence[int]] = field(default_factory=dict)
    failures: int = 0
    """The number of consecutive failures."""
    is_apart: bool = False
    """True if the device refuses the block from the value to its scale factor."""
    has_device_failure: bool = False
    _exponent: int | None = None
    _is_unknown: bool = False

    @property
    def is_on_trial(self) -> bool:
        """True while a trial may only read this point."""
        return self.link.in_trial(None if self.point.input is None else self.point.input.dest)

    @property
    def needed(self) -> list[Register]:
        """The registers of one round."""
        if self.point.factor is None:
            return [self.point.register]
        return self.point.cell.parts if self.is_apart else self.point.cell.needs(self.point.limits.registers)

    @property
    def wanted(self) -> list[Register]:
        """The registers still to be read."""
        return [register for register in self.needed if register not in self.words]

    def is_consistent(self) -> bool:
        """Check a completed read. A scale factor from another reply must equal the one before it.

        Otherwise the round starts again, so that the value is read between two equal factors.
        """
        if len(self.words) == 1:
            return True
        before, self._exponent = self._exponent, self.point.cell.exponent(self.words)
        if before != self._exponent:
            self.words = {}
            self.failures += 1
        return before == self._exponent

    def take(self) -> None:
        """Process a completed read."""
        words, self.words, self.failures = self.words, {}, 0
        self.link.outputs.away(self.point.path, None)
        self.link.reporter.trust(self.point.path, topic=ANSWERS)
        value = self.point.cell.value(words)
        if value is None:
            self.feed.unavailable()
            return
        input = self.point.input
        if input is not None and input.converter.pairs:
            self._drop_if_unknown(input, value)
        elif input is not None and self.point.is_screened:
            try:
                check_plausible(input, value)
            except Failed as error:
                self.link.failed(input.path, error.code, error.message)
                return
        self.feed.tell(value)

    def _drop_if_unknown(self, input: Input, value: Any) -> None:
        """Remove the old state when the table lacks the new code. The feed reports the error."""
        was_unknown, self._is_unknown = self._is_unknown, False
        try:
            input.converter.to_tree(value)
        except Failed:
            self._is_unknown = True
            if not was_unknown:
                self.feed.unavailable()
                self.feed.withdraw()


class Poller:
    """Reads points by their schedule, and sets them."""

    def __init__(self, master: Master, *, random: Callable[[], float]) -> None:
        self.master: Final = master
        """The connection. Groups make their own requests on it."""
        self._schedule: Final = Schedule[Path](anyio.current_time(), random=random)
        self._reads: Final = Reads()
        self._readers: Final[dict[Path, Reader]] = {}
        self._units: Final[dict[int, Unit]] = {}
        self._reported: Final[dict[int, set[Path]]] = {}
        """The paths of the error records of each silent unit. Several entries may name the same one."""
        self.layouts: Final = Layouts(master)
        self._renewing: Final = anyio.Lock()
        self._unanswered = 0
        self._changed = anyio.Event()

    @contextmanager
    def reading(self, point: ModbusPoint, link: Link) -> Iterator[None]:
        """Poll this point for the duration of the block."""
        if point.input is None:
            yield
            return
        self._readers[point.path] = Reader(point, link, Feed(link, point.input))
        cause = link.reporter.cause_at(point.path)
        if cause is not None and cause.quality is Quality.LOST:  # only an answer ends that, not a new connection
            link.reporter.doubt(point.path, cause.quality, cause.reason, topic=ANSWERS)
            self._reported.setdefault(point.register.unit, set()).add(point.unit_path)
        self._schedule.add(point.path, point.interval_s)
        self._changed.set()
        try:
            yield
        finally:
            del self._readers[point.path]
            link.reporter.trust(point.path, topic=ANSWERS)
            self._schedule.drop(point.path)
            if link.is_needed or self.master.is_lost:
                link.outputs.away(point.path, f"the connection to {point.line} is lost")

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

    async def locate(self, point: ModbusPoint) -> ModbusPoint:
        """Find a point in its device. Nothing may be polled yet, so this too replaces a dead connection."""
        try:
            return await self.layouts.locate(point)
        except NoAnswer:
            async with self._renewing:
                if not self._readers and not self.master.may_be_waking:
                    await self.master.renew()
            raise

    async def set(self, writer: PointWriter, raw: Any) -> Any:
        """Write a point and return the value read back. Raises :class:`Failed`."""
        point = writer.point
        try:
            return await writer.write(raw)
        except NoAnswer:
            if point.output is not None and point.output.rules.is_action:  # a door must not open after the failure
                await self.master.withdraw()
            raise
        finally:
            self.poll_soon(point.register)

    def poll_soon(self, register: Register) -> None:
        """Poll the points that share a register, because it may have changed."""
        sharing = [path for path, reader in self._readers.items() if overlap(reader.point.register, register)]
        self._schedule.soon(sharing, anyio.current_time())
        self._changed.set()

    # -- one request -------------------------------------------------------------------------------------------

    async def _next(self) -> None:
        """Make one request, for the most overdue point and any that can be read with it."""
        due = [self._readers[path] for path in self._schedule.due(anyio.current_time())]
        number = due[0].point.register.unit
        readers = [reader for reader in due if reader.point.register.unit == number]
        unit = self._units.setdefault(number, Unit())
        request = self._choose(unit, readers)
        if self._unanswered >= RENEW_AFTER and not self.master.may_be_waking:
            if all(reader.is_on_trial for reader in self._readers.values()) and not self.master.arrivals:
                # It may be queued behind the old controller's connection, and would get its place at its restart.
                raise TurnedAway("no_answer", f"{due[0].point.line} takes the connection, but does not answer")
            await self.master.renew()
        began = anyio.current_time()
        try:
            words = await self.master.read(number, request.table, request.address, request.count)
        except NoAnswer as error:
            self._no_answer(unit, request, error, began)
        except Refused as error:
            if error.is_transient:
                self._no_answer(unit, request, error, began)
                return
            self._answered(unit, request, began)
            if not error.is_about_address or self._reads.split(request) is None:
                self._refused(_served(readers, request), error, began)
        else:
            self._answered(unit, request, began)
            self._take(_served(self._of_unit(number), request), request, words, began)

    def _choose(self, unit: Unit, readers: list[Reader]) -> ReadRequest:
        if unit.needs_probe:
            registers = [reader.needed[0] for reader in self._of_unit(readers[0].point.register.unit)]
            return ReadRequest((unit.choose(registers),))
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

    def _answered(self, unit: Unit, request: ReadRequest, began: float) -> None:
        """Record that the unit is alive."""
        self._unanswered = 0
        unit.answered(request, anyio.current_time() - began)
        for path in self._reported.pop(request.unit, ()):
            if self._readers:
                next(iter(self._readers.values())).link.works(path)

    def _take(self, readers: list[Reader], request: ReadRequest, words: Sequence[int], began: float) -> None:
        for reader in readers:
            for register in reader.wanted:
                if register in request.registers:
                    reader.words[register] = request.words_of(register, words)
        read = [reader for reader in readers if not reader.wanted]
        complete = [reader for reader in read if reader.is_consistent()]
        self._schedule.worked([reader.point.path for reader in complete], began, anyio.current_time())
        for reader in complete:
            reader.take()
            if reader.has_device_failure:
                reader.has_device_failure = False
                self._reads.forget(request.unit)
        unsteady = [reader for reader in read if reader.failures > TRIES]
        self._failed(unsteady, Failed("bad_value", "its scale factor changes with every reply"), began)

    def _refused(self, readers: list[Reader], error: Refused, began: float) -> None:
        """Handle the refusal of a request that cannot be split, unless its blocks are taken apart."""
        blocks = [reader for reader in readers if reader.point.factor is not None and len(reader.needed) == 1]
        if blocks and error.is_about_address and error.exception != DEVICE_FAILURE:
            for reader in blocks:
                reader.is_apart, reader.words = True, {}
            return
        for reader in readers:
            reader.has_device_failure = error.exception == DEVICE_FAILURE
            reader.is_apart = False  # the part is refused too, so the block was not at fault
        self._failed(readers, error, began)

    def _of_unit(self, number: int) -> list[Reader]:
        """Return all points of a unit."""
        return [reader for reader in self._readers.values() if reader.point.register.unit == number]

    def _failed(self, readers: list[Reader], error: Failed, began: float) -> None:
        """Record a failure of these points alone. Unanswered ones stay due for up to :data:`TRIES` attempts."""
        if not readers:
            return
        for reader in readers:
            reader.words = {}
            reader.failures += 1
        is_transient = isinstance(error, NoAnswer) or (isinstance(error, Refused) and error.is_transient)
        given_up = [reader for reader in readers if reader.failures >= TRIES or not is_transient]
        self._schedule.failed([reader.point.path for reader in given_up], began, anyio.current_time())
        for reader in given_up:
            reader.link.failed(reader.point.path, error.code, error.message)

    def _no_answer(self, unit: Unit, request: ReadRequest, error: Failed, began: float) -> None:
        """Handle a missing reply: a frame was lost, a register is never answered, or the unit is off or busy."""
        self._unanswered += isinstance(error, NoAnswer)
        unit.no_answer(request)
        readers = self._of_unit(request.unit)
        if not unit.is_silent:
            self._failed(_served(readers, request), error, began)
            return
        ended, silent_units = anyio.current_time(), self._reported.keys() | {request.unit}
        longest_s = max(DEFAULT_POLICY.reconnect_s, len(silent_units) * (ended - began) / SILENT_SHARE)
        self._schedule.failed([reader.point.path for reader in readers], began, ended, longest_s=longest_s)
        message = error.message if isinstance(error, Refused) else "does not answer"
        for reader in readers:
            reader.words = {}
            reason = f"unit {request.unit} at {reader.point.line}: {message}"
            reader.link.outputs.away(reader.point.path, reason)
            reader.link.reporter.doubt(reader.point.path, Quality.LOST, reason, topic=ANSWERS)
        for path, reader in {reader.point.unit_path: reader for reader in readers}.items():
            self._reported.setdefault(request.unit, set()).add(path)
            reader.link.failed(path, error.code, f"unit {request.unit} at {reader.point.line}: {message}")


def _served(readers: list[Reader], request: ReadRequest) -> list[Reader]:
    """Return the readers that have a register in the request."""
    requested = set(request.registers)
    return [reader for reader in readers if not requested.isdisjoint(reader.wanted)]
