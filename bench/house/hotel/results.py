"""The figures of the runs, which are kept in a file so that rounds can be added, and their tables."""

from __future__ import annotations

import math
import statistics
from collections import defaultdict
from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import Final

import msgspec

from bench.report import number, table

FILE: Final = "results.jsonl"


class Case(msgspec.Struct, frozen=True, order=True):
    """A system in a hotel of one size, with a share of a core for each host."""

    rooms: int
    share: float
    system: str

    def __str__(self) -> str:
        return f"{self.system}-{self.rooms}-{self.share:g}"


class Recovery(msgspec.Struct, tag=True):
    """The figures from an event until the system has settled, or until the time limit."""

    case: Case
    event: str
    is_settled: bool
    seconds: float
    first_read_s: float | None
    cpu_s: dict[str, float]
    """Of the leading host, by process."""
    memory_mb: dict[str, float]
    """Likewise, at the end."""
    waits_s: list[float]
    """From motion to lamp, while states were being read."""
    in_the_dark: int
    telegrams_per_s: float | None
    connections: int


class Upkeep(msgspec.Struct, tag=True):
    """Figures of a settled system, by their titles."""

    case: Case
    figures: dict[str, float]


def record(folder: Path, result: Recovery | Upkeep) -> None:
    """Add a result to those in a folder."""
    with (folder / FILE).open("ab") as file:
        file.write(msgspec.json.encode(result) + b"\n")


def tables(folder: Path) -> str:
    """Tabulate all results in a folder: medians, with the lowest and highest of the rounds."""
    recoveries = defaultdict[tuple[str, Case], list[Recovery]](list)
    figures = defaultdict[tuple[str, Case], list[float]](list)
    for result in msgspec.json.Decoder(Recovery | Upkeep).decode_lines((folder / FILE).read_bytes()):
        if isinstance(result, Recovery):
            recoveries[result.event, result.case].append(result)
        else:
            for title, value in result.figures.items():
                figures[title, result.case].append(value)
    rows = [_row(rounds) for _, rounds in sorted(recoveries.items())]
    parts = [table(list(rows[0]), [list(row.values()) for row in rows])] if rows else []
    others = [
        (title, str(case), str(len(values)), _spread(values)) for (title, case), values in sorted(figures.items())
    ]
    return "\n\n".join([*parts, table(("figure", "case", "rounds", "value"), others)])


def percentile(values: Sequence[float], percent: int) -> float | None:
    """Return the smallest value that this share of all does not exceed."""
    return sorted(values)[math.ceil(len(values) * percent / 100) - 1] if values else None


def _row(rounds: Sequence[Recovery]) -> dict[str, str]:
    over = "" if all(result.is_settled for result in rounds) else "over "
    waits_s = [wait_s for result in rounds for wait_s in result.waits_s]
    return {
        "event": rounds[0].event,
        "case": str(rounds[0].case),
        "rounds": str(len(rounds)),
        "first read, s": _spread(result.first_read_s for result in rounds),
        "settled, s": over + _spread(result.seconds for result in rounds),
        "CPU, s": over + _spread(sum(result.cpu_s.values()) for result in rounds),
        "memory, MB": _spread(sum(result.memory_mb.values()) for result in rounds),
        "lamp, median, s": _spread([percentile(waits_s, 50)]),
        "95th percentile": _spread([percentile(waits_s, 95)]),
        "longest": _spread([percentile(waits_s, 100)]),
        "left in the dark": f"{sum(result.in_the_dark for result in rounds)} of {len(waits_s)}",
        "telegrams a second": _spread(result.telegrams_per_s for result in rounds),
        "connections": _spread(result.connections for result in rounds),
    }


def _spread(values: Iterable[float | None]) -> str:
    known = [value for value in values if value is not None]
    if not known:
        return "-"
    median = number(statistics.median(known))
    return median if min(known) == max(known) else f"{median} ({number(min(known))} to {number(max(known))})"
