"""Reads what texts for people need: the house's time zone and locale, and its names."""

from __future__ import annotations

from contextlib import suppress
from datetime import tzinfo
from typing import Any, Final
from zoneinfo import ZoneInfo

from kvnode.core.path import Path
from kvnode.data.subtrees import ABOUT, SOURCES
from kvnode.model.applied import RECORD
from kvnode.model.locale import LOCALE, Locale
from kvnode.model.points import Points
from kvnode.model.wording import Wording

from .api import Client
from .errors import Refused
from .points import load_subtree, visible

_AGENTS: Final = Path(("agent",))


async def house_zone(client: Client) -> tzinfo | None:
    """Return the zone in the house's files, or else that of an agent. None stands for the machine's."""
    record = await visible(client, RECORD)
    if zone := _zone_in(record and record.value):
        return zone
    with suppress(Refused):
        async with client.tree(_AGENTS, depth=2) as rows:
            return next(filter(None, [_zone_in(row.value) async for row in rows]), None)
    return None


async def house_locale(client: Client) -> Locale | None:
    """Return the household's locale, or None if it has not chosen one."""
    entry = await visible(client, LOCALE)
    return Locale.from_value(entry and entry.value)


def _zone_in(entry: Any) -> tzinfo | None:
    with suppress(KeyError, ValueError, TypeError, OSError):
        return ZoneInfo(entry["zone"])
    return None


async def read_wording(client: Client) -> Wording:
    """Read the names of the devices that the user may see."""
    points = Points()
    for top in (SOURCES, ABOUT):
        await load_subtree(client, points, top)
    return Wording(points)


async def how_to_update_files(client: Client, host: str) -> str:
    """Say how a host gets the applied files. One with a view does not hold them."""
    return f"copy the applied files to {host}" if await _has_view(client, host) else f"run kv export on {host}"


async def how_to_apply_files(client: Client, host: str) -> str:
    """Say how the edits in a host's files take effect. One with a view cannot apply them."""
    if await _has_view(client, host):
        return "to put them into effect, copy them to a host without a view, and run kv apply there"
    return f"to put them into effect, run kv apply on {host}"


async def _has_view(client: Client, host: str) -> bool:
    return any(child.path[-1] == host for child in await client.children("@.partial"))
