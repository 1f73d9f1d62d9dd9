"""What sums up the measurements says the same as their tables, rounded to two digits."""

from __future__ import annotations

import re

import pytest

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
    "start a node that has missed 100 000 values, and catch up, s": "catch-up: from the start until complete, s",
    "memory per value, bytes": "memory per key, bytes",
}
"""The rows of the comparison, and those of the results."""
STATED = {
    r"reads, 64 in flight \| (N) per second": "gets, 64 in flight per s",
    r"start a node with 100 000 values \| (N) s": "restart until complete, s",
}
"""What the page says of kvnode alone."""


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


MEASURED = rows(RESULTS, "measure")


@pytest.mark.parametrize("row", MEASURES)
def test_the_comparison_is_that_of_the_results(row: str) -> None:
    for system, cell in rows(PERFORMANCE, "measure")[row].items():
        assert value(cell) == rounded(value(MEASURED[MEASURES[row]][system])), system


@pytest.mark.parametrize("pattern", STATED)
def test_what_is_stated_of_kvnode_was_measured(pattern: str) -> None:
    (stated,) = re.findall(pattern.replace("N", NUMBER), PERFORMANCE)
    assert value(stated) == rounded(value(MEASURED[STATED[pattern]]["kvnode"]))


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
            assert cell == rows(PERFORMANCE, "measure")[row][system.lower()], (row, system)
