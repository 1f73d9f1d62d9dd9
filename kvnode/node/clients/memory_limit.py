"""Refuses clients' new values when the node is near its memory limit.

The last tenth is left for what is never refused: peers' changes, deletes, and entries below ``@``.

Python rarely returns the memory of small objects to the system, so the resident size does not fall after a delete.
Room that the tree has given up since its largest size therefore counts as free.
"""

from __future__ import annotations

import mmap
from collections.abc import Callable, Sequence
from typing import Final

from kvnode.core.effects import Change
from kvnode.core.state import State
from kvnode.core.system import SYSTEM

from .validation import RequestError

NEAR: Final = 0.9
ENTRY_BYTES: Final = 250
"""The approximate memory of an entry besides its body."""
SMALL_BYTES: Final = 16
"""A value of up to this size, such as any number, may replace a smaller one."""


def resident_bytes() -> int:
    """Return this process's resident size, or 0 on a system that does not tell."""
    try:
        with open("/proc/self/statm", "rb", buffering=0) as file:
            return int(file.read().split()[1]) * mmap.PAGESIZE
    except OSError:
        return 0


class MemoryLimit:
    """A limit of `most_bytes` for the process that holds `state`."""

    def __init__(self, state: State, most_bytes: int, resident: Callable[[], int] = resident_bytes) -> None:
        self._state: Final = state
        self._most_bytes: Final = most_bytes
        self._resident: Final = resident
        self._largest_tree = 0
        self._resident_then = 0

    def check(self, changes: Sequence[Change]) -> None:
        """Raise RequestError if these changes need memory that the node does not have."""
        refusal = self.refusal()
        if refusal is not None and any(map(self._needs_room, changes)):
            raise RequestError("memory_full", f"{refusal}; delete values, or raise limits.max_memory_bytes")

    def refusal(self) -> str | None:
        """Return why new values are refused, or None if they are not."""
        used = self._used_bytes()
        if used < NEAR * self._most_bytes:
            return None
        share = f"{used >> 20} of its {self._most_bytes >> 20} MiB"
        return f"the node {self._state.name} uses {share} of memory, and takes no new values"

    def _used_bytes(self) -> int:
        tree = self._state.body_bytes + ENTRY_BYTES * len(self._state.tree)
        resident = self._resident()
        if tree >= self._largest_tree:
            self._largest_tree = tree
            self._resident_then = resident
        given_up = self._largest_tree - tree
        returned = max(self._resident_then - resident, 0)
        return max(resident - max(given_up - returned, 0), tree)

    def _needs_room(self, change: Change) -> bool:
        if change.value is None or change.path[:1] == (SYSTEM,):
            return False
        sizes = [len(v.details.value) for v in self._state.tree.at(change.path) if not v.is_tombstone]
        return not sizes or len(change.value) > max(*sizes, SMALL_BYTES)
