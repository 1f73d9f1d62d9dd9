"""Keeps the gate short: of a table of combinations, it plays enough to try each value once. The rest are proofs."""

from __future__ import annotations

from collections import defaultdict
from pathlib import Path
from zlib import crc32

import pytest

HERE = Path(__file__).parent


def is_in_a_table(item: pytest.Item) -> bool:
    has_several_axes = len(list(item.iter_markers("parametrize"))) > 1
    is_slow = item.get_closest_marker("slow") is not None and item.get_closest_marker("proof") is None
    return item.path.parent == HERE and has_several_axes and is_slow


def places_of(item: pytest.Item) -> set[tuple[int, int]]:
    """The number of each axis, with the place of the item's value on it."""
    places = set()
    for axis, mark in enumerate(item.iter_markers("parametrize")):
        names, rows = mark.args
        names = [name.strip() for name in names.split(",")] if isinstance(names, str) else names
        own = tuple(item.callspec.params[name] for name in names)
        values = [getattr(row, "values", None) or (tuple(row) if len(names) > 1 else (row,)) for row in rows]
        places.add((axis, values.index(own)))
    return places


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    tables = defaultdict(list)
    for item in filter(is_in_a_table, items):
        tables[item.function].append(item)
    for table in tables.values():
        untried = {item: places_of(item) for item in sorted(table, key=lambda item: crc32(item.nodeid.encode()))}
        while any(untried.values()):
            tried = untried.pop(max(untried, key=lambda item: len(untried[item])))
            untried = {item: places - tried for item, places in untried.items()}
        for item in untried:
            item.add_marker(pytest.mark.proof)
