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


class Visit(msgspec.Struct, array_like=True):
    """The seconds from the event until a guest has entered, and from then until the lamp came on, if it did."""

    entered_s: float
    wait_s: float | None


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
    visits: list[Visit]
    """From the event until the last state was read."""
    telegrams_per_s: float | None
    connections: int

    @property
    def first_light_s(self) -> float | None:
        """The time from the event until a lamp has first followed its sensor."""
        return min((visit.entered_s + visit.wait_s for visit in self.visits if visit.wait_s is not None), default=None)

    @property
    def heard_visits(self) -> list[Visit]:
        """The visits since the first read request, which shows that the system is on the line."""
        if self.first_read_s is None:
            return []
        return [visit for visit in self.visits if visit.entered_s >= self.first_read_s]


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
    for (event, _), rounds in sorted(recoveries.items()):
        if event == "boot":
            parts.append(_by_process(rounds))
    others = [
        (title, str(case), str(len(values)), _spread(values)) for (title, case), values in sorted(figures.items())
    ]
    return "\n\n".join([*parts, table(("figure", "case", "rounds", "value"), others)])


def percentile(values: Sequence[float], percent: int) -> float | None:
    """Return the smallest value that this share of all does not exceed."""
    return sorted(values)[math.ceil(len(values) * percent / 100) - 1] if values else None


def _row(rounds: Sequence[Recovery]) -> dict[str, str]:
    over = "" if all(result.is_settled for result in rounds) else "over "
    visits = [visit for result in rounds for visit in result.visits]
    heard_visits = [visit for result in rounds for visit in result.heard_visits]
    return {
        "event": rounds[0].event,
        "case": str(rounds[0].case),
        "rounds": str(len(rounds)),
        "first read, s": _spread(result.first_read_s for result in rounds),
        "first light, s": _spread(result.first_light_s for result in rounds),
        "settled, s": over + _spread(result.seconds for result in rounds),
        "CPU, s": over + _spread(sum(result.cpu_s.values()) for result in rounds),
        "memory, MB": _spread(sum(result.memory_mb.values()) for result in rounds),
        "lamp, median, s": _wait(visits, 50),
        "95th percentile": _wait(visits, 95),
        "the same after the first read": _wait(heard_visits, 95),
        "left in the dark": f"{sum(visit.wait_s is None for visit in visits)} of {len(visits)}",
        "telegrams a second": _spread(result.telegrams_per_s for result in rounds),
        "connections": _spread(result.connections for result in rounds),
    }


def _by_process(rounds: Sequence[Recovery]) -> str:
    rows = []
    for name in sorted(rounds[0].cpu_s):
        cpu_s = _spread(result.cpu_s.get(name) for result in rounds)
        memory_mb = _spread(result.memory_mb.get(name) for result in rounds)
        rows.append((name, cpu_s, memory_mb))
    return table((f"process of {rounds[0].case}", "CPU, s", "memory, MB"), rows)


def _wait(visits: Sequence[Visit], percent: int) -> str:
    wait_s = percentile([math.inf if visit.wait_s is None else visit.wait_s for visit in visits], percent)
    return "no light" if wait_s == math.inf else _spread([wait_s])


def _spread(values: Iterable[float | None]) -> str:
    known = [value for value in values if value is not None]
    if not known:
        return "-"
    median = number(statistics.median(known))
    return median if min(known) == max(known) else f"{median} ({number(min(known))} to {number(max(known))})"
