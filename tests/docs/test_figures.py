"""What sums up the measurements says the same as their tables, rounded to two digits."""

from __future__ import annotations

import re

import pytest

from bench.growth.figures import load
from tests.docs.sources import ROOT

RESULTS, PERFORMANCE, README = (
    (ROOT / name).read_text(encoding="utf-8")
    for name in ("bench/RESULTS.md", "docs/reference/performance.md", "README.md")
)
NUMBER = r"\d+(?: \d{3})*(?:\.\d+)?"
MEASURES = {
    "one read, ms": "one get at a time, p50, ms",
    "one write, ms": "one put at a time, p50, ms",
    "writes per second, 64 in flight": "puts, 64 in flight per s",
    "writes per second, in batches of 100": "puts, in batches of 100 per s",
    "from a write to a watcher on another node, ms": "from a put to a watcher at another node, p50, ms",
    "changes per second that such a watcher receives": "updates seen by a watcher at another node per s",
    "values per second, reading the whole tree": "the whole tree read, entries per s",
    "start a node that has missed them all, and catch up, s": "catch-up: from the start until complete, s",
    "reads per second, 64 in flight": "gets, 64 in flight per s",
    "restart a node, s": "restart until complete, s",
    "memory per value, bytes": "memory per key, bytes",
}
"""The rows of the comparison, and those of the results."""
SYSTEMS = {
    "kvnode": "kvnode",
    "with `peer:1`": "kvnode-peer",
    "etcd 3.4": "etcd",
    "NATS 2.9": "nats",
    "Redis 7.0": "redis-always",
}
"""The same for the columns."""


def rows(text: str, corner: str) -> dict[str, dict[str, str]]:
    """The table whose first row begins so, by row and column."""
    lines = text[text.index(f"| {corner} | kvnode |") :].partition("\n\n")[0].splitlines()
    head, _, *body = ([cell.strip() for cell in line.strip("|").split(" |")] for line in lines)
    return {cells[0]: dict(zip(head[1:], cells[1:], strict=True)) for cells in body}


def value(cell: str) -> float:
    """The first number of a cell."""
    found = re.match(NUMBER, cell)
    assert found, cell
    return float(found[0].replace(" ", ""))


def rounded(number: float) -> float:
    return float(f"{number:.2g}")


@pytest.mark.parametrize("corner", ["measure", "100 000 values"])
def test_the_comparison_is_that_of_the_results(corner: str) -> None:
    measured = rows(RESULTS, corner)
    stated = rows(PERFORMANCE, corner)
    stated.pop("a confirmed write is", None)
    for row, cells in stated.items():
        for system, cell in cells.items():
            assert value(cell) == rounded(value(measured[MEASURES[row]][SYSTEMS[system]])), (row, system)


def test_the_traffic_of_a_mesh_is_that_of_the_results() -> None:
    columns = ("nodes", "update_bytes", "update_bytes_values", "busy_update_bytes", "rest_bytes_per_node_s")
    meshes = {row["nodes"]: row for row in load("nodes")["rows"] if row["shape"] == "full mesh"}
    for nodes in (3, 10, 20, 30):
        cells = [f"{meshes[nodes][column]:,.0f}".replace(",", " ") for column in columns]
        assert f"| {' | '.join(cells)} |" in PERFORMANCE


def test_the_house_is_that_of_the_results() -> None:
    measured = rows(RESULTS.replace("memory (PSS)", "memory"), "the house")
    for row, cells in rows(PERFORMANCE, "the house").items():
        for cell, system in zip(cells.values(), ("kvnode", "compact", "home-assistant"), strict=True):
            assert value(cell) == rounded(value(measured[row][system])), (row, system)


def test_the_figures_of_the_readme_are_on_the_page() -> None:
    stated = re.findall(rf"({NUMBER}) (?:ms|s|bytes|single writes)\b", " ".join(README.split()))
    assert stated
    assert [number for number in stated if f"{number} " not in PERFORMANCE] == []


def test_the_table_of_the_readme_is_part_of_the_comparison() -> None:
    for row, cells in rows(README, "three nodes on two cores").items():
        for system, cell in cells.items():
            assert cell == rows(PERFORMANCE, "measure")[row][system], (row, system)
