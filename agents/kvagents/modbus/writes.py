"""Writes a point and reads back the result."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, Final

import anyio

from kvagents.framework import NOTHING, Failed, shown
from kvagents.framework.planning.expression import Expression, ExpressionError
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
    """Write a converted command to a point. Return the value read back, or None if it is not readable.

    Raises :class:`Failed`.
    """
    register = point.register
    needs_number = point.factor is not None or point.range != (None, None)
    if needs_number and register.type != "text" and not isinstance(raw, (int, float)):
        raise ValueProblem(f"{register}: expected a number, not {shown(raw)}")
    _check_range(point, raw)
    cell = point.cell
    held = {} if point.factor is None else await _read(master, Cell(point.factor))
    words = cell.encode(raw, held)
    expected = cell.value({**held, register: words})
    writes = _several(point, raw) if point.writes else [(register, words)]
    mask = _bits_to_write(point, words)
    if budget is not None:
        if _is_same(point, await read_back(master, point), expected, mask):
            return raw
        budget.spend(anyio.current_time(), is_fail_safe=_is_fail_safe(point, raw))
    for target, content in writes:
        await write_words(master, target, content, mask)
    if point.output is not None and point.output.rules.is_action:
        return None
    try:
        found = await read_back(master, point)
    except Failed:
        return None  # a write-only register, or a device that restarts: either way, it has taken the command
    return raw if _is_same(point, found, expected, mask) else found  # rounding does not count as a mismatch


def _bits_to_write(point: ModbusPoint, words: Sequence[int]) -> int:
    """Return the bits that the point's ``expr`` picks, unless its ``inverse`` sets others, too."""
    if point.output is None or point.writes or point.factor is not None:
        return ALL_BITS
    mask = bits_used(point.register, point.output.converter)
    return ALL_BITS if words[0] & ~mask else mask


def _is_same(point: ModbusPoint, found: Any, expected: Any, mask: int) -> bool:
    """Compare two raw values in the bits that were written."""
    if mask == ALL_BITS or found is None or expected is None:
        return bool(found == expected)
    return point.register.encode(found)[0] & mask == point.register.encode(expected)[0] & mask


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


async def write_words(master: Master, register: Register, words: Sequence[int], mask: int = ALL_BITS) -> None:
    """Write from this register on, in the way that the device needs. Raises :class:`Failed`.

    Bits that lie outside `mask`, or do not belong to the register's value, stay as they are.
    """
    keep = ALL_BITS & ~(mask & register.mask)
    if keep:
        (word,) = register.placed(words)
        await master.set_bits(register.unit, register.address, keep, word, needs_multiple=register.needs_multiple)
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
