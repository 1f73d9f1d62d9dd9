"""Reads an agent's entries below ``@.sources``, and works out the writes that bring them up to date."""

from __future__ import annotations

from collections.abc import Container, Mapping
from datetime import datetime
from typing import Any

from kvagents.framework.tree.command_paths import CommandPaths
from kvagents.framework.tree.declarations import Declarations
from kvagents.framework.tree.reads import reading_at, value_at
from kvnode.client import ABSENT, Client, Refused
from kvnode.core.path import Path
from kvnode.data.lateness import AGAIN
from kvnode.data.subtrees import ABOUT, SOURCES
from kvnode.model.outcomes import unmarked
from kvnode.model.sources import Computed, Source, Withdrawn, declaration_in, source_of


async def load_sources(kv: Client, agent: str, declarations: Declarations) -> CommandPaths:
    """Take over what an earlier run of `agent` declared or withdrew, and return all command paths. Raises KvError."""
    command_paths = CommandPaths()
    async with kv.tree(SOURCES) as rows:
        async for row in rows:
            command_paths.take(row.path, row.value)
            declared = declaration_in(row.value)
            if declared is not None and declared.agent == agent:
                declarations.adopt(Path(row.path[len(SOURCES) :]), declared if isinstance(declared, Source) else None)
    return command_paths


async def source_writes(
    kv: Client,
    agent: str,
    changed: Mapping[Path, Source | None],
    now: datetime,
    still_set: Container[Path] = (),
    commanded: Container[Path] = (),
) -> dict[Path, Any]:
    """Return the writes for changed declarations. Raises KvError.

    The agent's bindings write the paths in `still_set`, and give commands at those in `commanded`.
    """
    writes: dict[Path, Any] = {}
    for path, source in changed.items():
        if source is not None:
            writes[source_of(path)] = source.value()
            continue
        try:
            if path in commanded:
                writes |= await _as_command_path(kv, path)
            else:
                writes |= await _withdrawal(kv, agent, path, now, is_still_set=path in still_set)
        except Refused:  # it may write the value, but not read it
            writes[source_of(path)] = ABSENT if path in commanded else Withdrawn(agent, now).value()
    return writes


async def _as_command_path(kv: Client, path: Path) -> dict[Path, Any]:
    """Return the writes for a point that has turned out to be a command path. Only a command stays there."""
    reading = await reading_at(kv, path)
    if reading is not None and AGAIN in reading.author:
        return {source_of(path): ABSENT, path: ABSENT}
    return {source_of(path): ABSENT}


async def _withdrawal(kv: Client, agent: str, path: Path, now: datetime, *, is_still_set: bool) -> dict[Path, Any]:
    """Return the writes that withdraw a point.

    The value itself stays, since it may be a counter's total. A mark keeps it from being taken for a reading.
    A computed value is deleted, as it is whenever it has no result, unless it has become a helper.
    """
    entry = await value_at(kv, source_of(path))
    declared = declaration_in(entry)
    if declared is None or declared.agent != agent:  # the binding may have moved to another agent
        return {}
    reading = await reading_at(kv, path)
    if isinstance(declared, Computed) and reading is not None and reading.author.startswith(f"{agent}."):
        about = await value_at(kv, ABOUT / path)
        is_helper = is_still_set or (isinstance(about, dict) and "initial" in about)
        return {source_of(path): ABSENT} if is_helper else {source_of(path): ABSENT, path: ABSENT}
    if reading is None or unmarked(reading.author) != agent or reading.lease is not None:
        return {source_of(path): ABSENT}
    return {} if isinstance(declared, Withdrawn) else {source_of(path): Withdrawn(agent, now).value()}
