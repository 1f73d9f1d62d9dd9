"""Prints and counts the items of ``kv watch``. The command imports this only when it runs."""

from __future__ import annotations

from datetime import UTC, datetime
from functools import lru_cache, partial

from kvnode.cli.arguments.rows import lease_text
from kvnode.cli.errors import complain
from kvnode.cli.output.render import Output, short_value
from kvnode.client import MISSING, OMITTED, Change, Gap, Uptodate
from kvnode.client.rows import change_row


def print_item(out: Output, item: Change | Uptodate | Gap, keys: bool) -> None:
    """Print one item of a watch."""
    if out.human:
        out.record(None, partial(_human, item))
    elif not out.tabular:
        out.record(change_row(item, keys=keys), str)
    elif isinstance(item, Gap):
        complain(f"changes may have been missed: {item.reason}")
    elif isinstance(item, Change):
        out.record(change_row(item, keys=keys) | {"deleted": item.deleted}, str)


class End:
    """The stop condition of a watch."""

    def __init__(self, snapshot: bool, count: int | None) -> None:
        self._snapshot = snapshot
        self._left = count
        self.is_current = False

    @staticmethod
    def is_marker(change: Change | Uptodate | Gap) -> bool:
        """Return True for the marker that ends the snapshot."""
        return isinstance(change, Uptodate)

    def is_reached(self, change: Change | Uptodate | Gap) -> bool:
        """Count an item, and return True if it is the last one."""
        if self.is_marker(change):
            self.is_current = True
            return self._snapshot
        if self._left is None or not self.is_current or not isinstance(change, Change):
            return False
        self._left -= 1
        return self._left == 0


def _human(change: Change | Uptodate | Gap) -> str:
    if isinstance(change, Uptodate):
        return "-- up to date --" if change.is_current else "-- not current: the node is behind --"
    if isinstance(change, Gap):
        return f"-- gap: {change.reason} --"
    if not change.node:
        return f"--:--:--  {change.path} gone"
    clock = _clock(change.time_ms // 1_000)
    if change.value is OMITTED:
        what = "written"
    else:
        what = "deleted" if change.value is MISSING else f"= {short_value(change.value)}"
    if change.expired:
        what += f" (stale: {lease_text(change, datetime.now(UTC))})"
    by = f"{change.node}, {change.author}" if change.author else change.node
    return f"{clock}  {change.path} {what}  ({by})"


@lru_cache(1_024)
def _clock(time_s: int) -> str:
    return datetime.fromtimestamp(time_s, UTC).astimezone().strftime("%H:%M:%S")
