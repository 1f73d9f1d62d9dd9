"""Works out, when an agent starts, which of the events that its node remembers have not been handled.

After a boot or an orderly stop, that is known. After a crash it is not, and no event may act twice. But a message that
only becomes a reading leaves a trace: if it is newer than all readings, it has had no effect yet.
"""

from __future__ import annotations

from collections.abc import Collection
from contextlib import suppress
from datetime import datetime, timedelta
from typing import Final, NamedTuple

from kvagents.framework.tree.reads import node_record
from kvnode.client import Client, Reading, Refused
from kvnode.client.points import visible
from kvnode.core.path import Path
from kvnode.data.clock import SYSTEM
from kvnode.model.hosts import agent_of, run_of
from kvnode.model.sources import STATUS

_ROUNDING: Final = timedelta(milliseconds=5)
"""Writes and events are dated in whole milliseconds, by different clocks."""


class Downtime(NamedTuple):
    """The time before an agent's start."""

    began: datetime | None = None
    """No instance has worked since then. None if that is unknown."""
    read_until: datetime | None = None
    """No later message has become a reading. None if none has since the node started."""


async def read_downtime(kv: Client, agent: Path, points: Collection[Path] | None) -> Downtime:
    """Find the last traces of an agent. `points` is None unless it makes readings of events. Raises KvError."""
    status = await visible(kv, STATUS / agent)
    if status is None:
        return Downtime() if points is None else Downtime(None, await _configured_at(kv, agent))
    boot = await node_record(kv, kv.node)

    def predates_boot(write: Reading) -> bool:
        return boot is not None and write.node == kv.node and run_of(write.dot) != run_of(boot.dot)

    if boot is not None and predates_boot(status):
        return Downtime(began=boot.time)
    if isinstance(status.value, dict) and status.value.get("state") == "stopped":
        return Downtime(status.time if status.node == kv.node else None, status.time)
    if points is None:
        return Downtime()
    read_until = status.time
    for top in sorted({Path(point[:1]) for point in points}, key=str):
        with suppress(Refused):
            async with kv.tree(top, keys=True) as rows:
                async for row in rows:
                    is_reading = row.path in points and agent_of(row.author) == agent_of(status.author)
                    if is_reading and not predates_boot(row):
                        read_until = max(read_until, row.time)
    return Downtime(None, read_until + _ROUNDING)


async def _configured_at(kv: Client, agent: Path) -> datetime:
    """Return the time of an agent's oldest entry. It cannot have missed anything before that."""
    with suppress(Refused):
        async with kv.tree(Path(("agent", *agent[:2])), keys=True) as rows:
            return min([row.time async for row in rows], default=SYSTEM.now())
    return SYSTEM.now()
