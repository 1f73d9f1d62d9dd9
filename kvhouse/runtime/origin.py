"""Keeps ``kv up`` from running the house of one folder in the name of another.

A host's data belongs to the user, not to the folder, and a start applies no files. A folder whose former place is
empty counts as moved.
"""

from __future__ import annotations

import asyncio
import shlex
import sqlite3
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path as FilePath
from typing import Any

from kvhouse.files.folder import read_texts
from kvhouse.files.model import House
from kvhouse.host import agreeing
from kvhouse.host.hosts import Layout, Settings
from kvnode.cli.connecting.address import is_served
from kvnode.cli.errors import CliError, Exit
from kvnode.client import KvError, connect
from kvnode.client.points import visible
from kvnode.model.applied import RECORD
from kvnode.store.sqlite import FILE_NAME


def refuse_other_house(layout: Layout, folder: FilePath, house: House | None) -> None:
    """Raise CliError if the host has another folder's house. `house` is None if the files in `folder` are faulty."""
    last = Settings.read(layout.settings)
    if last is None or FilePath(last.folder).resolve() == folder.resolve():
        return
    former_texts = _texts_in(FilePath(last.folder))
    if not former_texts or former_texts == _texts_in(folder):
        return
    record = _record(layout)
    if record is None or (house is not None and agreeing.is_as_applied(house, record)):
        return
    old = shlex.quote(last.folder)
    new = shlex.quote(str(folder.absolute()))
    what = f"this host has the house from {old}, not the one in {new}"
    replacing = f"to replace it, run kv apply {new} while kv up {old} runs"
    trying = f"to try this one apart from it, first run: export KV_SANDBOX={new}/data"
    raise CliError(f"{what}; {replacing}; {trying}", Exit.REFUSED)


def _texts_in(folder: FilePath) -> list[str]:
    with suppress(CliError, OSError):
        return list(read_texts(folder).values())
    return []


def _record(layout: Layout) -> Mapping[str, Any] | None:
    """Return the record of the last apply, if there is one that can be read."""
    from kvnode.building.access.device_index import unpacked
    from kvnode.store.peek import newest_values

    async def ask() -> Any:
        async with connect(f"unix:{layout.socket}") as client:
            entry = await visible(client, RECORD)
        return None if entry is None else entry.value

    with suppress(KvError, OSError, sqlite3.Error):
        if is_served(layout.socket):
            record = asyncio.run(ask())
        else:
            stored = newest_values(str(layout.data / FILE_NAME), [RECORD]).get(RECORD)
            record = None if stored is None else unpacked(stored)
        return record if isinstance(record, dict) else None
    return None
