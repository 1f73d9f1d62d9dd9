"""Finds the time zone in which a visitor's pages show times."""

from __future__ import annotations

from contextlib import suppress
from typing import Any, Final
from zoneinfo import ZoneInfo

from kvagents.web.visitors import Visitor
from kvnode.client import Refused
from kvnode.client.house import house_zone
from kvnode.data.system.local_zone import local_zone
from kvnode.model.sources import STATUS

_UNSET: Final = ("UTC", "Etc/UTC")
"""The zone of a machine or a rule for which nobody has chosen one."""


async def zone_for(visitor: Visitor) -> str | None:
    """Return the house's zone, or None to leave it to the browser. Raises KvError.

    The family may not read the configuration. They get the zone that the rules report, or else this machine's.
    """
    if zone := await house_zone(visitor.kv):
        return str(zone)
    if visitor.user is None:
        return None
    reported = []
    with suppress(Refused):
        async with visitor.kv.tree(STATUS / "rules") as statuses:
            reported = [name async for status in statuses for name in _zones_in(status.value)]
    for name in (*reported, local_zone()):
        with suppress(KeyError, ValueError, TypeError, OSError):
            if name not in _UNSET:
                return ZoneInfo(name).key
    return None


def _zones_in(status: Any) -> list[Any]:
    if not isinstance(status, dict):
        return []
    weeks = status["weeks"] if isinstance(status.get("weeks"), list) else []
    return [item.get("zone") for item in (status, *weeks) if isinstance(item, dict)]
