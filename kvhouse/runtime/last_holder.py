"""Warns before the only host that can hold the house's address is uninstalled."""

from __future__ import annotations

import os
from contextlib import suppress
from typing import Final

import anyio

from kvhouse.host.hosts import SETTINGS_SUFFIX, Layout, Settings
from kvhouse.losses import read_outlook
from kvnode.client import KvError, connect
from kvnode.service.install import Places
from kvnode.service.unit import HouseUnit

PATIENCE_S: Final = 10.0


async def uninstall_warnings(places: Places) -> list[str]:
    """Say who loses the house's address without the host that is installed in `places`."""
    units = {file.name for file in places.house_units()}
    warnings = []
    for settings in map(Settings.read, places.configs.glob(f"*{SETTINGS_SUFFIX}")):
        if settings is None or HouseUnit(settings.name).file_name not in units:
            continue
        if address := settings.in_force().address:
            warnings += await _of_host(Layout.of(settings.name, os.environ, user=places.user), address)
    return warnings


async def _of_host(layout: Layout, address: str) -> list[str]:
    remedy = "start another host of the house, or give that address to the machine that serves them next"
    with anyio.move_on_after(PATIENCE_S), suppress(KvError):
        async with connect(f"unix:{layout.socket}") as client:
            outlook = await read_outlook(client)
        if names := outlook.stranded_without(layout.name):
            return [f"no other host holds {address}, so these lose their connection: {', '.join(names)}; {remedy}"]
        return []
    return [f"unless another host of the house is running, devices that dial {address} get no answer"]
