"""Repeatedly kills one of three real nodes, damages its store and restarts it.

After each round, all nodes must converge without losing anything that the other two held. A seed determines each round,
as far as real processes allow. A failing round prints its seed, which you can pass to ``--seed``.
"""

from __future__ import annotations

import random
import sys
import tempfile
import time
from collections.abc import Awaitable, Callable, Mapping
from contextlib import ExitStack
from pathlib import Path
from random import Random
from typing import Any, Final, Self, TypeVar

import anyio

from kvnode.client import Client, Del, Put, connect
from kvnode.testing.console import command_parser, say, timed_say
from kvnode.testing.processes import NodeProcess

from .damage import ALL_DAMAGE, Damage

ENTRIES: Final = 300
CHANGES: Final = 20
"""Writes, and half as many deletes, on the other nodes while one is down."""
WAIT_S: Final = 60.0
_POLL_S: Final = 0.05

T = TypeVar("T")
Shown = dict[str, tuple[Any, frozenset[Any]]]


class NotHealed(Exception):
    """The nodes did not converge on the expected data."""


def ask(node: NodeProcess, question: Callable[[Client], Awaitable[T]]) -> T:
    """Connect to a node, and return the result of one request."""

    async def main() -> T:
        async with connect(node.address, author="damage") as kv:
            return await question(kv)

    return anyio.run(main)


async def _tree(kv: Client) -> Shown:
    async with kv.tree("d") as rows:
        return {str(row.path): (row.value, row.dots) async for row in rows}


class Trial:
    """A mesh of three nodes in `folder`. Entering the context starts them and writes initial entries."""

    def __init__(self, folder: Path) -> None:
        a = NodeProcess("a", folder)
        b = NodeProcess("b", folder, peers=[a.address])
        c = NodeProcess("c", folder, peers=[a.address, b.address])
        self.nodes: Final = (a, b, c)
        self.expected: dict[str, int] = {}
        self._written = 0
        self._stack: Final = ExitStack()

    def __enter__(self) -> Self:
        with ExitStack() as started:
            for node in self.nodes:
                started.enter_context(node)
            self.until_healed()
            self._write(self.nodes[0], ENTRIES, 0, "all")
            self._stack.push(started.pop_all())
        return self

    def __exit__(self, *exception: object) -> None:
        self._stack.close()

    def round(self, damage: Damage, rng: Random, victim: NodeProcess | None = None) -> str:
        """Damage one node and wait for it to recover. Return a description of the damage. Raises NotHealed."""
        broken = victim or rng.choice(self.nodes)
        ask(broken, lambda kv: kv.compact())  # move the data from the log into the database
        self._write(broken, CHANGES, 0, "all")
        broken.kill()
        other = rng.choice([node for node in self.nodes if node is not broken])
        self._write(other, CHANGES, CHANGES // 2, "peer:1")
        did = damage(broken.data, rng)
        broken.start()
        self.until_healed()
        return f"{broken.name}: {did}"

    def _write(self, node: NodeProcess, sets: int, deletes: int, ack: str) -> None:
        """Add, replace and delete values in one batch."""
        gone = list(self.expected)[:deletes]
        for path in gone:
            del self.expected[path]
        puts: dict[str, int] = {}
        for _ in range(sets):
            self._written += 1
            puts[f"d.n{self._written * 7 % (2 * ENTRIES)}"] = self._written
        self.expected |= puts
        writes: list[Put | Del] = [Put(path, [number, "x" * 300]) for path, number in puts.items()]
        writes += [Del(path) for path in gone if path not in puts]
        ask(node, lambda kv: kv.batch(writes, ack=ack, timeout=WAIT_S))

    def until_healed(self) -> None:
        """Wait until all nodes hold the expected data. Raises NotHealed."""
        until = time.monotonic() + WAIT_S
        while why := self._difference():
            if time.monotonic() > until:
                raise NotHealed(why)
            time.sleep(_POLL_S)  # other processes can only be polled

    def _difference(self) -> str | None:
        trees = {node.name: ask(node, _tree) for node in self.nodes}
        for name, tree in trees.items():
            wrong = sorted(path for path in {*tree, *self.expected} if self._value(tree, path) != self._due(path))
            if wrong:
                first = wrong[0]
                return (
                    f"{name}: {len(wrong)} wrong, such as {first}: {self._value(tree, first)}, not {self._due(first)}"
                )
        if any(tree != trees[self.nodes[0].name] for tree in trees.values()):
            return "the values are equal, but their dots differ"
        return None

    def _value(self, tree: Shown, path: str) -> int | None:
        return tree[path][0][0] if path in tree else None

    def _due(self, path: str) -> int | None:
        return self.expected.get(path)


def main(argv: list[str] | None = None) -> int:
    """Run the command. Return 0 if the cluster recovered in every round."""
    parser = command_parser("tests.harness.damage_run", __doc__)
    parser.add_argument("--rounds", type=int, default=200, help="number of rounds (default: %(default)s)")
    parser.add_argument("--seed", type=int, default=random.SystemRandom().randrange(1_000_000), help="default: random")
    args = parser.parse_args(argv)
    progress = timed_say()
    with tempfile.TemporaryDirectory() as folder, Trial(Path(folder)) as trial:
        for seed in range(args.seed, args.seed + args.rounds):
            try:
                did = one_round(trial, seed, ALL_DAMAGE)
            except NotHealed as err:
                say(f"seed {seed}: {err}")
                return 1
            progress(f"seed {seed}: {did}")
    return 0


def one_round(trial: Trial, seed: int, kinds: Mapping[str, Damage]) -> str:
    """Run a round with the victim and damage chosen by `seed`. Raises NotHealed."""
    rng = Random(seed)
    name = rng.choice(sorted(kinds))
    return f"{name}: {trial.round(kinds[name], rng)}"


if __name__ == "__main__":
    sys.exit(main())
