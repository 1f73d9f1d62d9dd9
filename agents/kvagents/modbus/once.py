"""Reads many registers once, and reports failures alongside the results."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from kvagents.framework import Failed
from kvagents.modbus.bus import Master, NoAnswer, Refused
from kvagents.modbus.cells import Cell, Words
from kvagents.modbus.reads import Limits, Reads
from kvagents.modbus.registers import Register

Answers = dict[Register, Sequence[int] | Failed]


async def read_once(master: Master, registers: Iterable[Register], limits: Limits) -> Answers:
    """Read each register's words, or why it failed. Raises :class:`NoAnswer` if the unit is silent from the start."""
    left, reads, answers = set(registers), Reads(), Answers()
    has_answered = False
    while left:
        request = reads.plan(left, limits)[0]
        try:
            words = await master.read(request.unit, request.table, request.address, request.count)
        except (NoAnswer, Refused) as error:
            has_answered = has_answered or isinstance(error, Refused)
            if not has_answered:
                raise
            if reads.split(request) is not None:
                continue
            answers |= dict.fromkeys(request.registers, error)
        else:
            has_answered = True
            answers |= {register: request.words_of(register, words) for register in request.registers}
        left -= set(request.registers)
    return answers


async def read_cells(master: Master, cells: Sequence[Cell], limits: Limits) -> Answers:
    """Like :func:`read_once`. A value and its scale factor are read apart only if the device has no block for them."""
    answers = await read_once(master, [one for cell in cells for one in cell.needs(limits.registers)], limits)
    apart: list[Register] = []
    for cell in cells:
        block = answers.get(cell.needs()[0])
        if cell.factor is not None and isinstance(block, Refused) and block.exception in (2, 3):
            apart += cell.parts
    return answers | await read_once(master, apart, limits)


def words_of(cell: Cell, answers: Answers) -> Words:
    """Return the words of a cell. Raises the :class:`Failed` with which they could not be read."""
    block = cell.needs()[0]
    is_apart = block not in answers or (isinstance(answers[block], Failed) and answers.keys() >= set(cell.parts))
    words = {}
    for register in cell.parts if is_apart else [block]:
        answer = answers[register]
        if isinstance(answer, Failed):
            raise answer
        words[register] = answer
    return words
