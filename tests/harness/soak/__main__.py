"""Run nodes under steady load with churn, and check that nothing grows.

Samples each node's memory, descriptors, threads, store size, tombstones and latency, writes them to a CSV file, and
reports whether each stayed flat. The limits are in tests/harness/soak/verdicts.py. Longer runs detect slower leaks.
"""

from __future__ import annotations

import shutil
import tempfile
from argparse import ArgumentParser
from functools import partial
from pathlib import Path

from kvnode.client import KvError
from kvnode.testing.console import command_parser, run_in, say
from kvnode.testing.processes import ProcessError

from .run import SoakPlan, soak, write_csv

LEAST_NODES = 2


def main(argv: list[str] | None = None) -> int:
    """Run the command. Return 0 if everything stayed flat, 1 if something grew, or 2 if the test could not run."""
    args = _parser().parse_args(argv)
    plan = SoakPlan(load_s=args.hours * 3600 + args.minutes * 60, nodes=args.nodes, rate=args.rate)
    if plan.load_s <= 0 or plan.nodes < LEAST_NODES or plan.rate <= 0:
        say("soak: needs a duration (--minutes or --hours), at least two nodes, and a rate above 0")
        return 2
    folder = Path(tempfile.mkdtemp(prefix="kv-soak-"))
    report = run_in(folder, partial(soak, plan), KvError, ProcessError, OSError)
    if report is None:
        return 2
    write_csv(report.rows, args.csv)
    for line in report.lines():
        say(line)
    say(f"{'flat' if report.is_flat else 'NOT FLAT'}; measurements in {args.csv}")
    if report.is_flat:
        shutil.rmtree(folder)
    else:
        say(f"kept: {folder}")
    return 0 if report.is_flat else 1


def _parser() -> ArgumentParser:
    parser = command_parser("tests.harness.soak", __doc__)
    parser.add_argument("--hours", type=float, default=0.0, help="duration of load and churn")
    parser.add_argument("--minutes", type=float, default=0.0, help="added to --hours")
    parser.add_argument("--nodes", type=int, default=3, help="node count; one is restarted (default: %(default)s)")
    parser.add_argument("--rate", type=float, default=60.0, help="total calls per second (default: %(default)s)")
    parser.add_argument("--csv", type=Path, default=Path("soak.csv"), help="output file (default: %(default)s)")
    return parser


if __name__ == "__main__":
    raise SystemExit(main())
