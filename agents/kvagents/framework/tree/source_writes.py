"""Reads an agent's entries below ``@.sources``, and works out the writes that bring them up to date."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import datetime
from typing import Any

from kvagents.framework.tree.declarations import Declarations
from kvagents.framework.tree.reads import reading_at, value_at
from kvnode.client import ABSENT, Client, Refused
from kvnode.core.path import Path
from kvnode.data.outcomes import unmarked
from kvnode.data.sources import SOURCES, Source, Withdrawn, source_of


async def load_sources(kv: Client, agent: str, declarations: Declarations) -> None:
    """Take over what an earlier run of `agent` declared or withdrew. Raises KvError."""
    async with kv.tree(SOURCES) as rows:
        async for row in rows:
            declared = Source.from_value(row.value) or Withdrawn.from_value(row.value)
            if declared is not None and declared.agent == agent:
                declarations.adopt(Path(row.path[len(SOURCES) :]), declared if isinstance(declared, Source) else None)


async def source_writes(
    kv: Client, agent: str, changed: Mapping[Path, Source | None], now: datetime
) -> dict[Path, Any]:
    """Return the writes for changed declarations. Raises KvError."""
    writes: dict[Path, Any] = {}
    for path, source in changed.items():
        if source is not None:
            writes[source_of(path)] = source.value()
            continue
        try:
            writes |= await _withdrawal(kv, agent, path, now)
        except Refused:  # it may write the value, but not read it
            writes[source_of(path)] = Withdrawn(agent, now).value()
    return writes


async def _withdrawal(kv: Client, agent: str, path: Path, now: datetime) -> dict[Path, Any]:
    """Return the writes that withdraw a point.

    The value itself stays, since it may be a counter's total. A mark keeps it from being taken for a reading.
    """
    entry = await value_at(kv, source_of(path))
    declared = Source.from_value(entry) or Withdrawn.from_value(entry)
    if declared is None or declared.agent != agent:  # the binding may have moved to another agent
        return {}
    reading = await reading_at(kv, path)
    if reading is None or unmarked(reading.author) != agent or reading.lease is not None:
        return {source_of(path): ABSENT}
    return {} if isinstance(declared, Withdrawn) else {source_of(path): Withdrawn(agent, now).value()}
