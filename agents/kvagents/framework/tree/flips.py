"""Splits the items of a stream before each batch that changes an on/off value. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from kvnode.client import Change
from kvnode.core.path import Path


def by_batch(items: Sequence[Any]) -> Iterator[Sequence[Any]]:
    """Yield the items in runs. The changes of one batch have the same time and author, and each has its own path."""
    start = 0
    batch = None
    paths: set[Path] = set()
    for index, item in enumerate(items):
        if not isinstance(item, Change):
            continue
        is_same_batch = (item.time, item.author) == batch and item.path not in paths
        if not is_same_batch and batch is not None:
            yield items[start:index]
            start = index
            paths.clear()
        batch = item.time, item.author
        paths.add(item.path)
    yield items[start:]


def flipped(items: Sequence[Any], entries: Mapping[Path, Change]) -> set[Path]:
    """Return the paths at which the items turn an on/off value of `entries` over."""
    paths = set()
    for item in items:
        if isinstance(item, Change) and isinstance(item.value, bool):
            before = entries.get(item.path)
            if before is None or before.value is not item.value:
                paths.add(item.path)
    return paths
