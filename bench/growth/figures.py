"""The charts of docs/reference/performance.md, drawn from the results beside this folder's `results`."""

from __future__ import annotations

import json
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any, Final

from .plot import Chart, Series

RESULTS: Final = Path(__file__).parent / "results"
PICTURES: Final = Path(__file__).parents[2] / "docs" / "reference" / "growth"

Rows = list[dict[str, Any]]


def load(name: str) -> dict[str, Any]:
    """The results of one dimension, with the conditions."""
    found: dict[str, Any] = json.loads((RESULTS / f"{name}.json").read_text())
    return found


def charts() -> Iterator[Chart]:
    """Yield the charts of traffic by the number of nodes."""
    yield from _thousand(load("nodes")["rows"], load("filtered")["rows"], load("thousand"))


def _points(rows: Sequence[dict[str, Any]], x: str, y: str) -> list[tuple[float, float]]:
    """Keep only positive values, because the axis is logarithmic."""
    return [(row[x], row[y]) for row in rows if row[y] > 0]


def _thousand(nodes: Rows, filtered: Rows, expected: dict[str, Any]) -> Iterator[Chart]:
    for name, title, y, what in (
        ("update", "One write of 100 bytes, up to 1 000 nodes", "bytes on all links", "update_bytes"),
        ("rest", "At rest, up to 1 000 nodes", "bytes a second, each node", "rest_bytes_per_node_s"),
    ):
        series: list[Series] = []
        for row in expected["rows"]:
            if row["what"] != what:
                continue
            shape = row["shape"]
            points = _points([r for r in (*nodes, *filtered) if _shape_of(r) == shape], "nodes", what)
            beyond = [(float(n), v) for n, v in row["expected"].items() if int(n) > row["measured_up_to"]]
            series.append(Series(shape, points, beyond))
        yield Chart(f"thousand-{name}", title, "nodes (thin lines are extrapolated)", y, series)


def _shape_of(row: dict[str, Any]) -> str:
    shape: str = row.get("shape", "partial replicas")
    return shape
