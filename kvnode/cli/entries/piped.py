"""Tells the live changes in a pipe into ``kv load`` from saved values, and names the lines that are left out.

A line that ``kv`` has printed looks the same whether a running ``kv watch`` passes it on or ``cat`` reads it from last
year's file. The first must be written, and the second must move no device. The age of a line does not tell them apart:
a change is late after every outage, and a late "off" matters most. A line is therefore live if any of these holds:

* The value was written after the load began, so it was not saved earlier.
* An earlier line for its path was live. A pipe that has switched something on may also switch it off.
* The pipe has run dry right at the marker that ends a watch's snapshot. A file would have gone on.

The last two need no clock. The first also works behind a filter that drops the marker.
"""

from __future__ import annotations

from datetime import datetime, timedelta
from typing import Any, Final, NamedTuple

from msgspec.structs import replace

from kvnode.cli.errors import complain
from kvnode.cli.inputs.lines import Item
from kvnode.core.path import Path

HEAD_START: Final = timedelta(seconds=10)
"""How much earlier than the load the other end of the pipe may have started, by its own clock."""
MAX_LIVE_PATHS: Final = 100_000


class _Line(NamedTuple):
    where: str
    is_listed: bool
    """True for a line of ``kv list``. Like a dump, a listing is expected to have values that are left out."""


class Pipe:
    """The lines of one pipe, which has been read since `started_at`."""

    def __init__(self, started_at: datetime) -> None:
        self._live_since: Final = started_at - HEAD_START
        self._live_paths: Final[set[Path]] = set()
        self._is_at_marker = False
        self._is_from_running_watch = False
        self._pending: Final[dict[Path, _Line]] = {}
        """The lines since the pipe last ran dry, other than those of a dump."""
        self.lost = 0
        """The number of lines that were meant to be written, and were not."""

    def on_line(self, line: Any) -> None:
        """Note a line, which need not have a path."""
        self._is_at_marker = isinstance(line, dict) and "uptodate" in line and "path" not in line

    def on_drained(self) -> None:
        """Note that all lines so far have been handled."""
        self._is_from_running_watch |= self._is_at_marker
        self._pending.clear()

    def judge(self, where: str, row: dict[str, Any], item: Item) -> Item:
        """Return the item of a row, which no longer counts as saved if it is live."""
        if "versions" in row:
            self._pending.pop(item.path, None)
            return item
        is_listed = "conflict" in row
        self._pending[item.path] = _Line(where, is_listed)
        if item.saved_by is None:
            return item
        is_watched = self._is_from_running_watch and not is_listed
        if not (is_watched or item.path in self._live_paths or self._is_new(row)):
            return item
        if len(self._live_paths) < MAX_LIVE_PATHS:
            self._live_paths.add(item.path)
        return replace(item, saved_by=None)

    def _is_new(self, row: dict[str, Any]) -> bool:
        try:
            return datetime.fromisoformat(row.get("time", "")) > self._live_since
        except (TypeError, ValueError):
            return False

    def report_left_out(self, path: Path, what: str) -> None:
        """Name a line that is not written. Those of a dump are only counted, as they are in a file."""
        line = self._pending.get(path)
        if line is None:
            return
        complain(f"{line.where}: {path} was not written: it is {what}")
        if not line.is_listed:
            self.lost += 1
