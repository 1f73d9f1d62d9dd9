"""Partition, pause, kill and restore real nodes under load, then check the clients' history.

The seed determines the load and the faults, but timing differs between runs. If a law is violated, the folder with the
history and the nodes' logs, stores and dumps is kept.
"""

from __future__ import annotations

import random
import shutil
import tempfile
from argparse import ArgumentParser
from functools import partial
from pathlib import Path
from typing import Final

from kvnode.testing.console import command_parser, run_in, say
from kvnode.testing.processes import ProcessError

from .namespaces import why_not
from .network import NetworkError
from .networks import KINDS
from .run import Config, torture

RETURNS_PER_MINUTE: Final = 6


def main(argv: list[str] | None = None) -> int:
    """Run the command. Return 0 if all laws held, 1 if not, or 2 if the test could not run."""
    args = _parser().parse_args(argv)
    config = Config(
        seed=args.seed,
        nodes=args.nodes,
        kills=args.kills,
        seconds=args.minutes * 60,
        clients_per_node=args.clients,
        network=args.network,
        returns=round(args.minutes * RETURNS_PER_MINUTE) if args.returns is None else args.returns,
        secured=not args.insecure,
    )
    if args.network == "auto" and why_not() is not None:
        say(f"no namespaces: {why_not()}")
    folder = Path(tempfile.mkdtemp(prefix="kv-torture-")) if args.folder is None else args.folder
    folder.mkdir(parents=True, exist_ok=True)
    if any(folder.iterdir()):
        say(f"{folder} is not empty: stores from an earlier run would distort the result; use a new folder")
        return 2
    report = run_in(folder, partial(torture, config), NetworkError, ProcessError)
    if report is None:
        return 2
    for line in report.lines():
        say(line)
    if report.violations:
        say(f"kept: {folder}")
    elif args.folder is None:
        shutil.rmtree(folder)
    return 1 if report.violations else 0


def _parser() -> ArgumentParser:
    parser = command_parser("tests.harness.torture", __doc__)
    parser.add_argument("--seed", type=int, default=random.SystemRandom().randrange(1_000_000), help="default: random")
    parser.add_argument("--nodes", type=int, default=5, help="number of nodes (default: %(default)s)")
    parser.add_argument("--kills", type=int, default=50, help="total number of kills (default: %(default)s)")
    returns = f"aimed kills, restored backups, new disks and new addresses (default: {RETURNS_PER_MINUTE} a minute)"
    parser.add_argument("--returns", type=int, help=returns)
    parser.add_argument("--insecure", action="store_true", help="do not secure the cluster")
    parser.add_argument("--minutes", type=float, default=5.0, help="duration of the load (default: %(default)s)")
    parser.add_argument("--clients", type=int, default=2, help="clients per node (default: %(default)s)")
    parser.add_argument("--network", choices=KINDS, default="auto", help="network implementation (default: auto)")
    parser.add_argument("--folder", type=Path, help="run in this folder, and keep all files")
    return parser


if __name__ == "__main__":
    raise SystemExit(main())
