"""Deletes a subtree in batches."""

from __future__ import annotations

from collections.abc import AsyncGenerator, AsyncIterator, Callable
from contextlib import AbstractContextManager, aclosing, nullcontext
from typing import Final

from kvnode.core.path import Path

from .entries import NodeEntries
from .items import Del, Reading
from .streams import TreeStream
from .time_limits import time_limit

BATCH_PATHS: Final = 5_000
"""The number of stored entries in one atomic batch."""
BATCH_BYTES: Final = 4 << 20


def is_spared(path: Path, top: Path) -> bool:
    """Return True for an entry of the system tree, if `top` is the root."""
    return not top and path[0] == "@"


async def each_within(listing: TreeStream, timeout_s: float) -> AsyncGenerator[Reading, None]:
    """Iterate over a listing, waiting up to `timeout_s` for each reading."""
    while True:
        with time_limit(timeout_s):
            readings = await listing.next_items()
        if not readings:
            return
        for reading in readings:
            yield reading


async def delete_listed(
    client: NodeEntries,
    top: Path,
    rows: AsyncIterator[Reading],
    *,
    ack: str,
    timeout_s: float,
    author: str | None = None,
    around: Callable[[list[Reading]], AbstractContextManager[object]] = nullcontext,
) -> int:
    """Delete the `rows` of a listing of `top`, and return their number. Each batch is deleted within `around`."""
    count = 0
    async with aclosing(_batches(rows, top)) as batches:
        async for readings in batches:
            with around(readings):
                deletes = [Del(reading.path) for reading in readings]
                await client.batch(deletes, ack=ack, timeout=timeout_s, author=author)
            count += len(readings)
    return count


async def _batches(rows: AsyncIterator[Reading], top: Path) -> AsyncGenerator[list[Reading], None]:
    readings: list[Reading] = []
    entries = size = 0
    async for reading in rows:
        if is_spared(reading.path, top):
            continue
        readings.append(reading)
        entries += 1 + len(reading.dots) if reading.is_counter else 1
        size += len(reading.path.key)
        if entries >= BATCH_PATHS or size >= BATCH_BYTES:
            yield readings
            readings = []
            entries = size = 0
    if readings:
        yield readings
