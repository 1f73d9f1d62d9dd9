"""Finds values in a device, and refuses a device that does not fit their description."""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress
from dataclasses import replace
from typing import Any, Final

import anyio

from kvagents.framework import Failed, shown
from kvagents.modbus.bus import ADDRESSES, Master, NoAnswer, Refused
from kvagents.modbus.cells import Cell
from kvagents.modbus.config import Expect, ModbusPoint
from kvagents.modbus.registers import Register, Table
from kvagents.modbus.sunspec import BASES, MARKER, MAX_MODELS, Model, Name, find

VALID_S: Final = 60.0
"""A layout is read again this often. A change of settings or firmware can move every model."""
RETRY_S: Final = 5.0


class WrongDevice(Failed):
    """The device lacks what its description expects."""

    def __init__(self, message: str) -> None:
        super().__init__("wrong_device", f"the device does not match its description: {message}")


def _is_absent(error: Refused) -> bool:
    """Return True if the register does not exist. Other refusals may pass."""
    return error.exception in (1, 2, 3)


async def read_chain(master: Master, unit: int, bases: Iterable[int] = BASES) -> list[Model]:
    """Return the SunSpec models of a unit, or none. Raises :class:`NoAnswer` and :class:`Refused`."""
    failure: Failed | None = None
    for base in bases:
        try:
            if await master.read(unit, Table.HOLDING, base, 2) == MARKER:
                break
        except Refused as error:
            failure = failure if _is_absent(error) else error
        except NoAnswer as error:  # some devices ignore requests for registers that they lack
            failure = error
    else:
        if failure is not None:
            raise failure
        return []
    models: list[Model] = []
    place = base + 2
    while len(models) < MAX_MODELS and place + 2 <= ADDRESSES:
        try:
            number, length = await _head(master, unit, place)
        except Refused as error:
            if not _is_absent(error):
                raise
            break  # not every chain has an end marker
        except NoAnswer:
            await master.read(unit, Table.HOLDING, base, 2)  # if the unit is still there, the chain has ended
            break
        if number in (0, 0xFFFF) or place + 2 + length > ADDRESSES:
            break
        models.append(Model(number, place, length))
        place += 2 + length
    return models


async def _head(master: Master, unit: int, place: int) -> list[int]:
    with suppress(NoAnswer):  # one lost frame must not cut the chain short
        return await master.read(unit, Table.HOLDING, place, 2)
    return await master.read(unit, Table.HOLDING, place, 2)


class Layouts:
    """The layouts of the units on one connection. All points of a device share the requests, and their failures."""

    def __init__(self, master: Master) -> None:
        self._master: Final = master
        self._lock: Final = anyio.Lock()
        self._known: Final[dict[int | Register, tuple[float, Any]]] = {}
        """The chain of each unit, and the value of each expected register, with the time until which it is valid."""

    async def locate(self, point: ModbusPoint) -> ModbusPoint:
        """Return the point with its actual registers. Raises :class:`Failed`, in particular :class:`WrongDevice`."""
        if point.expect is not None:
            await self._check(point.expect)
        if not point.sunspec:
            return point
        cell = await self.find(point.sunspec, point.register)
        return replace(point, register=cell.register, factor=cell.factor, missing=cell.missing + point.missing)

    async def find(self, names: tuple[Name, ...], like: Register) -> Cell:
        """Locate the first of these SunSpec values that the unit of `like` has. Raises :class:`Failed`."""
        chain = await self._look_up(like.unit)
        if not chain:
            raise WrongDevice(f"unit {like.unit} has no SunSpec models")
        cell = find(names, chain, like)
        if cell is None:
            models = ", ".join(str(model.number) for model in chain)
            raise WrongDevice(f"unit {like.unit} has the SunSpec models {models}, and none of them has {names[0]}")
        return cell

    async def _check(self, expect: Expect) -> None:
        found = await self._look_up(expect.register)
        if found not in expect.values:
            what = "does not exist" if found is None else f"is {shown(found)}"
            raise WrongDevice(f"{expect.register} {what}, expected {' or '.join(map(str, expect.values))}")

    async def _look_up(self, key: int | Register) -> Any:
        async with self._lock:
            if key not in self._known or self._known[key][0] <= anyio.current_time():
                try:
                    found, valid_s = await self._read(key), VALID_S
                except (NoAnswer, Refused) as error:
                    found, valid_s = error, RETRY_S
                self._known[key] = anyio.current_time() + valid_s, found
            found = self._known[key][1]
        if isinstance(found, Failed):
            raise found.with_traceback(None)
        return found

    async def _read(self, key: int | Register) -> Any:
        if isinstance(key, int):
            return await read_chain(self._master, key)
        try:
            return key.decode(await self._master.read(key.unit, key.table, key.address, key.size))
        except Refused as error:
            if not _is_absent(error):
                raise
            return None
