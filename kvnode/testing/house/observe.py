"""Looks at a running house: its faults as they are, and its tree as a person sees it."""

from __future__ import annotations

import anyio

from kvnode.client import Client
from kvnode.client.points import load_points, visible
from kvnode.core.path import Path
from kvnode.data.clock import SYSTEM
from kvnode.data.errors import ERRORS, ErrorRecord
from kvnode.data.sources import Quality

from .house import House
from .journal import Look


def faults_of(house: House) -> set[tuple[str, frozenset[str]]]:
    """Return the kind and the places of each present fault."""
    network = house.network
    places = {
        "off": network.off,
        "slow": network.delay_s,
        "down": [one.place.name for one in house.programs.values() if not one.is_running],
        "clock": [name for name, place in house.places.items() if place.clock_error_s],
        "disk": [name for name, node in house.nodes.items() if node.disk.failure is not None],
        "refuses": [name for name, device in house.devices.items() if device.refuses],
        "garbles": [name for name, device in house.devices.items() if device.garbles],
    }
    cuts = {("cut", pair) for pair in network.cuts}
    return cuts | {(kind, frozenset([name])) for kind, names in places.items() for name in names}


async def open_errors(kv: Client) -> dict[str, ErrorRecord]:
    """Return the open errors, by their paths below ``@.errors``."""
    async with kv.tree(ERRORS) as rows:
        records = {str(Path(row.path[len(ERRORS) :])): ErrorRecord.from_value(row.value) async for row in rows}
    return {path: record for path, record in records.items() if record is not None and record.is_open}


async def look_at(house: House, host: str) -> Look:
    """Read all wired points and the errors at a host. Raises KvError."""
    paths = {text: Path.parse(text) for text in house.channels}
    async with house.client(host) as kv:
        points = await load_points(kv, paths.values())
        readings = {text: await visible(kv, path) for text, path in paths.items()}
        verdicts = {text: points.judge(path, readings[text], SYSTEM.now()) for text, path in paths.items()}
        errors = await open_errors(kv)
    return Look(
        anyio.current_time(),
        host,
        {text: reading.value for text, reading in readings.items() if reading is not None},
        frozenset(text for text, verdict in verdicts.items() if verdict.quality is Quality.FRESH),
        {path: f"{record.code}: {record.message}" for path, record in errors.items()},
    )
