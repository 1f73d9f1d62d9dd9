"""Writes that wait for other nodes, beside etcd and an older kvnode: ``python -m bench.ack_levels [TREE ...]``.

All clusters stay up and take short turns in random order, so that a change in the machine's speed affects them alike.
"""

from __future__ import annotations

import argparse
import random
from collections.abc import Sequence
from contextlib import AsyncExitStack
from functools import partial
from pathlib import Path
from typing import Final

import uvloop

from bench import report
from bench.bytecode import compile_kvnode
from bench.cluster import System, running
from bench.compare import Results
from bench.systems import system
from bench.systems.kv import KvAll, KvPeer
from bench.wires import Wires
from kvnode.cli.benchmark.measures import FAST, Bench, Sizes
from kvnode.cli.benchmark.timing import Stopwatch

MEASURES: Final = [measure for measure in FAST if measure.name in ("put-1", "put-64", "batch")]
SIZES: Final = Sizes(one=200, many=1_500)
"""Each turn takes about half a second."""


class OtherTree(KvPeer):
    """The nodes of another source tree, with the client of this one."""

    def __init__(self, tree: Path, folder: Path, wires: Wires | None) -> None:
        super().__init__(folder, wires)
        self._tree: Final = tree

    def _command(self, node: int, name: str, peers: Sequence[int]) -> list[str]:
        return ["env", f"--chdir={self._tree}", *super()._command(node, name, peers)]


async def take_turns(systems: dict[str, System], rounds: int) -> Results:
    """Run every measure on every system in each round."""
    results = Results({})
    async with AsyncExitStack() as stack:
        benches = {}
        for name, make in systems.items():
            cluster = await stack.enter_async_context(running(make))
            store = await stack.enter_async_context(cluster.store(0))
            stopwatch = Stopwatch({server.name: server.pid for server in cluster.servers})
            benches[name] = Bench(near=store, far=store, watch=stopwatch, sizes=SIZES)
        for _ in range(rounds):
            results.rounds.append({name: {} for name in systems})
            for measure in MEASURES:
                for name in random.sample(list(systems), len(systems)):
                    results.rounds[-1][name][measure.name] = await measure.run(benches[name])
    return results


def main() -> None:
    """Print the tables."""
    parser = argparse.ArgumentParser(prog="python -m bench.ack_levels", description=__doc__)
    parser.add_argument("trees", nargs="*", type=Path, metavar="TREE", help="another source tree of kvnode")
    parser.add_argument("--rounds", type=int, default=9)
    options = parser.parse_args()
    systems: dict[str, System] = {KvPeer.name: KvPeer, KvAll.name: KvAll, "etcd": system("etcd")}
    systems |= {tree.name: partial(OtherTree, tree) for tree in options.trees}
    compile_kvnode()
    print(report.tables(uvloop.run(take_turns(systems, options.rounds)), list(systems)))


if __name__ == "__main__":
    main()
