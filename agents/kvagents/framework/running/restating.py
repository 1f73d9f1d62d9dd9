"""Puts an agent's own entries back: those that its node has lost, and readings that a client has overwritten.

Without its declaration, a command for a point would be stored as a plain value, and reach no device. And a device that
reports only changes would never correct such a value.

The rules can also have the last changes of on/off readings listed.
"""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import suppress
from typing import Any

import msgspec

from kvagents.framework.services import Services
from kvagents.framework.tree.questions import Question
from kvagents.framework.tree.reads import reading_at, values_below
from kvnode.client import KvError, Refused
from kvnode.core.path import Path
from kvnode.data.clock import SYSTEM
from kvnode.data.subtrees import SOURCES
from kvnode.model.hosts import agent_of
from kvnode.model.sources import source_of


async def keep_declared(services: Services) -> None:
    """After each reconnect, declare the points again that the node lacks."""
    is_reconnect = False
    async for node in services.kv.link_changes():
        if node and is_reconnect and services.reporter.points.sources:
            with suppress(KvError):  # another reconnect follows
                await _declare_lost(services)
        is_reconnect = True


async def _declare_lost(services: Services) -> None:
    declared = await values_below(services.kv, SOURCES)
    sources = services.reporter.points.sources
    lost = {point: source for point, source in sources.items() if source_of(point) not in declared}
    if not lost:
        return
    services.reporter.points.not_written(lost)
    services.volatile.restate()
    await services.reporter.restate()
    for point, source in lost.items():
        if source.set is not None:  # a sensor's old reading must not look newer than one on another host
            services.outputs.restate_record(source.set)
            await _restate(services, point)


async def list_flips(services: Services, question: Question) -> AsyncIterator[Any]:
    """Yield each path of ``after`` that has changed since the stamp beside it, with those changes."""
    pairs = question.get("after")
    flips = {}
    for pair in pairs if isinstance(pairs, list) else ():
        match pair:
            case [Path() as path, int(stamp)]:
                flips[path] = services.writer.brief_states.flips(path, stamp, SYSTEM.steady())
    for path in await question.permitted([path for path in flips if flips[path]]):
        yield [path, msgspec.to_builtins(flips[path])]


async def _restate(services: Services, point: Path) -> None:
    """Write a point's last reading again, unless the tree has one of this agent. Raises KvError."""
    source = services.reporter.points.sources.get(point)
    if source is None:
        return
    with suppress(Refused):
        stored = await reading_at(services.kv, point)
        if stored is not None and agent_of(stored.author) == source.agent:
            return
    provider = services.feeds.get(point) or services.outputs.drivers.get(source.config)
    if provider is not None:
        provider.restate()
