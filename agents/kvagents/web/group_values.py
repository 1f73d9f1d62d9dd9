"""Follows the members of the groups that no bus has, so that a feed can show such a group like any other point."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from datetime import datetime
from typing import Final

import anyio

from kvagents.web.index import Index
from kvnode.client import MISSING, Change, Client
from kvnode.client.points import group_reading
from kvnode.core.path import Path, Pattern
from kvnode.model.groups import Group
from kvnode.model.quality import Verdict


class GroupValues:
    """The groups that a feed `covers`. `on_change` is called with those whose value may have changed."""

    def __init__(self, index: Index, covers: Callable[[Path], bool], on_change: Callable[[Path], None]) -> None:
        self._index: Final = index
        self._covers: Final = covers
        self._on_change: Final = on_change
        self._groups: dict[Path, Group] = {}
        self._by_member: dict[Path, list[Path]] = {}
        self._values: Final[dict[Path, Change]] = {}
        self._stream = anyio.CancelScope()

    def __contains__(self, path: Path) -> bool:
        return path in self._groups

    def refresh(self) -> None:
        """Find the groups again, after the devices have changed."""
        parts = (part for device in self._index.devices.values() if device.members for part in device.parts)
        paths = (part.path for part in parts if part.point.is_group and self._covers(part.path))
        groups = {path: group for path in paths if (group := self._index.points.group(path)) and group.points}
        if groups != self._groups:
            self._groups = groups
            self._by_member = {}
            for path, group in groups.items():
                for member in group.paths:
                    self._by_member.setdefault(member, []).append(path)
            self._stream.cancel()

    def containing(self, members: Iterable[Path]) -> list[Path]:
        """Return the groups that have any of these members."""
        return [group for member in members for group in self._by_member.get(member, ())]

    async def follow(self, kv: Client) -> None:
        """Follow the members' values, until cancelled. Raises KvError."""
        while True:
            with anyio.CancelScope() as self._stream:
                self._values.clear()
                members = list(self._by_member)
                if members:
                    async with kv.follow(list(map(Pattern.exact, members)), latest=True, events=False) as items:
                        async for item in items:
                            if isinstance(item, Change):
                                self._take(item)
                await anyio.sleep_forever()

    def _take(self, change: Change) -> None:
        if change.value is MISSING:
            self._values.pop(change.path, None)
        else:
            self._values[change.path] = change
        for path in self.containing([change.path]):
            self._on_change(path)

    def read(self, path: Path, now: datetime) -> tuple[Change | None, Verdict, datetime]:
        """Return a group's value and quality, and the time at which that may change by itself."""
        points = self._index.points
        group = self._groups[path]
        readings = {member: self._values.get(member) for member in group.paths}
        due = min(points.next_change(member, reading, now) for member, reading in readings.items())
        return *group_reading(points, group, path, readings, now), due
