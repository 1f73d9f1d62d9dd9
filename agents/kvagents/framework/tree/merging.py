"""Merges an agent's readings with those that another host has taken while they were apart.

The newer reading counts, whichever instance took it. It is already the one that the tree shows, so nothing is written:
a write would make an old reading look new. There are two exceptions. An alarm stays on if the hosts' clocks cannot
tell which reading is newer. And a host that has not heard of a device yet takes a command for it as a plain write,
which must not pass for a reading.

For example, attic has read *dry* at 12:00:05 and cellar *leak* at 12:00:03, but cellar's clock is now 4 s behind. If it
already was then, *leak* is the newer reading. The order is unknown, so the alarm stays on.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import suppress
from datetime import timedelta
from typing import Any, Final, Protocol

from kvagents.framework.planning.presses import is_named_for_commands
from kvagents.framework.tree.declarations import Declarations
from kvnode.client import CasFailed, Client, NotFound, Reading, Refused, Sibling
from kvnode.core.path import Path
from kvnode.model.hosts import Meeting, agent_of
from kvnode.model.point import describe

ALARMS: Final = ("leak", "smoke")


class OpenFeed(Protocol):
    """The feed of a point, as far as a merge concerns it."""

    has_reading: bool

    def supersede(self, value: Any) -> None:
        """Note that another instance has taken a newer reading."""

    def restate(self) -> None:
        """Write the last reading again."""

    def reinstate(self) -> None:
        """Write the last report, because the input's path has ceased to be a command path."""

    def doubt(self) -> None:
        """Mark the point as unknown until its next reading, and ask the device."""


async def merge_readings(
    kv: Client, agent: str, points: Declarations, feeds: Mapping[Path, OpenFeed], hosts: Mapping[str, Meeting]
) -> None:
    """Bring the `feeds` of an agent in line with the tree, after `hosts` have become current. Raises KvError."""
    for path, feed in list(feeds.items()):
        if feed.has_reading and _is_state(path, points):
            with suppress(NotFound, Refused):
                entry = await kv.get(path)
                if entry.node != kv.node and agent_of(entry.author) == agent:
                    feed.supersede(entry.value)
    for entry in await kv.conflicts():
        readings = [sibling for sibling in entry.siblings if agent_of(sibling.author) == agent and not sibling.deleted]
        if not readings or not _is_state(entry.path, points):
            continue
        is_ordered = _is_order_known(readings, hosts)
        is_alarm = points.sources[entry.path].kind in ALARMS and any(reading.value is True for reading in readings)
        if is_alarm and not is_ordered:
            await _replace(kv, entry, True, feeds)
            continue
        newest = max(readings, key=lambda reading: reading.stamp)
        if newest.dot != entry.dot:
            await _replace(kv, entry, newest.value, feeds)
        if not is_ordered and entry.path in feeds:
            feeds[entry.path].doubt()


def _is_state(path: Path, points: Declarations) -> bool:
    """Return False for a press, for what may be a command, and for a path that the agent does not feed."""
    source = points.sources.get(path)
    if source is None or (source.set is None and is_named_for_commands(path)):
        return False
    return not describe(path, source).is_event


def _is_order_known(readings: Sequence[Sibling], hosts: Mapping[str, Meeting]) -> bool:
    """Return True if the same value is the newest, whether or not the clocks differed then as they do now."""

    def clock_offset(reading: Sibling) -> timedelta:
        return timedelta(seconds=hosts[reading.node].clock_ahead_s if reading.node in hosts else 0)

    as_dated = max(readings, key=lambda reading: reading.time)
    corrected = max(readings, key=lambda reading: reading.time - clock_offset(reading))
    return bool(as_dated.value == corrected.value)


async def _replace(kv: Client, entry: Reading, value: Any, feeds: Mapping[Path, OpenFeed]) -> None:
    with suppress(CasFailed, Refused):  # a newer reading has settled it
        await kv.set(entry.path, value, expect=entry.dots, raw=True)
        if entry.path in feeds:
            feeds[entry.path].supersede(value)
