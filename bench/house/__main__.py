"""The command: ``python -m bench.house``."""

from __future__ import annotations

import argparse
import shutil
import statistics
import sys
import tempfile
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Final

import uvloop

from bench.bytecode import compile_kvnode
from bench.house.field import FieldBuses
from bench.house.job import Job
from bench.house.kv import Compact, Kv, TwoHosts
from bench.house.measure import Figures, measure
from bench.house.others import HomeAssistant, NodeRed
from bench.house.system import System
from bench.report import number, table
from bench.server import Missing

REFERENCE: Final = "home-assistant"
SYSTEMS: Final[dict[str, Callable[[Job, Path], System]]] = {
    "kvnode": Kv,
    "compact": Compact,
    "two-hosts": TwoHosts,
    "field-buses": FieldBuses,
    REFERENCE: HomeAssistant,
    "node-red": NodeRed,
}
ROWS: Final[dict[str, Callable[[Figures], float | None]]] = {
    "CPU for each message, ms": lambda one: 1000 * sum(one.load.cpu_s.values()) / one.messages,
    "motion to command, median, ms": lambda one: 1000 * statistics.median(one.reactions_s),
    "motion to command, 99th percentile, ms": lambda one: 1000 * statistics.quantiles(one.reactions_s, n=100)[-1],
    "bytes to disk for each message": lambda one: one.checkpointed_bytes / one.messages,
    "the same without the checkpoint": lambda one: one.load.disk_bytes / one.messages,
    "CPU at rest, % of a core": lambda one: 100 * sum(one.rest.cpu_s.values()) / one.rest_s,
    "memory (PSS), MB": lambda one: one.memory_mb,
    "start to first reaction, s": lambda one: one.start_s,
    "points recorded of one sensor": lambda one: one.recorded,
}


def main() -> int:
    """Measure, and print the tables."""
    parser = argparse.ArgumentParser(prog="python -m bench.house", description="Run one house on several systems.")
    parser.add_argument("--systems", nargs="+", choices=list(SYSTEMS), metavar="SYSTEM", help=", ".join(SYSTEMS))
    parser.add_argument("--seconds", type=float, default=180, help="the length of the readings (default 180)")
    parser.add_argument("--times", type=int, default=1, help="multiply the devices and the messages by this")
    options = parser.parse_args()
    job = Job(Job.devices * options.times, Job.per_second * options.times)
    compile_kvnode()
    folder = Path(tempfile.mkdtemp(prefix="kv-", dir="/var/tmp"))  # /tmp may be in memory
    systems = {}
    for place, name in enumerate(options.systems or SYSTEMS):
        (folder / str(place)).mkdir()
        try:
            systems[name] = SYSTEMS[name](job, folder / str(place))
        except Missing as error:
            _say(f"bench: {name} is left out: {error}")
    _say(f"the logs are in {folder} until the run has succeeded")
    figures = uvloop.run(measure(systems, job, options.seconds, _say))
    shutil.rmtree(folder)
    print(_comparison(figures), _processes(figures), sep="\n\n")
    return 0


def _say(text: str) -> None:
    sys.stderr.write(f"{text}\n")


def _comparison(figures: Mapping[str, Figures]) -> str:
    """Tabulate all figures, each with its ratio to Home Assistant's."""
    rows = []
    for title, read in ROWS.items():
        reference = read(figures[REFERENCE]) if REFERENCE in figures else None
        cells = [_cell(read(one), None if name == REFERENCE else reference) for name, one in figures.items()]
        rows.append((title, *cells))
    return table(("the house", *figures), rows)


def _cell(value: float | None, reference: float | None) -> str:
    if value is None:
        return "-"
    return f"{number(value)} ({value / reference:.2f}x)" if reference else number(value)


def _processes(figures: Mapping[str, Figures]) -> str:
    rows = (
        (name, process, f"{1000 * seconds / one.messages:.3f}", f"{100 * one.rest.cpu_s[process] / one.rest_s:.3f}")
        for name, one in figures.items()
        for process, seconds in one.load.cpu_s.items()
    )
    return table(("system", "process", "CPU for each message, ms", "CPU at rest, %"), rows)


if __name__ == "__main__":
    sys.exit(main())
