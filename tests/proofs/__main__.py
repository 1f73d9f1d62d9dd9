"""Run the named shards of the proofs, or all that have not passed since the latest release."""

from __future__ import annotations

import argparse
import sys
import time

from distribution.commands import ROOT, BuildError
from distribution.shards import due_shards, proofs_by_shard, read_shards
from tests.proofs.running import run_shard
from tests.support.history import has_history

BUDGET_MINUTES = 30


def main() -> int:
    shards = {shard.name: shard for shard in read_shards(ROOT)}
    parser = argparse.ArgumentParser(prog="make proofs", description=__doc__)
    parser.add_argument("shards", nargs="*", metavar="SHARD")
    names = parser.parse_args().shards
    if unknown := set(names) - set(shards):
        raise ValueError(f"no shard is named {min(unknown)}; choose from {', '.join(shards)}")
    if not has_history():
        raise ValueError("some proofs build earlier releases, so they need a full clone")

    proofs = proofs_by_shard(ROOT)
    names = names or due_shards(ROOT, proofs)
    rows = []
    for name in names:
        began = time.monotonic()
        result = run_shard(ROOT, shards[name], proofs[name])
        minutes = (time.monotonic() - began) / 60
        remark = f", over its budget of {BUDGET_MINUTES}" if minutes > BUDGET_MINUTES else ""
        rows.append(f"{name:20} {result.outcome} after {minutes:.0f} min{remark}")
    due = due_shards(ROOT, proofs)
    print("\n== summary", *rows, f"still to pass before a release: {', '.join(due) or 'none'}", sep="\n")
    return 0 if set(names).isdisjoint(due) else 1


if __name__ == "__main__":
    try:
        sys.exit(main())
    except (BuildError, ValueError) as error:
        sys.exit(f"make proofs: {error}")
    except KeyboardInterrupt:
        sys.exit("make proofs: interrupted; run it again to go on")
