"""A feed whose rows carry their quality and their description, so that pages only draw them.

A quality depends on the value, on the entries in the index, and on the time. A row is sent again when any of them
changes its verdict. A point without a value has a row too: ``deleted``, with a quality.
"""

from __future__ import annotations

from collections.abc import Callable, Collection
from datetime import datetime
from typing import Any, Final

import anyio

from kvagents.web.descriptions import describe
from kvagents.web.feeds import Feed, Scope, stream_row
from kvagents.web.group_values import GroupValues
from kvagents.web.index import Index
from kvagents.web.week_rows import week_row
from kvnode.client import MISSING, Change, Client, Gap, Uptodate
from kvnode.core.path import Path, Pattern
from kvnode.data.clock import SYSTEM
from kvnode.data.errors import ERRORS, ErrorRecord
from kvnode.data.text.times import rfc3339
from kvnode.data.text.value_text import to_data
from kvnode.model.quality import AgentStatus, next_change
from kvnode.model.sources import STATUS, state_of
from kvnode.model.weeks import WEEK
from kvnode.model.wording import detail_of

TICK_S: Final = 1.0
"""How often deadlines are compared with the wall clock, which may be set at any time."""


class PointFeed(Feed):
    """One watch at the node, judged with the help of `index`."""

    def __init__(self, scope: Scope, index: Index) -> None:
        super().__init__(scope)
        self._index: Final = index
        self._covers: Final = _matcher(scope)
        self._values: Final[dict[Path, Change]] = {}
        self._judged: Final[dict[Path, dict[str, Any]]] = {}
        """The fields that were last added to each row."""
        self._deadlines: Final[dict[Path, datetime]] = {}
        self._due: Final[set[Path]] = set()
        """The paths to judge again."""
        self._has_snapshot = False
        self._groups: Final = GroupValues(index, self._covers, self._on_member)
        self._of_groups: Final[dict[Path, Change | None]] = {}
        """The values that were last sent for groups."""

    @property
    def size(self) -> int:
        """The number of entries in the scope, which leaves out points without a value."""
        return len(self._values)

    async def follow(self, kv: Client) -> None:
        """Follow the values once the index is loaded, until cancelled. Raises KvError or Problem."""
        with self._index.used(self._on_entry, self._on_devices):
            await self._index.loaded()
            async with anyio.create_task_group() as tasks:
                self._groups.refresh()
                tasks.start_soon(self._groups.follow, kv)
                tasks.start_soon(self._watch_the_clock)
                tasks.start_soon(super().follow, kv)
                raise await self._index.failure()

    def take(self, item: Change | Uptodate | Gap) -> None:
        """Process an item from the node. Points without a value are judged once all values have arrived."""
        if isinstance(item, Uptodate) and not self._has_snapshot:
            self._has_snapshot = True
            points = self._index.points
            self._due.update(filter(self._covers, points.sources.keys() | points.abouts.keys()))
        super().take(item)

    def _on_entry(self, points: Collection[Path] | None) -> None:
        if points is None:
            self._due.update(self._judged)
        else:
            self._due.update(filter(self._shows, points), self._groups.containing(points))
        if self._due:
            self._changed.set()

    def _shows(self, point: Path) -> bool:
        return point in self._judged or (self._has_snapshot and self._covers(point))

    def _on_devices(self) -> None:
        self._groups.refresh()
        self._on_entry(None)

    def _on_member(self, group: Path) -> None:
        self._due.add(group)
        self._changed.set()

    async def _watch_the_clock(self) -> None:
        before = SYSTEM.now()
        while True:
            await anyio.sleep(TICK_S)
            now = SYSTEM.now()
            self._due.update(path for path, deadline in self._deadlines.items() if deadline < now or now < before)
            before = now
            if self._due:
                self._changed.set()

    def _next_batch(self) -> dict[str, bytes]:
        for path, change in self._changes.items():
            if change.value is MISSING:
                self._values.pop(path, None)
            else:
                self._values[path] = change
        now = SYSTEM.now()
        batch: dict[str, bytes] = {}
        for path in (*self._changes, *self._due.difference(self._changes)):
            before = self._judged.get(path, {})
            sent = self._of_groups.pop(path, None)
            fields = self._judge_group(path, now) if path in self._groups else self._judge(path, now)
            if path in self._changes or fields != before or sent != self._of_groups.get(path):
                text = str(path)
                batch[text] = stream_row(text, self._of_groups.get(path, self._values.get(path)), fields)
                if fields:
                    self.rows[text] = batch[text]
                else:
                    self.rows.pop(text, None)
        self._changes.clear()
        self._due.clear()
        return batch

    def _judge_group(self, path: Path, now: datetime) -> dict[str, Any]:
        self._of_groups[path], verdict, self._deadlines[path] = self._groups.read(path, now)
        self._judged[path] = verdict.row() | {"point": describe(self._index.points, self._index.devices, path)}
        return self._judged[path]

    def _judge(self, path: Path, now: datetime) -> dict[str, Any]:
        """Return the fields for a row, and note when they may change. A path that is no longer in use has none."""
        points, written = self._index.points, self._values.get(path)
        if written is None and not points.is_point(path):
            self._judged.pop(path, None)
            self._deadlines.pop(path, None)
            return {}
        fields = points.judge(path, written, now).row()
        if (description := describe(points, self._index.devices, path)) is not None:
            fields["point"] = description
        self._deadlines[path] = points.next_change(path, written, now)
        if (week := self._index.outline.week_behind(path)) is not None:
            fields["follows"] = week
        if (timer := self._index.outline.timer_of(path)) is not None:
            fields["timer"] = rfc3339(timer)
        if written is not None and "point" in fields and fields["point"].get("kind") == WEEK:
            fields["week"], due = week_row(points.point(path), written.value, self._index.outline, now)
            self._deadlines[path] = min(self._deadlines[path], due)
        if written is not None and path.is_below(STATUS) and (status := AgentStatus.from_value(written.value)):
            fields["status"] = _summary(status, now)
            self._deadlines[path] = next_change(None, written, status, now)
        if written is not None and path.is_below(ERRORS) and (record := ErrorRecord.from_value(written.value)):
            fields["explanation"] = self._index.wording.explain(record).row() | {"detail": detail_of(record)}
        self._judged[path] = fields
        return fields


def _summary(status: AgentStatus, now: datetime) -> dict[str, Any]:
    """Return an agent's status with its present state, and without the lists that may make it too large to send."""
    brief = {key: to_data(value) for key, value in status.entry.items() if not isinstance(value, list | dict)}
    return brief | {"state": state_of(status.entry, now)}


def _matcher(scope: Scope) -> Callable[[Path], bool]:
    """Return a function that tests whether a path is within a scope."""
    if scope.patterns:
        patterns = [Pattern(text) for text in scope.patterns]
        exact = {pattern.prefix for pattern in patterns if pattern.is_exact}
        wild = [pattern for pattern in patterns if not pattern.is_exact]
        return lambda path: path in exact or any(pattern.matches(path) for pattern in wild)
    pattern = Pattern(scope.pattern or "#")

    def covers(path: Path) -> bool:
        is_too_deep = scope.depth is not None and len(path) > len(scope.path) + scope.depth
        return path.is_below(scope.path) and not is_too_deep and pattern.matches(path)

    return covers
