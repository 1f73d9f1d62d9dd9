"""Keeps back the readings that have waited in a hung host, until it is known whether they are still news. Pure.

A write is dated when the node takes it. Without this, a reading from before a hang would replace the newer one that
the next lead has taken meanwhile. Refusing it would lose a leak that only the hung host has heard of.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence, Set
from typing import Final

from kvnode.core.change import Change
from kvnode.core.path import Path
from kvnode.model.fencing import is_decision
from kvnode.model.hosts import agent_of


class LateReadings:
    """`is_overtaken` returns True if another host has written a path since a wall time in milliseconds."""

    def __init__(self, is_overtaken: Callable[[Path, int], bool]) -> None:
        self._is_overtaken: Final = is_overtaken
        self._kept: Final[dict[Path, tuple[Change, int]]] = {}
        """The last write to each path, with the start of the hang. An agent repeats a write that is refused."""

    def __bool__(self) -> bool:
        return bool(self._kept)

    def keep(self, changes: Sequence[Change], hung_since_ms: int) -> bool:
        """Keep a batch if it has only readings, and return True then."""
        if any(change.path[0] == "@" or is_decision(change.path, change.author) for change in changes):
            return False
        self._kept.update((change.path, (change, hung_since_ms)) for change in changes)
        return True

    def release(self, agents: Set[str]) -> list[Change]:
        """Remove the readings of these agents, and return those that are still news."""
        paths = [path for path, (change, _) in self._kept.items() if agent_of(change.author) in agents]
        released = [self._kept.pop(path) for path in paths]
        return [change for change, since in released if not self._is_overtaken(change.path, since)]
