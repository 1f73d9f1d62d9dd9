"""Finds the paths at which a node that lacks changes would take a watch back. Pure.

A node resets a watch if it lacks anything that the watch's earlier node knew, even at unrelated paths. Its snapshot
shows whether that matters.

The watch's context can lack a version that was replaced before it got there. Such a version is recognised as in
:mod:`.guard`: by a later tick of its incarnation, or by a later stamp at its path.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final

from kvnode.codec.client_messages import Row
from kvnode.core.ticks import Known

from .guard import Dots
from .resume import key_of_row


class SnapshotCheck:
    """Compares a snapshot with the live dots that a watch has `seen`, their `stamps`, and its `context`."""

    def __init__(self, seen: Mapping[bytes, Dots], context: Known, stamps: Mapping[bytes, int] | None = None) -> None:
        self._highest: Final = {incarnation: ticks.highest for incarnation, ticks in context.map.items()}
        self._stamps: Final = stamps or {}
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
            shown = {(version.inc, version.tick): version.body.stamp for version in row.siblings[: row.live]}
            if replaced := seen - shown.keys():
                self._replaced[key] = tuple(replaced)
            for incarnation, tick in shown.keys() - seen:
                if tick <= self._highest.get(incarnation, 0):
                    self._revived.add(key)
                elif shown[incarnation, tick] > self._stamps.get(key, 0):
                    self._with_news.add(key)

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
