"""The CPU time of a listing under writes, and of writes without a reader: ``python -m bench.listing``.

One node holds 100 000 values. During each listing, the reader overwrites ten values for every thousand that it gets.
Each figure is the least of several rounds.
"""

from __future__ import annotations

import random
import time
from collections.abc import Awaitable, Callable
from typing import Final

import uvloop

from bench.nodes import VALUE, folder
from kvnode.cli.benchmark.timing import cpu_s
from kvnode.client import Client, Put, connect
from kvnode.testing.processes import NodeProcess

VALUES: Final = 100_000
ROUNDS: Final = 7
SINGLE_WRITES: Final = 10_000
LISTINGS: Final = 5


def _put(number: int) -> Put:
    return Put(("store", f"k{number:06}"), VALUE)


async def _write_all(kv: Client) -> int:
    for first in range(0, VALUES, 500):
        await kv.batch([_put(number) for number in range(first, first + 500)], ack="memory")
    return VALUES


async def _write_singly(kv: Client) -> int:
    for number in range(SINGLE_WRITES):
        await kv.set(_put(number).path, VALUE, ack="memory")
    return SINGLE_WRITES


async def _list_under_writes(kv: Client) -> int:
    numbers = random.Random(1)
    count = 0
    for _ in range(LISTINGS):
        async with kv.tree("store") as rows:
            async for _row in rows:
                count += 1
                if count % 1_000 == 0:
                    await kv.batch([_put(numbers.randrange(VALUES)) for _ in range(10)], ack="memory")
    return count


async def _measure(node: NodeProcess) -> None:
    jobs: dict[str, Callable[[Client], Awaitable[int]]] = {
        "writes in batches": _write_all,
        "single writes": _write_singly,
        "listing under writes": _list_under_writes,
    }
    async with connect(node.address) as kv:
        for name, job in jobs.items():
            client_us = []
            node_us = []
            for _ in range(ROUNDS):
                client_before = time.process_time()
                node_before = cpu_s(node.pid)
                count = await job(kv)
                client_us.append((time.process_time() - client_before) / count * 1e6)
                node_us.append((cpu_s(node.pid) - node_before) / count * 1e6)
            print(f"{name:22} CPU µs for each value: client {min(client_us):6.2f}, node {min(node_us):6.2f}")


def main() -> None:
    """Run the benchmark."""
    with folder() as where, NodeProcess("a", where) as node:
        uvloop.run(_measure(node))


if __name__ == "__main__":
    main()
