"""Writes what a device needs to stay under control: settings after each connection, and a heartbeat."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Final

import anyio

from kvagents.framework import AttributeProblem, Config, Failed, Link, Lost
from kvagents.modbus.config import Line, read_line, read_register
from kvagents.modbus.descriptions import Description
from kvagents.modbus.registers import Register, ValueProblem
from kvnode.core.path import Path

if TYPE_CHECKING:
    from kvagents.modbus.bus import Master

UPKEEP: Final = "upkeep"
"""The name of the binding, below the entry of its device."""
LOOK_S: Final = 0.5
RETRY_S: Final = 5.0


@dataclass(frozen=True, slots=True)
class Chore:
    """A register that is written after each connection, and also every `every_s` if that is given."""

    register: Register
    words: tuple[int, ...]
    every_s: float | None


@dataclass(frozen=True, slots=True)
class Upkeep:
    """The chores of one device."""

    line_path: Path
    line: Line
    chores: tuple[Chore, ...]


def read_upkeep(config: Config, top: Path, device: Description, *, is_commanded: bool) -> Upkeep | None:
    """Return the chores of the device at `top`, or None. Raises :class:`AttributeProblem`.

    A device that takes no commands may have another master, whose settings and heartbeat must not be replaced.
    """
    wanted = [given for given in device.chores if is_commanded or given.get("always", False)]
    if not wanted or not config.inherited(top / UPKEEP).get("enabled", True):
        return None
    inherited = {key: value for key, value in config.inherited(top).items() if key in ("unit_id", "write_function")}
    return Upkeep(*read_line(config, top), tuple(_chore({**device.pace, **inherited, **given}) for given in wanted))


def _chore(given: Mapping[str, Any]) -> Chore:
    register = read_register(given)
    try:
        return Chore(register, tuple(register.encode(given["value"])), given.get("every"))
    except ValueProblem as error:
        raise AttributeProblem("device", error.message) from None


async def keep_up(upkeep: Upkeep, master: Master, link: Link) -> None:
    """Do the chores until cancelled. They start afresh when the unit may have restarted."""
    from kvagents.modbus.bus import NoAnswer
    from kvagents.modbus.writes import write_words

    unit = upkeep.chores[0].register.unit
    due = dict.fromkeys(upkeep.chores, 0.0)
    failures: dict[Chore, Failed] = {}
    returns = master.returns(unit)
    while True:
        if returns != master.returns(unit):
            returns, due = master.returns(unit), dict.fromkeys(due, 0.0)
        for chore in [chore for chore, at in due.items() if at <= anyio.current_time()]:
            began = anyio.current_time()
            try:
                await write_words(master, chore.register, chore.words)
            except Lost:
                raise
            except Failed as error:
                due[chore] = began + min(RETRY_S, chore.every_s or RETRY_S)
                if chore in failures or not isinstance(error, NoAnswer):
                    link.failed(link.path, error.code, error.message)
                failures[chore] = error
            else:
                due[chore] = began + (chore.every_s or float("inf"))
                failures.pop(chore, None)
                if not failures:
                    link.works(link.path)
        await anyio.sleep(LOOK_S)
