"""Keeps the list ``down`` in an agent's status short, however many points the agent has.

A row counts for all entries below its path, so one row can stand for a device, or for the whole agent. And a point that
has never had a value needs no row while it waits for one: every reader rates it as ``missing``.

For example, if all 40 points below ``bridge`` are lost for the same reason, the list has the one row ``bridge``.
"""

from __future__ import annotations

from collections.abc import Container, Iterable, Mapping
from enum import Enum, auto
from itertools import islice
from typing import Any, Final

from kvagents.framework.tree.reads import reading_at
from kvnode.client import Client, Refused
from kvnode.core.path import Path
from kvnode.model.quality import AWAITED, CARRIED_OVER, NOT_AVAILABLE, Verdict, covering
from kvnode.model.sources import Quality, Source

MOST_LOOKUPS: Final = 100
"""The points that are looked up between two writes of the status."""
_WAITING: Final = (AWAITED, CARRIED_OVER, NOT_AVAILABLE)


class _Group(Enum):
    """The points below an entry, if they do not share a quality and a reason."""

    EMPTY = auto()
    MIXED = auto()


_Shared = tuple[Quality, str] | _Group


def shortened(
    down: Mapping[Path, Verdict], root: Path, entries: Iterable[Path], empty: Container[Path]
) -> dict[Path, Verdict]:
    """Return fewer rows that give each point the same quality.

    `down` has the topmost verdicts below `root`. `entries` configure the points, and the `empty` ones have no value.
    """
    needed = {path: verdict for path, verdict in down.items() if path not in empty or verdict.reason not in _WAITING}
    if len(needed) < 2:
        return needed
    shared = _shared_verdicts(needed, root, entries, empty)
    groups: dict[Path, list[Path]] = {}
    for path, verdict in needed.items():
        above = (path[:size] for size in range(len(root), len(path)))
        top = next((entry for entry in above if shared.get(entry) == (verdict.quality, verdict.reason)), path)
        groups.setdefault(Path(top), []).append(path)
    return {top if len(paths) > 1 else paths[0]: needed[paths[0]] for top, paths in groups.items()}


def _shared_verdicts(
    down: Mapping[Path, Verdict], root: Path, entries: Iterable[Path], empty: Container[Path]
) -> dict[Any, _Shared]:
    """Return for each entry what all points at and below it have in common."""
    shared: dict[Any, _Shared] = {}
    for entry in entries:
        own: _Shared
        if (verdict := covering(down, entry)) is not None:
            own = verdict.quality, verdict.reason
        else:
            own = _Group.EMPTY if entry in empty else _Group.MIXED
        for size in range(len(root), len(entry) + 1):
            shared[entry[:size]] = _common(shared.get(entry[:size], own), own)
    return shared


def _common(first: _Shared, second: _Shared) -> _Shared:
    """Join two groups. A row with ``unknown`` does not change the quality of a point without a value."""
    if first == second:
        return first
    for group, other in ((first, second), (second, first)):
        if group is _Group.EMPTY and isinstance(other, tuple) and other[0] is Quality.UNKNOWN:
            return other
    return _Group.MIXED


class EmptyPoints:
    """Finds out which of the points that it is asked to track have no value in the tree."""

    def __init__(self) -> None:
        self._pending: Final[dict[Path, None]] = {}
        self._refused: Final[set[Path]] = set()
        self._empty: Final[set[Path]] = set()

    def track(self, point: Path) -> None:
        """Look up a point soon. Until then, it counts as having a value."""
        self._pending[point] = None

    def filled(self, point: Path) -> None:
        """Note that a point has got a value."""
        self._pending.pop(point, None)
        self._refused.discard(point)
        self._empty.discard(point)

    def __contains__(self, point: object) -> bool:
        return point in self._empty

    def retry_refused(self) -> None:
        """Look up again the points that the agent could not read, because its rights have changed."""
        self._pending.update(dict.fromkeys(self._refused))
        self._refused.clear()

    def entries(self, sources: Mapping[Path, Source]) -> set[Path]:
        """Return the entries that configure the empty points, and forget the points that are gone."""
        self._empty.intersection_update(sources)
        return {sources[point].config for point in self._empty}

    async def look_up(self, kv: Client) -> bool:
        """Read some of the pending points. Return False if there were none. Raises KvError."""
        points = list(islice(self._pending, MOST_LOOKUPS))
        for point in points:
            try:
                if await reading_at(kv, point) is None and point in self._pending:  # a reading may have come meanwhile
                    self._empty.add(point)
            except Refused:
                if point in self._pending:
                    self._refused.add(point)
            self._pending.pop(point, None)
        return bool(points)
