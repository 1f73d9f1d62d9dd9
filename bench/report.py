"""Results as Markdown tables: values, ratios against kvnode, CPU time."""

from __future__ import annotations

import statistics
from collections.abc import Callable, Iterable, Sequence
from typing import Final

from bench.compare import Results
from bench.stages import ROWS, Row
from kvnode.cli.benchmark.timing import Sample

_PARTS: Final = {"client": slice(0, 1), "first node": slice(1, 2), "other nodes": slice(2, None)}
"""The places of these processes in a sample's CPU times."""
LIKE_ETCD: Final = "kvnode-peer"
"""This system's promise is closest to etcd's, so it gets a table of ratios too."""
MANY_ROUNDS: Final = 9
"""From this number of rounds on, a cell also has the quartiles. The extremes only move apart with more rounds."""


def table(headings: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    """A Markdown table."""
    lines = [headings, ["---"] * len(headings), *rows]
    return "\n".join("| " + " | ".join(line) + " |" for line in lines)


def conditions(results: Results) -> str:
    """List the conditions of the run."""
    return "\n".join(f"* {key}: {value}" for key, value in results.conditions.items())


def tables(results: Results, systems: Sequence[str]) -> str:
    """Render all tables of a run."""
    parts = [values(results, systems), ratios(results, systems)]
    if LIKE_ETCD in systems[1:]:
        rivals = [system for system in systems if system != LIKE_ETCD]
        parts.append(ratios(results, [LIKE_ETCD, *rivals]))
    return "\n\n".join([*parts, cpu(results, systems)])


def values(results: Results, systems: Sequence[str]) -> str:
    """Tabulate the medians, with the lowest and highest of the rounds."""
    rows = [(_title(row), *(_value_cell(results, row, system) for system in systems)) for row in ROWS]
    return table(("measure", *systems), _measured(rows))


def _measured(rows: Iterable[Sequence[str]]) -> list[Sequence[str]]:
    return [row for row in rows if any(cell != "-" for cell in row[1:])]


def _title(row: Row) -> str:
    return row.title + {"/s": " per s", "yes": ""}.get(row.unit, f", {row.unit}")


def _value_cell(results: Results, row: Row, system: str) -> str:
    measured = [sample.value for sample in results.samples(system, row.name)]
    if measured and row.unit == "yes":
        if all(measured):
            return "yes"
        return "sometimes" if any(measured) else "no"
    return _median_and_range(measured, number)


def _median_and_range(figures: Sequence[float], show: Callable[[float], str]) -> str:
    if not figures:
        return "-"
    median = show(statistics.median(figures))
    if len(figures) == 1:
        return median
    spread = f"{show(min(figures))} to {show(max(figures))}"
    if len(figures) >= MANY_ROUNDS:
        lower, _, upper = statistics.quantiles(figures, method="inclusive")
        spread += f"; middle half {show(lower)} to {show(upper)}"
    return f"{median} ({spread})"


def ratios(results: Results, systems: Sequence[str]) -> str:
    """Tabulate the first system's figures divided by those of each other system in the same round."""
    first, *rivals = systems
    rows = []
    for row in ROWS:
        if row.unit != "yes":
            cells = [_median_and_range(_ratios(results, row, first, rival), "{:.2f}".format) for rival in rivals]
            rows.append((_title(row), *cells))
    return table((f"{first} divided by", *rivals), _measured(rows))


def _ratios(results: Results, row: Row, system: str, rival: str) -> list[float]:
    quotients = []
    for samples in results.rounds:
        own = samples.get(system, {}).get(row.name)
        other = samples.get(rival, {}).get(row.name)
        if own is not None and other is not None and other.value > 0:
            quotients.append(own.value / other.value)
    return quotients


def cpu(results: Results, systems: Sequence[str]) -> str:
    """Tabulate the CPU time per operation of the client, the node that it talks to, and the other nodes together."""
    rows = []
    for row in ROWS:
        for part, processes in _PARTS.items():
            cells = [_cpu_cell(results.samples(system, row.name), processes) for system in systems]
            rows.append((f"{row.title.removesuffix(', p50')}: {part}", *cells))
    return table(("CPU per operation, µs", *systems), _measured(rows))


def _cpu_cell(samples: Sequence[Sample], processes: slice) -> str:
    times = [sum(list(sample.cpu_us.values())[processes]) for sample in samples if sample.cpu_us]
    return number(statistics.median(times)) if times else "-"


def number(value: float) -> str:
    """Three digits, or all before the point."""
    if abs(value) >= 999.5:
        return f"{value:,.0f}".replace(",", " ")
    return f"{value:.3g}"
