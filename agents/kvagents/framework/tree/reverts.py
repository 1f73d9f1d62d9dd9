"""Recognizes a write that is back in the tree because its node has lost a newer one in a crash. Pure."""

from __future__ import annotations

from typing import Final

from kvnode.client import Change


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
