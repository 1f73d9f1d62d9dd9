"""Refuses clients' new values when the node is near its memory limit.

The last tenth is left for what is never refused: peers' changes, deletes, entries below ``@``, and a few locks.

Python rarely returns the memory of small objects to the system, so the resident size does not fall after a delete.
Room that the tree has given up since its largest size therefore counts as free. So does memory that is out of all
proportion to the tree, which lets an emptied store take values again, whatever has made the process grow.
"""

from __future__ import annotations

import math
import mmap
from collections.abc import Callable, Sequence
from typing import Final

from kvnode.core.change import Change
from kvnode.core.path import Path
from kvnode.core.state import State
from kvnode.core.system import SYSTEM

from .lock_tokens import token_of_lease
from .validation import RequestError

NEAR: Final = 0.9
RELIEVED: Final = 0.85
"""Unless its tree shrinks, a full node stays full down to this share, since its size wavers as it writes to disk."""
HIGHEST: Final = 0.95
"""The share that a large write may reach on its way to the disk."""
ENTRY_BYTES: Final = 250
"""The approximate memory of an entry besides its body."""
TOMBSTONE_BYTES: Final = 300
"""The least that a tombstone takes beyond that."""
DELETE_BYTES: Final = 160
"""The reserve for each value. Deleting many small values takes memory until the tombstones are gone."""
WAITING_BYTES: Final = 448
"""The further reserve for a tombstone that waits for the garbage collector."""
MOST_WAITING: Final = 30_000
"""The most tombstones that wait on a node without peers. In a cluster, an absent member lets all of them wait."""
CATCH_UP_BYTES: Final = 256
"""The further reserve for that many tombstones on their way to a member that has returned."""
SMALL_BYTES: Final = 16
"""A value of up to this size, such as any number, may replace a smaller one."""
COPIES: Final = 4
"""How often a value is in memory on its way to the disk."""
LARGE_BYTES: Final = 1 << 20
"""The buffers of a larger write do not fit into the gaps that deleted values have left."""
MOST_PER_TREE_BYTE: Final = 10
"""The most memory that counts as used for each byte of the tree, beyond the size of the empty process."""
MAX_LOCKS: Final = 256
"""The number of paths at which locks can be taken while values are refused."""
LOCK_BYTES: Final = 512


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
        self._largest_tree = self._tree_bytes()
        self._resident_then = resident()
        self._empty_bytes: Final = self._resident_then - self._largest_tree
        self._full_tree = math.inf
        """The size of the tree at which the node has become full."""
        self._locks: Final[set[Path]] = set()
        """The locks that were let through since the last time there was room."""

    def check(self, changes: Sequence[Change]) -> None:
        """Raise RequestError if these changes need memory that the node does not have."""
        size = sum(len(change.value) for change in changes if change.value is not None)
        refusal = self.refusal(size)
        if refusal is None:
            self._locks.clear()
        elif any(map(self._needs_room, changes)) and not self._admit_lock(changes):
            raise RequestError("memory_full", f"{refusal}; delete values, or raise limits.max_memory_bytes")

    def refusal(self, new_bytes: int = 0) -> str | None:
        """Return why new values of this size are refused, or None if they are not."""
        used = self._used_bytes()
        share = f"the node {self._state.name} uses {used >> 20} of its {self._most_bytes >> 20} MiB of memory"
        tree = self._tree_bytes()
        threshold = RELIEVED if tree >= self._full_tree else NEAR
        if used >= threshold * self._most_bytes:
            self._full_tree = min(self._full_tree, tree)
            if 2 * self._state.tombstones > len(self._state.tree):
                return f"{share}, and takes no new values until all members have its deletes"
            return f"{share}, and takes no new values"
        self._full_tree = math.inf
        taken = max(used, self._resident()) if new_bytes > LARGE_BYTES else used
        if taken + COPIES * new_bytes >= HIGHEST * self._most_bytes:
            return f"{share}, and has no room for {new_bytes >> 10} KiB at once"
        return None

    def note_change(self) -> None:
        """Record the tree's size if it is the largest so far. Peers change it too."""
        tree = self._tree_bytes()
        if tree > self._largest_tree:
            self._largest_tree = tree
            self._resident_then = self._resident()

    def _tree_bytes(self) -> int:
        state = self._state
        return state.body_bytes + ENTRY_BYTES * len(state.tree) + TOMBSTONE_BYTES * state.tombstones

    def _used_bytes(self) -> int:
        tree = self._tree_bytes()
        resident = self._resident()
        given_up = self._largest_tree - tree
        returned = max(self._resident_then - resident, 0)
        used = resident - max(given_up - returned, 0) + self._reserve_bytes()
        plausible = self._empty_bytes + MOST_PER_TREE_BYTE * tree
        return max(min(used, plausible), tree)

    def _reserve_bytes(self) -> int:
        """Return the memory that deleting all values would take."""
        state = self._state
        values = max(len(state.tree) - state.tombstones, 0)
        if state.members <= {state.name}:
            return DELETE_BYTES * values + WAITING_BYTES * min(values, MOST_WAITING)
        return (DELETE_BYTES + WAITING_BYTES) * values + CATCH_UP_BYTES * min(values, MOST_WAITING)

    def _admit_lock(self, changes: Sequence[Change]) -> bool:
        """Return True for the write that takes a lock, so that a clean-up job can start."""
        lease, *others = changes
        if lease.ttl_ms is None or any(other.path != (*lease.path, "token") for other in others):
            return False
        if sum(len(change.value or b"") for change in changes) > LOCK_BYTES or token_of_lease(lease.value) is None:
            return False
        if len(self._locks) < MAX_LOCKS:
            self._locks.add(lease.path)
        return lease.path in self._locks

    def _needs_room(self, change: Change) -> bool:
        if change.value is None or change.path[:1] == (SYSTEM,):
            return False
        sizes = [len(v.details.value) for v in self._state.tree.at(change.path) if not v.is_tombstone]
        return not sizes or len(change.value) > max(*sizes, SMALL_BYTES)
