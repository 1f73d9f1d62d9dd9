"""Writes a point and reads back the result."""

from __future__ import annotations

from typing import Any, Final

import anyio

from kvagents.framework.driving.output_policy import NOTHING
from kvagents.framework.errors import Failed, shown
from kvagents.modbus.bus import Master, Refused
from kvagents.modbus.config import Point
from kvagents.modbus.flash import FlashBudget
from kvagents.modbus.registers import Register, Table, ValueProblem

TOLERANCE: Final = 1e-9
"""The slack in range checks, because scaling a value and back is not exact."""


def overlap(one: Register, other: Register) -> bool:
    """Whether setting one may change the other."""
    same = one.unit == other.unit and one.table is other.table
    return same and one.address < other.end and other.address < one.end


async def write_point(master: Master, point: Point, raw: Any, budget: FlashBudget | None = None) -> Any:
    """Write a converted command to a point. Return the value read back, or None if it is not readable.

    Raises :class:`Failed`.
    """
    register = point.register
    needs_number = point.factor is not None or point.range != (None, None)
    if needs_number and register.type != "text" and not isinstance(raw, (int, float)):
        raise ValueProblem(f"{register}: expected a number, not {shown(raw)}")
    _check_range(point, raw)
    words = register.encode(await _unscaled(master, point, raw))
    expected = bool(words[0]) if register.type == "bit" else register.decode(words)
    if budget is not None:
        held = register.decode(await master.read(register.unit, register.table, register.address, register.size))
        if held == expected:
            return raw
        budget.spend(anyio.current_time(), is_fail_safe=_is_fail_safe(point, raw))
    if register.type == "bit" and register.table is Table.HOLDING:
        mask = 1 << (register.bit or 0)
        await master.set_bits(register.unit, register.address, 0xFFFF & ~mask, mask * words[0])
    else:
        await master.write(register.unit, register.table, register.address, words)
    try:
        answer = await master.read(register.unit, register.table, register.address, register.size)
    except Refused:
        return None  # a write-only register
    found = register.decode(answer)
    if found == expected:
        return raw  # rounding does not count as a mismatch
    return found if point.factor is None else await _scaled(master, point, found)


def _is_fail_safe(point: Point, raw: Any) -> bool:
    output = point.output
    if output is None or output.rules.fail_safe is NOTHING:
        return False
    return bool(raw == output.converter.to_device(output.rules.fail_safe))


def _check_range(point: Point, raw: Any) -> None:
    low, high = point.range
    if (low is None and high is None) or point.output is None:
        return
    value = point.output.converter.to_tree(raw)
    if isinstance(value, str):
        return
    if (low is not None and value < low - TOLERANCE) or (high is not None and value > high + TOLERANCE):
        limits = f"{'' if low is None else f'{low:g}'} to {'' if high is None else f'{high:g}'}".strip()
        raise Failed("out_of_range", f"{point.output.src}: {value:g} is refused; the range is {limits}")


async def _exponent(master: Master, point: Point) -> int:
    factor = point.factor
    if factor is None:
        return 0
    exponent = factor.decode(await master.read(factor.unit, factor.table, factor.address, 1))
    if not -10 <= exponent <= 10:
        raise ValueProblem(f"{factor}: {exponent} cannot be a power of ten to scale by")
    return int(exponent)


async def _unscaled(master: Master, point: Point, raw: Any) -> Any:
    return raw if point.factor is None else raw / 10.0 ** await _exponent(master, point)


async def _scaled(master: Master, point: Point, found: Any) -> Any:
    return found * 10.0 ** await _exponent(master, point)
