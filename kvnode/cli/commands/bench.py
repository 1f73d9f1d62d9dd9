"""``kv bench``: measure a cluster's performance from this machine."""

from __future__ import annotations

import secrets
from contextlib import asynccontextmanager
from importlib.util import find_spec
from typing import TYPE_CHECKING, Any, Final

import anyio
import asyncclick as click

from kvnode.cli.arguments.rows import ack_option
from kvnode.cli.command import command
from kvnode.cli.connecting import session as sessions
from kvnode.cli.console import Console
from kvnode.cli.output.progress import Progress
from kvnode.cli.output.render import Output
from kvnode.cli.output.table import print_rows
from kvnode.cli.settings import GlobalOptions
from kvnode.core.path import Path
from kvnode.data.system.after_loop import AfterLoop

if TYPE_CHECKING:
    from collections.abc import AsyncIterator

    from kvnode.cli.benchmark.kv import KvStore
    from kvnode.cli.benchmark.measures import Measure, Sizes
    from kvnode.cli.benchmark.timing import Sample
    from kvnode.client import Client

FULL: Final = 5
QUICK: Final = 100
"""Divisors for the operation counts of the project's own benchmarks."""
NAME: Final = "kv-bench"
CLEAN_UP_S: Final = 60.0


@command(
    "bench",
    examples=(
        "kv bench",
        "kv bench --node 127.0.0.1:27590 --far 127.0.0.1:27591",
        "kv bench --quick --ack memory --format jsonl",
    ),
)
@click.option("--far", metavar="HOST:PORT|unix:PATH", help="Connect the watcher to this node of the cluster.")
@ack_option
@click.option("--quick", is_flag=True, help="Run fewer operations, for a rough estimate.")
async def bench(console: Console, far: str | None, ack: str, quick: bool) -> AfterLoop:
    """Measure the latency and throughput of a node, as seen by a client on this machine.

    Values are written to a temporary subtree, kv-bench-ID, which is deleted at the end. A watcher connects to --far
    (default: the same node). The run takes a few seconds and keeps the nodes busy. CPU is this client's time per
    operation, in microseconds. See docs/reference/performance.md for figures to compare with.
    """
    return AfterLoop(lambda: _run(console, far, ack, QUICK if quick else FULL))


def _run(settings: GlobalOptions, far: str | None, ack: str, divisor: int) -> int:
    """Run the benchmarks on the same kind of event loop as a node, if it is installed."""
    from kvnode.cli.benchmark.measures import Sizes

    uvloop = find_spec("uvloop") is not None
    anyio.run(_bench, settings, far, ack, Sizes().divided(divisor), backend_options={"use_uvloop": uvloop})
    return 0


async def _bench(settings: GlobalOptions, far: str | None, ack: str, sizes: Sizes) -> None:
    from kvnode.cli.benchmark.kv import KvStore

    root = Path((f"{NAME}-{secrets.token_hex(4)}",))
    async with sessions.open_node(settings.node, settings) as link:
        client = link.client
        near = KvStore(client, root, ack)
        async with _other(client, far, settings) as other, _cleared(near):
            out = Output(settings.format)
            if out.human:
                out.line(f"writes at {client.node}, acknowledged at level {ack}; watcher at {other.node}")
            found = await _measured(near, KvStore(other, root, ack), sizes)
            print_rows(out, ("MEASURE", "VALUE", "CPU"), [(_cells(*one), _row(*one)) for one in found])


@asynccontextmanager
async def _other(client: Client, far: str | None, settings: GlobalOptions) -> AsyncIterator[Client]:
    """Yield the client for the watcher."""
    if far is None:
        yield client
        return
    async with sessions.open_node(far, settings) as other:
        yield other.client


@asynccontextmanager
async def _cleared(store: KvStore) -> AsyncIterator[None]:
    """Delete the benchmark's data when the block ends, even on failure."""
    try:
        yield
    finally:
        with anyio.move_on_after(CLEAN_UP_S, shield=True):
            await store.clear()


async def _measured(near: KvStore, far: KvStore, sizes: Sizes) -> list[tuple[Measure, Sample]]:
    from kvnode.cli.benchmark.measures import BULK, FAST, Bench
    from kvnode.cli.benchmark.timing import Stopwatch

    measures = (*FAST, *BULK)
    found = []
    with Progress(len(measures)) as progress:
        for done, measure in enumerate(measures):
            progress.show(measure.title, done)
            found.append((measure, await measure.run(Bench(near, far, Stopwatch({}), sizes))))
    return found


def _cells(measure: Measure, sample: Sample) -> tuple[str, ...]:
    unit = "a second" if measure.unit == "/s" else measure.unit
    return measure.title, f"{_digits(sample.value)} {unit}", f"{_digits(sample.cpu_total_us)} us"


def _digits(value: float) -> str:
    """Format a number with three significant digits, or its whole integer part."""
    return f"{value:.0f}" if value >= 100 else f"{value:.3g}"


def _row(measure: Measure, sample: Sample) -> dict[str, Any]:
    return {
        "measure": measure.name,
        "title": measure.title,
        "value": sample.value,
        "unit": measure.unit,
        "operations": sample.operations,
        "client_cpu_us": sample.cpu_total_us,
    }
