"""Finds the paths at which a node that lacks changes would take a watch back. Pure.

A node resets a watch if it lacks anything that the watch's earlier node knew, even at unrelated paths. Its snapshot
shows whether that matters.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final

from kvnode.codec.client_messages import Row
from kvnode.core.ticks import Known

from .resume import Dots, key_of_row


class SnapshotCheck:
    """Compares a snapshot with the live dots that a watch has `seen` at each path, and with its `context`."""

    def __init__(self, seen: Mapping[bytes, Dots], context: Known) -> None:
        self._context: Final = context
        self._absent: Final = dict(seen)
        self._replaced: Final[dict[bytes, Dots]] = {}
        """The seen dots that the snapshot no longer has, at paths that still have a value."""
        self._revived: Final[set[bytes]] = set()
        self._with_news: Final[set[bytes]] = set()

    def rows(self, rows: Sequence[Row]) -> None:
        """Take in a part of the snapshot."""
        for row in rows:
            if not row.live:
                continue
            key = key_of_row(row)
            seen = set(self._absent.pop(key, ()))
            shown = {(version.inc, version.tick) for version in row.siblings[: row.live]}
            if seen - shown:
                self._replaced[key] = tuple(seen - shown)
            for dot in shown - seen:
                (self._revived if self._context.has(*dot) else self._with_news).add(key)

    def unknown(self, known: Known) -> set[bytes]:
        """Return the paths that are absent because the node, which has `known`, never got their value."""
        return {key for key, dots in self._absent.items() if not dots or not _has_all(known, dots)}

    def older(self, known: Known, *, is_whole: bool) -> set[bytes]:
        """Return the paths at which the node shows a value that the watch has left behind.

        A write that is new to the watch is not older. To tell that takes a full context, which a user who may read only
        a part of the tree does not get; `is_whole` is false then.
        """
        lost = {key for key, dots in self._replaced.items() if not _has_all(known, dots)}
        return self._revived | (lost - self._with_news if is_whole else lost)


def _has_all(known: Known, dots: Dots) -> bool:
    return all(known.has(*dot) for dot in dots)
