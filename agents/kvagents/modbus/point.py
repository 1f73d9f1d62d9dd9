"""Runs one point: finds its register, has it polled, and writes its commands."""

from __future__ import annotations

from functools import partial
from typing import Any, Final

import anyio

from kvagents.framework import Failed, Link, Lost
from kvagents.framework.driving.drive import drive
from kvagents.framework.toolbox.read_backs import follow_read_back
from kvagents.modbus.bus import Refused
from kvagents.modbus.config import ModbusPoint
from kvagents.modbus.flash import ADVICE, FlashBudget, Rewrites
from kvagents.modbus.layout import RETRY_S, VALID_S, WrongDevice
from kvagents.modbus.poll import Poller
from kvagents.modbus.writes import PointWriter, read_back
from kvnode.core.path import Path
from kvnode.data.errors import Severity

FLASH: Final = "flash"
"""The name of the warning about wear, below the entry of its point."""

Wear = FlashBudget | Rewrites | None


async def run_point(point: ModbusPoint, poller: Poller, link: Link, wear: Wear) -> None:
    """Serve a point until cancelled. One that depends on the device's layout starts again when that changes."""
    if point.expect is None and not point.sunspec:
        await _serve(point, poller, link, wear)
    while True:
        located = await _locate(point, poller, link)
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(_serve, located, poller, link, wear)
            await _wait_for_change(point, located, poller)
            tasks.cancel_scope.cancel()


async def _serve(point: ModbusPoint, poller: Poller, link: Link, wear: Wear) -> None:
    with poller.reading(point, link):
        if point.output is None:
            await anyio.sleep_forever()
        else:
            is_readable = point.input is None and not point.output.rules.is_action
            read = partial(_read_state, poller, point) if is_readable else None
            is_bit = point.register.table.has_bits or point.register.type == "bit"  # a PLC may reset it after a pulse
            commands = _Commands(point, poller, link, wear)
            async with anyio.create_task_group() as tasks:
                if read is not None:
                    tasks.start_soon(follow_read_back, link, point.output, read, point.interval_s)
                await drive(
                    link,
                    point.output,
                    commands.apply,
                    read=read,
                    read_back=commands.read_back,
                    sends_once=is_bit,
                    rounds=commands.round,
                )


class _Commands:
    """Writes the commands of a point, and warns once if they may wear its register out."""

    def __init__(self, point: ModbusPoint, poller: Poller, link: Link, wear: Wear) -> None:
        self._point: Final = point
        self._poller: Final = poller
        self._link: Final = link
        self._writer: Final = PointWriter(poller.master, point, wear if isinstance(wear, FlashBudget) else None)
        self._rewrites: Final = wear if isinstance(wear, Rewrites) else None
        self._answer: Any = None
        if self._rewrites is None:
            link.works(point.path / FLASH)

    async def apply(self, raw: Any) -> Any:
        self._answer = await self._poller.set(self._writer, raw)
        if self._rewrites is not None and self._rewrites.note_write(raw, anyio.current_time()):
            message = f"{self._point.register} {ADVICE}"
            self._link.failed(self._point.path / FLASH, "flash_wear", message, Severity.WARNING)
        return self._answer

    def round(self, raw: float) -> Any:
        return self._writer.round(raw)

    async def read_back(self, raw: Any) -> Any:
        answer = await self._writer.read_back(raw)
        if answer != self._answer:
            self._answer = answer
            self._poller.poll_soon(self._point.register)
        return answer


async def _read_state(poller: Poller, point: ModbusPoint) -> Any:
    """Read a point that is not polled. Return None for a register that can only be written."""
    try:
        return await read_back(poller.master, point)
    except Refused as error:
        if not error.is_about_address:
            raise
        return None


async def _locate(point: ModbusPoint, poller: Poller, link: Link) -> ModbusPoint:
    """Wait until the device fits. The points of a description share one error, which only required ones may close."""
    reported: Path | None = None
    while True:
        try:
            located = await poller.locate(point)
        except Lost:
            raise
        except Failed as error:
            if point.is_optional and (isinstance(error, WrongDevice) or point.device_path is not None):
                link.reporter.unavailable(point.path)
            else:
                reported = point.device_path or point.path
                link.failed(reported, error.code, error.message)
            await anyio.sleep(VALID_S if reported is None and isinstance(error, WrongDevice) else RETRY_S)
        else:
            if reported is not None:
                link.works(reported)
            return located


async def _wait_for_change(point: ModbusPoint, located: ModbusPoint, poller: Poller) -> None:
    while True:
        await anyio.sleep(VALID_S)
        try:
            if await poller.layouts.locate(point) != located:
                return
        except Lost:
            raise
        except WrongDevice:
            return
        except Failed:
            continue  # polling reports a silent unit
