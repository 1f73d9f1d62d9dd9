"""Keeps the list ``down`` in an agent's status short, however many points the agent has.

A row counts for all entries below its path, so one row can stand for a device, or for the whole agent. And a point that
has never had a value needs no row while it waits for one: every reader rates it as ``missing``.

For example, if all 40 points below ``bridge`` are lost for the same reason, the list has the one row ``bridge``.
"""

from __future__ import annotations

from collections.abc import Container, Mapping
from functools import cache
from itertools import islice
from typing import Any, Final

from kvagents.framework.tree.declarations import Declarations
from kvagents.framework.tree.reads import reading_at
from kvnode.client import Client, Refused
from kvnode.core.path import Path
from kvnode.model.quality import AWAITED, CARRIED_OVER, NOT_AVAILABLE, Verdict, covering
from kvnode.model.sources import Quality, Source

MOST_LOOKUPS: Final = 100
"""The points that are looked up between two writes of the status."""
_WAITING: Final = (AWAITED, CARRIED_OVER, NOT_AVAILABLE)


def shortened(
    down: Mapping[Path, Verdict], root: Path, points: Declarations, empty: Container[Path]
) -> dict[Path, Verdict]:
    """Return fewer rows that give each of the `points` the same quality.

    `down` has the topmost verdicts below `root`. The points of the `empty` entries have no value.
    """
    needed = {path: verdict for path, verdict in down.items() if path not in empty or verdict.reason not in _WAITING}
    if len(needed) < 2:
        return needed

    def fits(entry: Path, quality: Quality, reason: str) -> bool:
        own = needed.get(entry) or covering(needed, entry)
        if own is None:  # a row with ``unknown`` does not change the quality of a point without a value
            return entry in empty and quality is Quality.UNKNOWN
        return (own.quality, own.reason) == (quality, reason)

    @cache
    def fits_all_below(top: tuple[object, ...], quality: Quality, reason: str) -> bool:
        return all(fits(source.config, quality, reason) for source in points.below(top))

    groups: dict[Any, list[Path]] = {}
    for path, verdict in needed.items():
        above = (path[:size] for size in range(len(root), len(path)))
        top = next((entry for entry in above if fits_all_below(entry, verdict.quality, verdict.reason)), path)
        groups.setdefault(top, []).append(path)
    return {Path(top) if len(paths) > 1 else paths[0]: needed[paths[0]] for top, paths in groups.items()}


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
