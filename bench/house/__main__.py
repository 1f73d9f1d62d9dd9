"""The command: ``python -m bench.house``."""

from __future__ import annotations

import argparse
import os
import shutil
import statistics
import sys
import tempfile
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import Final

import uvloop

from bench.house.field import FieldBuses
from bench.house.installation import RELEASE, install_commit, install_working_tree, python_build
from bench.house.installed import Installed
from bench.house.job import Job
from bench.house.kv import Kv, TwoHosts
from bench.house.measure import Figures, measure
from bench.house.others import HomeAssistant, NodeRed
from bench.house.system import System
from bench.report import number, table
from bench.server import Missing

REFERENCE: Final = "home-assistant"
OURS: Final[dict[str, type[Kv]]] = {
    "installed": Installed,
    "kvnode": Kv,
    "two-hosts": TwoHosts,
    "field-buses": FieldBuses,
}
OTHERS: Final[dict[str, Callable[[Job, Path], System]]] = {REFERENCE: HomeAssistant, "node-red": NodeRed}
SYSTEMS: Final = (*OURS, *OTHERS)
ROWS: Final[dict[str, Callable[[Figures], float | None]]] = {
    "CPU for each message, ms": lambda one: 1000 * sum(one.load.cpu_s.values()) / one.messages,
    "motion to command, median, ms": lambda one: 1000 * statistics.median(one.reactions_s),
    "motion to command, 99th percentile, ms": lambda one: 1000 * statistics.quantiles(one.reactions_s, n=100)[-1],
    "bytes to disk for each message": lambda one: one.load.disk_bytes / one.messages,
    "written by a clean stop, kB": lambda one: one.stop_kb,
    "CPU at rest, % of a core": lambda one: 100 * sum(one.rest.cpu_s.values()) / one.rest_s,
    "memory (PSS), MB": lambda one: one.memory_mb,
    "start to first reaction, s": lambda one: one.start_s,
    "points recorded of one sensor": lambda one: one.recorded,
}


def main() -> int:
    """Measure, and print the tables."""
    parser = argparse.ArgumentParser(prog="python -m bench.house", description="Run one house on several systems.")
    parser.add_argument("--systems", nargs="+", choices=SYSTEMS, metavar="SYSTEM", help=", ".join(SYSTEMS))
    parser.add_argument("--seconds", type=float, default=180, help="the length of the readings (default 180)")
    parser.add_argument("--times", type=int, default=1, help="multiply the devices and the messages by this")
    parser.add_argument("--baseline", nargs="+", default=[], metavar="COMMIT", help="also run kvnode as it was then")
    options = parser.parse_args()
    if not RELEASE.is_installed:
        parser.error("kvnode runs on Home Assistant's Python: run python -m tests.agents.hass.proof.install first")
    job = Job(Job.devices * options.times, Job.per_second * options.times)
    folder = Path(tempfile.mkdtemp(prefix="kv-", dir="/var/tmp"))  # /tmp may be in memory
    systems = {}
    for place, (name, make) in enumerate(_installed(options.systems or SYSTEMS, options.baseline).items()):
        (folder / str(place)).mkdir()
        try:
            systems[name] = make(job, folder / str(place))
        except Missing as error:
            _say(f"bench: {name} is left out: {error}")
    _say(f"the logs are in {folder} until the run has succeeded")
    figures = uvloop.run(measure(systems, job, options.seconds, _say))
    shutil.rmtree(folder)
    conditions = f"kvnode and Home Assistant on {python_build()}; load average {os.getloadavg()[0]:.2f}"
    print(conditions, _comparison(figures), _processes(figures), sep="\n\n")
    return 0


def _installed(names: Sequence[str], baselines: Sequence[str]) -> dict[str, Callable[[Job, Path], System]]:
    """Install kvnode, and return the constructors of the systems."""
    _say("installing kvnode")
    python = install_working_tree()
    systems = {name: partial(OURS[name], python=python) if name in OURS else OTHERS[name] for name in names}
    for place, commit in enumerate(baselines):
        former = install_commit(commit, f"kvnode-baseline-{place}")
        systems[commit] = partial(Kv, python=former)
        if "installed" in names:
            systems[f"installed@{commit}"] = partial(Installed, python=former)
    return systems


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
