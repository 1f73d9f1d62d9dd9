"""Runs one point: finds its register, has it polled, and writes its commands."""

from __future__ import annotations

from functools import partial
from typing import Any

import anyio

from kvagents.framework import Failed, Link, Lost
from kvagents.framework.driving.drive import drive
from kvagents.framework.toolbox.read_backs import follow_read_back
from kvagents.modbus.bus import Refused
from kvagents.modbus.config import ModbusPoint
from kvagents.modbus.flash import FlashBudget
from kvagents.modbus.layout import RETRY_S, VALID_S, WrongDevice
from kvagents.modbus.poll import Poller
from kvagents.modbus.writes import read_back
from kvnode.core.path import Path


async def run_point(point: ModbusPoint, poller: Poller, link: Link, budget: FlashBudget | None) -> None:
    """Serve a point until cancelled. One that depends on the device's layout starts again when that changes."""
    if point.expect is None and not point.sunspec:
        await _serve(point, poller, link, budget)
    while True:
        located = await _locate(point, poller, link)
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(_serve, located, poller, link, budget)
            await _wait_for_change(point, located, poller)
            tasks.cancel_scope.cancel()


async def _serve(point: ModbusPoint, poller: Poller, link: Link, budget: FlashBudget | None) -> None:
    with poller.reading(point, link):
        if point.output is None:
            await anyio.sleep_forever()
        else:
            is_readable = point.input is None and not point.output.rules.is_action
            read = partial(_read_state, poller, point) if is_readable else None
            is_bit = point.register.table.has_bits or point.register.type == "bit"  # a PLC may reset it after a pulse
            apply = partial(poller.set, point, budget=budget)
            async with anyio.create_task_group() as tasks:
                if read is not None:
                    tasks.start_soon(follow_read_back, link, point.output, read, point.interval_s)
                await drive(link, point.output, apply, read=read, sends_once=is_bit)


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
