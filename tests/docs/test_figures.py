"""The figures of the manual agree with the stored results, and the README's summary agrees with the manual."""

from __future__ import annotations

import re
from importlib.util import find_spec

from bench.growth.figures import load
from tests.docs.sources import ROOT

RESULTS, PERFORMANCE, README = (
    (ROOT / name).read_text(encoding="utf-8")
    for name in ("bench/RESULTS.md", "docs/reference/performance.md", "README.md")
)
NUMBER = r"\d+(?: \d{3})*(?:\.\d+)?"


def rows(text: str, corner: str) -> dict[str, dict[str, str]]:
    """The table whose first row begins so, by row and column."""
    lines = text[text.index(f"| {corner} |") :].partition("\n\n")[0].splitlines()
    head, _, *body = ([cell.strip() for cell in line.strip("|").split(" |")] for line in lines)
    return {cells[0]: dict(zip(head[1:], cells[1:], strict=True)) for cells in body}


def value(cell: str) -> float:
    """The first number of a cell."""
    found = re.match(NUMBER, cell)
    assert found, cell
    return float(found[0].replace(" ", ""))


def test_the_traffic_of_a_mesh_is_that_of_the_results() -> None:
    columns = ("nodes", "update_bytes", "update_bytes_values", "busy_update_bytes", "rest_bytes_per_node_s")
    meshes = {row["nodes"]: row for row in load("nodes")["rows"] if row["shape"] == "full mesh"}
    for nodes in (3, 10, 20, 30):
        cells = [f"{meshes[nodes][column]:,.0f}".replace(",", " ") for column in columns]
        assert f"| {' | '.join(cells)} |" in PERFORMANCE


def test_the_figures_of_hosts_and_hubs_are_those_of_the_results() -> None:
    for row in load("hosts")["rows"]:
        figures = (row["hosts"], row["rest_bytes_per_node_s"], row["restart_bytes"] / 1_000)
        cells = [f"{figure:,.0f}".replace(",", " ") for figure in figures]
        assert f"| {' | '.join(cells)} |" in PERFORMANCE
    (hubs,) = load("hubs")["rows"]
    assert "| {start_turn_ms:.0f} ms | {rest_turn_ms:.0f} ms | {write_turn_ms:.0f} ms |".format(**hubs) in PERFORMANCE


def test_the_summary_in_the_readme_holds() -> None:
    summary = " ".join(README.split())
    store = rows(PERFORMANCE, "measure")
    *forms, home_assistant = map(value, rows(PERFORMANCE, "the house")["motion to command, median, ms"].values())
    batched = value(store["writes per second, in batches of 100"]["kvnode"])
    claims = {
        "a read takes less than 0.5 ms": value(store["one read, ms"]["kvnode"]) < 0.5,
        "a write to disk less than 2 ms": value(store["one write, ms"]["kvnode"]) < 2,
        "more than 15 000 writes a second": batched > 15_000,
        "in less than 10 ms": max(forms) < 10,
        "Home Assistant is quicker": home_assistant < min(forms),
    }
    assert [claim for claim, holds in claims.items() if claim not in summary or not holds] == []


def test_each_benchmark_that_the_pages_name_exists() -> None:
    modules = set(re.findall(r"python -m ([\w.]+)", PERFORMANCE + RESULTS))
    assert modules
    assert [module for module in modules if find_spec(module) is None] == []


def test_only_the_pages_of_figures_name_a_benchmark() -> None:
    """A figure names the command that measured it. ``bench.guard`` is a check for contributors, and gives none."""
    pages = {
        str(page.relative_to(ROOT / "docs"))
        for page in (ROOT / "docs").rglob("*.md")
        if re.search(r"python -m bench(?!\.guard)", page.read_text(encoding="utf-8"))
    }
    assert pages == {"reference/performance.md", "reference/large-building.md"}


def test_no_table_of_the_manual_is_repeated_in_the_results() -> None:
    manual, results = (
        {tuple(sorted(re.findall(NUMBER, row.partition(" | ")[2]))) for row in re.findall(r"(?m)^\| .*", page)}
        for page in (PERFORMANCE, RESULTS)
    )
    assert [numbers for numbers in manual & results if len(numbers) > 2] == []
