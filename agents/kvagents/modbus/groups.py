"""Runs a group: polls its values, and writes all its registers whenever a command arrives."""

from __future__ import annotations

import math
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import Any, Final

import anyio

from kvagents.framework import Failed, Feed, Input, Link, Lost, shown
from kvagents.framework.control import finite
from kvagents.framework.driving.drive import drive
from kvagents.framework.driving.pending_writes import OBEY_S
from kvagents.framework.planning.expression import Expression
from kvagents.modbus.bus import Master
from kvagents.modbus.cells import Cell
from kvagents.modbus.group_config import Group
from kvagents.modbus.layout import Layouts, WrongDevice
from kvagents.modbus.once import read_cells, words_of
from kvagents.modbus.plausible import check_plausible
from kvagents.modbus.poll import GATHER_S, TRIES
from kvagents.modbus.reads import Reads
from kvagents.modbus.registers import Register, Table, ValueProblem
from kvagents.modbus.writes import evaluate, overlap, write_words

REWRITE_PAUSE_S: Final = 1.0
"""For this long after a write, the same commands are not written again."""
CONTESTED_FOR_S: Final = 40.0


async def _cell(group: Group, key: str | int, register: Register, layouts: Layouts) -> Cell:
    found = await layouts.find(group.sunspec[key], register) if key in group.sunspec else Cell(register)
    return replace(found, missing=found.missing + group.missing.get(str(key), ()))


async def read_values(group: Group, master: Master, layouts: Layouts) -> dict[str, Any]:
    """Read and check the registers of a group, by name. Raises :class:`Failed`."""
    cells = {}
    for name, register in group.read.items():
        try:
            cells[name] = await _cell(group, name, register, layouts)
        except WrongDevice:
            if name not in group.optional:
                raise
    answers = await read_cells(master, list(cells.values()), group.limits)
    values = dict.fromkeys(group.read) | {name: cell.value(words_of(cell, answers)) for name, cell in cells.items()}
    if group.check and not evaluate(group.check, values):
        found = ", ".join(f"{name} = {values[name]}" for name in sorted(group.check.used))
        raise WrongDevice(f"{found}, expected {group.check.text}")
    return values


def computed(expression: Expression, values: Mapping[str, Any]) -> Any:
    """Compute a reading. It is None if all its registers are "not available", or one that it cannot do without."""
    absent = [values[name] is None for name in expression.used]
    if absent and all(absent):
        return None
    try:
        return evaluate(expression, values)
    except ValueProblem:
        if any(absent):
            return None
        raise


def requests_for(words: Mapping[Register, Sequence[int]]) -> list[tuple[Register, list[int]]]:
    """The writes in their order, with each register joined to the one before if it follows it directly."""
    requests: list[tuple[Register, list[int]]] = []
    end = None
    for register, held in words.items():
        if (register.table, register.address) != end or register.bit is not None:
            requests.append((register, []))
        requests[-1][1].extend(held)
        end = (register.table, register.end) if register.bit is None else None
    return requests


@dataclass(slots=True)
class _Written:
    """One write of a group's registers, and the time by which the device must show it."""

    words: Mapping[Register, Sequence[int]]
    shown_by: float

    def explains(self, register: Register, held: Sequence[int]) -> bool:
        return [word & register.mask for word in held] == register.placed(self.words.get(register, ()))


class GroupDriver:
    """Runs one group. A command that is released counts as None."""

    def __init__(self, group: Group, master: Master, link: Link, layouts: Layouts) -> None:
        self._group: Final = group
        self._layouts: Final = layouts
        self._master: Final = master
        self._link: Final = link
        self._lock: Final = anyio.Lock()
        self._commands: Final[dict[str, Any]] = dict.fromkeys(group.commands)
        self._applied: Mapping[str, Any] | None = None
        self._written: list[_Written] = []
        """The writes that the device may show now: those of the last ``OBEY_S``, and the one before them."""
        self._written_at = self._overwritten_at = -math.inf

    async def run(self) -> None:
        """Poll the values and apply commands until cancelled."""
        async with anyio.create_task_group() as tasks:
            for name, output in self._group.commands.items():
                tasks.start_soon(drive, self._link, output, partial(self._command, name))
            await self._poll()

    async def _poll(self) -> None:
        group, link = self._group, self._link
        failures = 0
        feeds = [(Feed(link, input), input, expression) for input, expression in group.values]
        contested = group.contested and Feed(link, group.contested)
        while True:
            began = anyio.current_time()
            try:
                values = await read_values(group, self._master, self._layouts)
                for feed, input, expression in feeds:
                    self._publish(feed, input, computed(expression, values))
                if contested:
                    contested.tell(began < self._overwritten_at + CONTESTED_FOR_S)
            except Lost:
                raise
            except Failed as error:
                failures += 1
                if failures >= TRIES:
                    link.failed(link.path, error.code, error.message)
            else:
                failures = 0
                link.works(link.path)
            await anyio.sleep_until(began + group.interval_s * min(max(failures - TRIES, 1), 10))

    def _publish(self, feed: Feed, input: Input, value: Any) -> None:
        if value is None:
            feed.unavailable()
            return
        try:
            check_plausible(input, value)
        except Failed as error:
            self._link.failed(input.path, error.code, error.message)
        else:
            feed.tell(value)

    async def _read(self, registers: Iterable[Register]) -> dict[Register, Sequence[int]]:
        words: dict[Register, Sequence[int]] = {}
        for request in Reads().plan(registers, self._group.limits):
            answer = await self._master.read(request.unit, request.table, request.address, request.count)
            words |= {register: request.words_of(register, answer) for register in request.registers}
        return words

    async def _is_overwritten(self) -> bool:
        """Return True if the device holds something that the group has not written, in the bits that belong to it."""
        if not self._written:
            return False
        self._forget_replaced_writes()
        oldest = self._written[0]
        held = await self._read(self._written[-1].words)
        if all(oldest.explains(register, words) for register, words in held.items()):
            oldest.shown_by = -math.inf
        if anyio.current_time() < oldest.shown_by:
            return False
        for register, words in held.items():
            if not any(written.explains(register, words) for written in self._written):
                return True
        return False

    def _forget_replaced_writes(self) -> None:
        while len(self._written) > 1 and anyio.current_time() >= self._written[1].shown_by:
            del self._written[0]

    async def _values_for_write(self) -> dict[str, Any]:
        """Read the group's values. A register that is changed and written back includes the earlier writes."""
        group = self._group
        values = await read_values(group, self._master, self._layouts)
        for index, (target, expression) in enumerate(group.write):
            target_cell = await _cell(group, index, target, self._layouts)
            for name in expression.used:
                if values.get(name) is None:
                    continue
                cell = await _cell(group, name, group.read[name], self._layouts)
                register = cell.register
                if register.table is Table.HOLDING and overlap(register, target_cell.register):
                    words = await self._read(cell.parts[1:])
                    words[register] = await self._master.read_as_written(register.unit, register.address, register.size)
                    values[name] = cell.value(words)
        return values

    async def _words(self, values: Mapping[str, Any]) -> dict[Register, Sequence[int]]:
        """Work out what to write."""
        words: dict[Register, Sequence[int]] = {}
        for index, (register, expression) in enumerate(self._group.write):
            cell = await _cell(self._group, index, register, self._layouts)
            factor = await self._read(cell.parts[1:])
            words[cell.register] = cell.encode(evaluate(expression, values), factor)
        return words

    async def _command(self, name: str, value: Any) -> None:
        if value is not None and finite(value) is None:
            raise ValueProblem(f"{self._group.commands[name].src}: expected a number, not {shown(value)}")
        self._commands[name] = value
        await anyio.sleep(GATHER_S)  # commands that were written together take effect together
        async with self._lock:
            commands = dict(self._commands)
            is_released = all(one is None for one in commands.values())
            has_settled = anyio.current_time() >= self._written_at + REWRITE_PAUSE_S
            if commands == self._applied and (is_released or not has_settled):
                return  # a released device is left to whatever else controls it
            values = await self._values_for_write()
            words = await self._words(values | commands)
            if self._group.contested and has_settled and await self._is_overwritten():
                self._overwritten_at = anyio.current_time()
            self._forget_replaced_writes()
            earlier = self._written
            self._applied = None
            self._written = []
            for first, held in requests_for(words):
                await write_words(self._master, first, held)
            self._applied = commands
            self._written_at = anyio.current_time()
            if not is_released:
                self._written = [*earlier, _Written(words, self._written_at + OBEY_S)]
