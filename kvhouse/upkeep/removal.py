"""Reads the error by which a node says that it was removed from its cluster."""

from __future__ import annotations

from kvnode.client import Client
from kvnode.client.points import visible
from kvnode.core.path import Path
from kvnode.data.errors import ERRORS, ErrorRecord


def removal_error(host: str) -> Path:
    """Return the place of that error."""
    return ERRORS / ("node", host, "removed")


async def is_removed(client: Client, host: str) -> bool:
    """Return True while it is open. Raises KvError."""
    entry = await visible(client, removal_error(host))
    record = None if entry is None else ErrorRecord.from_value(entry.value)
    return record is not None and record.is_open
