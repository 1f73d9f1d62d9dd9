"""Writes a point and reads back the result."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import partial
from typing import Any, Final

import anyio

from kvagents.framework import NOTHING, Failed, shown
from kvagents.framework.driving.obedience import read_until
from kvagents.framework.planning.expression import Expression, ExpressionError
from kvagents.framework.planning.rounding import as_written
from kvagents.modbus.bus import Master
from kvagents.modbus.cells import Cell, Words
from kvagents.modbus.config import ModbusPoint
from kvagents.modbus.fields import bits_used
from kvagents.modbus.flash import FlashBudget
from kvagents.modbus.once import read_cells, words_of
from kvagents.modbus.reads import Limits
from kvagents.modbus.registers import ALL_BITS, Register, ValueProblem

NO_LIMITS: Final = Limits()
TOLERANCE: Final = 1e-9
"""The slack in range checks, because scaling a value and back is not exact."""


def overlap(one: Register, other: Register) -> bool:
    """True if setting one may change the other."""
    same = one.unit == other.unit and one.table is other.table
    return same and one.address < other.end and other.address < one.end


async def write_point(master: Master, point: ModbusPoint, raw: Any, budget: FlashBudget | None = None) -> Any:
    """Write a converted command to a point, and give the device time to obey. Raises :class:`Failed`.

    Return the value read back, or None if it is not readable.
    """
    writer = PointWriter(master, point, budget)
    answer = await writer.write(raw)
    if answer is not None and answer != raw:
        try:
            answer = await read_until(raw, partial(writer.read_back, raw))
        except Failed:
            return None
    return as_written(raw, writer.round) if answer == raw else answer


class PointWriter:
    """Writes one point. With a `budget`, it writes only changes. Its methods raise :class:`Failed`."""

    def __init__(self, master: Master, point: ModbusPoint, budget: FlashBudget | None = None) -> None:
        self._master: Final = master
        self.point: Final = point
        self._budget: Final = budget
        self._mask = ALL_BITS
        self._expected: Any = None
        """The last command, as the register holds it."""
        self._factor: Words = {}
        """The scale factor at the last write."""

    def round(self, raw: float) -> Any:
        """Return a number as the register holds it, or None if that is not known."""
        point = self.point
        if point.writes or (point.factor is not None and not self._factor):
            return None
        words = point.register.placed(point.cell.encode(raw, self._factor))
        return point.cell.value({**self._factor, point.register: words})

    async def write(self, raw: Any) -> Any:
        """Write a converted command. Return the first read-back, or None if there is none."""
        point = self.point
        register = point.register
        needs_number = point.factor is not None or point.range != (None, None)
        if needs_number and register.type != "text" and not isinstance(raw, (int, float)):
            raise ValueProblem(f"{register}: expected a number, not {shown(raw)}")
        _check_range(point, raw)
        held = {} if point.factor is None else await _read(self._master, Cell(point.factor))
        self._factor = held
        words = point.cell.encode(raw, held)
        writes = _several(point, raw) if point.writes else [(register, words)]
        self._mask = _bits_to_write(point, words)
        self._expected = self._own_bits(point.cell.value({**held, register: words}))
        if self._budget is not None:
            answer = await self.read_back(raw)
            if self._budget.pending.expected(anyio.current_time()) == self._expected:
                return answer
            self._budget.spend(anyio.current_time(), is_fail_safe=_is_fail_safe(point, raw))
        is_action = point.output is not None and point.output.rules.is_action
        for target, content in writes:
            await write_words(self._master, target, content, self._mask, is_pulse=is_action)
        if is_action:
            return None
        if self._budget is not None:
            self._budget.pending.note_write(self._expected, anyio.current_time())
        try:
            return await self.read_back(raw)
        except Failed:
            return None  # a write-only register, or a device that restarts: either way, it has taken the command

    async def read_back(self, raw: Any) -> Any:
        """Read the point. Return `raw`, the last command, if only rounding or foreign bits make it differ."""
        reading = await read_back(self._master, self.point)
        own = self._own_bits(reading)
        if self._budget is not None:
            self._budget.pending.note_reading(own, anyio.current_time())
        return raw if own == self._expected else reading

    def _own_bits(self, value: Any) -> Any:
        if self._mask == ALL_BITS or value is None:
            return value
        return self.point.register.encode(value)[0] & self._mask


def _bits_to_write(point: ModbusPoint, words: Sequence[int]) -> int:
    """Return the bits that the point's ``expr`` picks, unless its ``inverse`` sets others, too."""
    if point.output is None or point.writes or point.factor is not None:
        return ALL_BITS
    mask = bits_used(point.register, point.output.converter)
    return ALL_BITS if words[0] & ~mask else mask


def _several(point: ModbusPoint, raw: Any) -> list[tuple[Register, list[int]]]:
    """Work out all writes of a command before the first is sent. An expression that yields None skips its register."""
    values = [(register, evaluate(expression, {"value": raw})) for register, expression in point.writes]
    return [(register, register.encode(value)) for register, value in values if value is not None]


def evaluate(expression: Expression, values: Mapping[str, Any]) -> Any:
    """Evaluate an expression of a description. Raises :class:`ValueProblem`."""
    try:
        return expression.of(values)
    except ExpressionError as error:
        raise ValueProblem(str(error)) from None


async def write_words(
    master: Master, register: Register, words: Sequence[int], mask: int = ALL_BITS, *, is_pulse: bool = False
) -> None:
    """Write from this register on, in the way that the device needs. Raises :class:`Failed`.

    Bits that lie outside `mask`, or do not belong to the register's value, stay as they are.
    """
    keep = ALL_BITS & ~(mask & register.mask)
    if keep:
        (word,) = register.placed(words)
        change_bits = master.pulse_bits if is_pulse else master.set_bits
        await change_bits(register.unit, register.address, keep, word, needs_multiple=register.needs_multiple)
        return
    write = master.write_multiple if register.needs_multiple else master.write
    await write(register.unit, register.table, register.address, words)


async def read_back(master: Master, point: ModbusPoint) -> Any:
    """Read the present value of a point. Raises :class:`Failed`."""
    return point.cell.value(await _read(master, point.cell, point.limits))


async def _read(master: Master, cell: Cell, limits: Limits = NO_LIMITS) -> Words:
    answers = await read_cells(master, [cell], limits)
    return words_of(cell, answers)


def _is_fail_safe(point: ModbusPoint, raw: Any) -> bool:
    output = point.output
    if output is None or output.rules.fail_safe is NOTHING:
        return False
    return bool(raw == output.converter.to_device(output.rules.fail_safe))


def _check_range(point: ModbusPoint, raw: Any) -> None:
    low, high = point.range
    if (low is None and high is None) or point.output is None:
        return
    value = point.output.converter.to_tree(raw)
    if isinstance(value, str):
        return
    if (low is not None and value < low - TOLERANCE) or (high is not None and value > high + TOLERANCE):
        limits = f"{'' if low is None else f'{low:g}'} to {'' if high is None else f'{high:g}'}".strip()
        raise Failed("out_of_range", f"{point.output.src}: {value:g} is refused; the range is {limits}")
