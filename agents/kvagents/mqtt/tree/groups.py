"""The values and statuses of the groups that no bus has, which a broker derives from their members."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import datetime
from typing import Any, Final

from kvnode.client import Change
from kvnode.client.points import group_reading
from kvnode.core.path import Path
from kvnode.model.groups import Group, result_of_all
from kvnode.model.points import Points
from kvnode.model.quality import Verdict
from kvnode.model.sources import Quality


class GroupTopics:
    """The groups among `points`. `written` has the newest write at each path."""

    def __init__(self, points: Points, written: Mapping[Path, Change]) -> None:
        self._points: Final = points
        self._written: Final = written
        self._revision = points.revision
        self._groups: dict[Path, Group] = {}
        self._by_member: Final[dict[Path, list[Path]]] = {}
        self._due: set[Path] = set()

    def __contains__(self, path: Path) -> bool:
        return path in self._groups

    def members(self, path: Path) -> list[Path]:
        """Return the points of the group at `path`, or none if it is not a group."""
        return self._groups[path].paths if path in self._groups else []

    def touch(self, member: Path) -> None:
        """Note that the value, the quality or the outcome of a point may have changed."""
        self._due.update(self._by_member.get(member, ()))

    def pop_due(self) -> set[Path]:
        """Return the groups that may have changed since the last call, including those that are gone."""
        if self._revision != self._points.revision:
            self._find_groups()
        due = self._due
        self._due = set()
        return due

    def _find_groups(self) -> None:
        self._revision = self._points.revision
        self._due.update(self._groups)
        self._groups = self._points.groups()
        self._due.update(self._groups)
        self._by_member.clear()
        for path, group in self._groups.items():
            for member in group.paths:
                self._by_member.setdefault(member, []).append(path)

    def read(self, path: Path, now: datetime) -> tuple[Change | None, Verdict]:
        """Return the value and the quality of a group. A group of buttons has no value."""
        group = self._groups[path]
        readings = {point.path: self._written.get(point.path) for point in group.points if not point.is_event}
        return group_reading(self._points, group, path, readings, now)

    def status(self, path: Path, now: datetime) -> dict[str, Any]:
        """Return the number of members that can be reached, and the worst outcome of their last commands."""
        reachable = 0
        results = {}
        for point in self._groups[path].points:
            if self._points.judge(point.path, self._written.get(point.path), now).quality is not Quality.LOST:
                reachable += 1
            command = self._written.get(point.command or point.path)
            result = None if command is None else self._points.result(point.path, command, now)
            if result is not None:
                results[point.path] = result
        outcome = result_of_all(results).row() if results else {}
        return {"reachable": reachable, **outcome}
