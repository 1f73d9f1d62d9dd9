"""The command: ``python -m bench.features``, see its ``--help``."""

from __future__ import annotations

import argparse
import logging
import os
import re
import subprocess
import sys
import tempfile
from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import ExitStack
from itertools import product
from pathlib import Path
from typing import Final

import bench
from bench.bytecode import compile_kvnode
from bench.compare import load_average
from bench.features import agents, edits, house, series, topics, values
from bench.features.trial import KVNODE, SIZES, Group, Job, Trial
from bench.report import table
from bench.server import Missing

GROUPS: Final = (
    edits.EDITS,
    house.HOUSE,
    agents.CONVERTING,
    agents.CALENDAR,
    agents.INVENTORY,
    series.IMPORTING,
    series.QUERYING,
    values.WRITING,
    values.READING,
    values.ONE_AT_A_TIME,
    topics.TOPICS,
    topics.DISCOVERY,
)
HEADINGS: Final = ("row", "size", "kvnode", "rival", "ratio", "largest shares")
SHARES: Final = 3


def measure(
    group: Group, system: str, jobs: dict[str, Job], count: int, given: argparse.Namespace
) -> dict[str, Counter[str]]:
    """Start a system, and return the cost of each job in its cheapest round."""
    costs: dict[str, list[Counter[str]]] = {name: [] for name in jobs}
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="kvnode-bench-")))
        trial = Trial(count, given.seed, folder, stack)
        running = group.systems[system](trial)
        for _, (name, job) in product(range(given.rounds), jobs.items()):
            job(running)
            costs[name].append(trial.cost)
            print(f"{name}, {count} {group.unit}, {system}: {trial.cost.total():.2f} s", file=sys.stderr)
    return {name: min(rounds, key=Counter.total) for name, rounds in costs.items()}


def lines_of(group: Group, count: int, given: argparse.Namespace) -> Iterator[Sequence[str]]:
    """Measure the chosen rows of a group at one size, and yield their lines of the table."""
    rows = [row for row in group.rows if any(re.search(pattern, row.name) for pattern in given.rows)]
    if not rows:
        return
    costs = measure(group, KVNODE, {row.name: row.job for row in rows}, count, given)
    rival = next((system for system in group.systems if system != KVNODE), "")
    rival_jobs = {row.name: row.rival_job for row in rows if row.rival_job}
    rival_costs = {}
    if rival_jobs and not given.alone:
        try:
            rival_costs = measure(group, rival, rival_jobs, count, given)
        except Missing as missing:
            print(f"{rival} is left out: {missing}", file=sys.stderr)
    for name, cost in costs.items():
        comparison = ("", "")
        if name in rival_costs:
            rival_s = rival_costs[name].total()
            comparison = (f"{rival} {rival_s:.3f}", f"{cost.total() / rival_s:.1f}")
        shares = ", ".join(f"{process} {seconds:.2f}" for process, seconds in cost.most_common(SHARES))
        yield (name, f"{count} {group.unit}", f"{cost.total():.3f}", *comparison, shares)


def in_checkout(checkout: Path, arguments: Sequence[str]) -> int:
    """Run this benchmark with the kvnode of another source tree."""
    with tempfile.TemporaryDirectory(prefix="kvnode-bench-") as folder:
        Path(folder, "bench").symlink_to(Path(bench.__file__).parent)
        variables = {**os.environ, "PYTHONPATH": f"{checkout}{os.pathsep}{checkout / 'agents'}"}
        command = [sys.executable, "-m", "bench.features", *arguments, "--checkout="]
        return subprocess.call(command, cwd=folder, env=variables)


def main(arguments: Sequence[str]) -> int:
    """Measure, and print a table."""
    names = "; ".join(row.name for group in GROUPS for row in group.rows)
    parser = argparse.ArgumentParser(prog="python -m bench.features", epilog=f"The rows are: {names}.")
    parser.add_argument("rows", nargs="*", default=[""], metavar="ROW", help="a regular expression; default: all rows")
    parser.add_argument("--sizes", nargs="+", choices=SIZES, default=SIZES)
    parser.add_argument("--seed", type=int, default=int.from_bytes(os.urandom(2)), help="for the inputs")
    parser.add_argument("--rounds", type=int, default=1, help="report the cheapest of this many")
    parser.add_argument("--alone", action="store_true", help="leave out the rivals")
    parser.add_argument("--checkout", metavar="TREE", help="measure the kvnode in this source tree")
    given = parser.parse_args(arguments)
    if given.checkout:
        return in_checkout(Path(given.checkout).resolve(), arguments)
    logging.disable(logging.WARNING)  # of the simulated buses
    compile_kvnode()
    lines: list[Sequence[str]] = []
    for group in GROUPS:
        for size in given.sizes:
            lines += lines_of(group, group.counts[SIZES.index(size)], given)
    if not lines:
        parser.error("no row matches; see --help")
    order = list(dict.fromkeys(name for name, *_ in lines))
    lines.sort(key=lambda line: order.index(line[0]))
    print(f"seed {given.seed}, load {load_average()}; CPU seconds of the caller and all servers\n")
    print(table(HEADINGS, lines))
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
