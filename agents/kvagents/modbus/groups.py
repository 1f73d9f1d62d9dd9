"""Runs a group: polls its values, and writes all its registers whenever a command arrives."""

from __future__ import annotations

import math
from collections.abc import Iterable, Mapping, Sequence
from functools import partial
from typing import Any, Final

import anyio

from kvagents.framework.control import finite
from kvagents.framework.driving.drive import Feed, drive
from kvagents.framework.errors import Failed, shown
from kvagents.framework.link import Link
from kvagents.framework.planning.expression import Expression, ExpressionError
from kvagents.framework.running.connection import Lost
from kvagents.modbus.bus import Master
from kvagents.modbus.group_config import Group
from kvagents.modbus.poll import GATHER_S, TRIES
from kvagents.modbus.reads import Limits, Reads
from kvagents.modbus.registers import Register, ValueProblem

SETTLE_S: Final = 1.0
"""A device may take this long to show what was written."""
CONTESTED_FOR_S: Final = 40.0


def _evaluate(expression: Expression, values: Mapping[str, Any]) -> Any:
    try:
        return expression.of(values)
    except ExpressionError as error:
        raise ValueProblem(str(error)) from None


def requests_for(words: Mapping[Register, Sequence[int]]) -> list[tuple[Register, list[int]]]:
    """The writes in their order, with each register joined to the one before if it follows it directly."""
    requests: list[tuple[Register, list[int]]] = []
    end = None
    for register, held in words.items():
        if (register.table, register.address) != end:
            requests.append((register, []))
        requests[-1][1].extend(held)
        end = register.table, register.end
    return requests


class GroupDriver:
    """Runs one group. A command that is released counts as None."""

    def __init__(self, group: Group, master: Master, link: Link) -> None:
        self._group: Final = group
        self._master: Final = master
        self._link: Final = link
        self._lock: Final = anyio.Lock()
        self._commands: Final[dict[str, Any]] = dict.fromkeys(group.commands)
        self._applied: Mapping[str, Any] | None = None
        self._written: Mapping[Register, Sequence[int]] = {}
        self._written_at = self._overwritten_at = -math.inf

    async def run(self) -> None:
        """Poll the values and apply commands until cancelled."""
        async with anyio.create_task_group() as tasks:
            for name, output in self._group.commands.items():
                tasks.start_soon(drive, self._link, output, partial(self._command, name))
            await self._poll()

    async def _poll(self) -> None:
        group, link, failures = self._group, self._link, 0
        feeds = [(Feed(link, input), expression) for input, expression in group.values]
        contested = group.contested and Feed(link, group.contested)
        while True:
            began = anyio.current_time()
            try:
                values = await self._values()
                for feed, expression in feeds:
                    if (value := _evaluate(expression, values)) is not None:
                        feed.tell(value)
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

    async def _read(self, registers: Iterable[Register], limits: Limits) -> dict[Register, Sequence[int]]:
        words: dict[Register, Sequence[int]] = {}
        for request in Reads().plan(registers, limits):
            answer = await self._master.read(request.unit, request.table, request.address, request.count)
            words |= {register: request.words_of(register, answer) for register in request.registers}
        return words

    async def _values(self) -> dict[str, Any]:
        group = self._group
        words = await self._read(group.read.values(), group.limits)
        values = {name: register.decode(words[register]) for name, register in group.read.items()}
        if group.check and not _evaluate(group.check, values):
            found = ", ".join(f"{name} = {values[name]}" for name in sorted(group.check.used))
            raise Failed(
                "wrong_device", f"the device does not match its description: {found}, expected {group.check.text}"
            )
        return values

    async def _command(self, name: str, value: Any) -> None:
        if value is not None and finite(value) is None:
            raise ValueProblem(f"{self._group.commands[name].src}: expected a number, not {shown(value)}")
        self._commands[name] = value
        await anyio.sleep(GATHER_S)  # commands that were written together take effect together
        async with self._lock:
            commands = dict(self._commands)
            is_released = all(one is None for one in commands.values())
            has_settled = anyio.current_time() >= self._written_at + SETTLE_S
            if commands == self._applied and (is_released or not has_settled):
                return  # a released device is left to whatever else controls it
            values = await self._values() | commands
            words = {register: register.encode(_evaluate(one, values)) for register, one in self._group.write}
            if (
                self._group.contested
                and has_settled
                and await self._read(self._written, self._group.limits) != self._written
            ):
                self._overwritten_at = anyio.current_time()
            self._applied, self._written = None, {}
            for first, held in requests_for(words):
                await self._master.write(first.unit, first.table, first.address, held)
            self._applied, self._written, self._written_at = (
                commands,
                {} if is_released else words,
                anyio.current_time(),
            )
