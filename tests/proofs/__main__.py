"""Run the named shards of the proofs, or all that the next release still needs."""

from __future__ import annotations

import argparse
import sys

from distribution.commands import ROOT, BuildError
from distribution.shards import due_shards, proofs_by_shard, read_results, read_shards, shards_for_change
from tests.proofs.running import run_shard
from tests.support.history import has_history

BUDGET_MINUTES = 30


def main() -> int:
    parser = argparse.ArgumentParser(prog="make proofs", description=__doc__)
    parser.add_argument("shards", nargs="*", metavar="SHARD")
    parser.add_argument("--list", action="store_true", help="only print the shards that are due, and why")
    parser.add_argument("--since", metavar="COMMIT", help="only print the shards that cover the work since then")
    args = parser.parse_args()
    shards = {shard.name: shard for shard in read_shards(ROOT)}
    if unknown := set(args.shards) - set(shards):
        raise ValueError(f"no shard is named {min(unknown)}; choose from {', '.join(shards)}")
    if not has_history():
        raise ValueError("some proofs build earlier releases, so they need a full clone")

    print("collecting the proofs", file=sys.stderr)
    proofs = proofs_by_shard(ROOT)
    if args.since or args.list:
        print_shards(shards_for_change(ROOT, proofs, args.since) if args.since else due_shards(ROOT, proofs))
        return 0

    names = args.shards or list(due_shards(ROOT, proofs))
    rows = []
    for name in names:
        result = run_shard(ROOT, shards[name], proofs[shards[name]])
        remark = f", over its budget of {BUDGET_MINUTES}" if result.minutes > BUDGET_MINUTES else ""
        rows.append(f"{name:20} {result.outcome} after {result.minutes:.0f} min{remark}")
    due = due_shards(ROOT, proofs)
    print("\n== summary", *rows, f"still to pass before a release: {', '.join(due) or 'none'}", sep="\n")
    return 0 if set(names).isdisjoint(due) else 1


def print_shards(reasons: dict[str, str]) -> None:
    """Print each shard with the duration of its last run, if that is known, and the reason to run it."""
    results = read_results(ROOT)
    for name, reason in reasons.items():
        minutes = results[name].minutes
        duration = f"{minutes:.0f} min" if minutes else ""
        print(f"{name:20} {duration:>7}  {reason}")
    print(f"next, as root: make proofs SHARDS='{' '.join(reasons)}'" if reasons else "no shard needs to run")


if __name__ == "__main__":
    try:
        sys.exit(main())
    except (BuildError, ValueError) as error:
        sys.exit(f"make proofs: {error}")
    except KeyboardInterrupt:
        sys.exit("make proofs: interrupted; run it again to go on")
