"""Recognizes a write that is back in the tree because its node has lost a newer one in a crash. Pure."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final, TypeVar

from kvagents.framework.tree.kv import WatchItem
from kvnode.client import Change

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


def without_reverts(hear: Callable[[Item], None]) -> Callable[[Item], None]:
    """Keep a subscriber to one path at the lost value, which its agent or another host restores.

    Otherwise a bell's last press would act again. A value that is back because a lease has ended is passed on.
    """
    reverts = Reverts()
    was_lease = False

    def filtered(item: Item) -> None:
        nonlocal was_lease
        if isinstance(item, Change) and not item.deleted:
            if reverts.is_revert(item) and not was_lease:
                return
            was_lease = item.lease is not None
        hear(item)

    return filtered
