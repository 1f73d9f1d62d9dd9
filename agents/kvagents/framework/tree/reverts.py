"""Recognizes a write that is back in the tree because its node has lost a newer one in a crash. Pure.

For example, a bell is pressed at tick 7 and again at tick 9. The node crashes before 9 is on its disk, and shows 7
after its restart. To a subscriber that has seen 9, this would look like a third press.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final, TypeVar

from kvagents.framework.tree.kv import WatchItem
from kvnode.client import Change, Gap, Uptodate

Item = TypeVar("Item", bound=WatchItem)


class Reverts:
    """Follows the writes to one path."""

    def __init__(self) -> None:
        self._ticks: Final[dict[str, int]] = {}
        """The highest tick that was heard from each run of a node."""
        self._newest: Change | None = None

    def is_revert(self, change: Change) -> bool:
        """Note a write. Return True if a later one has replaced it before."""
        dot = change.dot
        if self._newest is not None and dot.tick <= self._ticks.get(dot.inc, -1):
            return dot != self._newest.dot
        self._ticks[dot.inc] = dot.tick
        self._newest = change
        return False


def without_reverts(
    hear: Callable[[Item], None], on_revert: Callable[[Change], None] | None = None
) -> Callable[[Item], None]:
    """Keep a subscriber to one path at the lost value, which its agent or another host restores.

    Otherwise a bell's last press would act again. A value that is back because a lease has ended is passed on, unless
    `on_revert` is there to take all that come back.
    """
    reverts = Reverts()
    last: Change | None = None
    is_after_gap = False

    def filtered(item: Item) -> None:
        nonlocal last, is_after_gap
        if isinstance(item, Change):
            if not item.deleted:
                is_revert = reverts.is_revert(item) or (is_after_gap and _is_older(item, last))
                if is_revert and on_revert is not None:
                    on_revert(item)
                    return
                if is_revert and last is not None and last.lease is None:
                    return
                last = item
        elif isinstance(item, (Gap, Uptodate)):
            is_after_gap = isinstance(item, Gap)
        hear(item)

    return filtered


def _is_older(change: Change, last: Change | None) -> bool:
    """Recognize a write from before the subscription. Entries below ``@`` are written anew, by whatever clock."""
    return last is not None and change.stamp < last.stamp and change.path[0] != "@"
