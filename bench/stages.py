"""The stages of a benchmark round, each on a fresh cluster.

* *clients*: what clients of it see, with a thousand keys
* *bulk*: many keys: loading, reading all, the memory they take, restart
* *cut*: the last node is cut off while the first is written to
* *catch-up*: the last node starts again after it has missed many keys, a third of which were written twice
* *batches*: only the two measures of *clients* that write batches, so that many rounds take little time
"""

from __future__ import annotations

import asyncio
import random
import time
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Final

from bench.cluster import Cluster, until
from bench.pauses import PauseMeter
from kvnode.cli.benchmark.measures import BULK, FAST, LOAD_BATCH, Bench, Measure, Sizes
from kvnode.cli.benchmark.store import KEYS, Store
from kvnode.cli.benchmark.timing import DRAIN_S, Sample, Stopwatch, in_flight
from kvnode.transport.tasks import background_tasks

CUT_WRITES: Final = 10_000
"""Writes during a cut in a full run."""
CUT_S: Final = 6.0
"""The minimum length of a cut, which affects the nodes' reconnect back-off."""
REFUSED_S: Final = 3.0
"""On the isolated side, a write without acknowledgement after this time counts as refused."""
AGREE_S: Final = 15.0
"""The time that both sides get to agree after the cut has healed."""
POLL_S_PER_KEY: Final = 2e-6
"""Counting the keys is expensive for some systems, so a large catch-up is checked less often."""
DISPUTED: Final = 1
"""The key that both sides write."""
BATCHED: Final = [measure for measure in FAST if measure.name in ("batch", "watched")]

Record = Callable[[str, Sample], None]


@dataclass(frozen=True, slots=True)
class Stage:
    """A stage; `wired` if it cuts links."""

    name: str
    run: Callable[[Cluster, Sizes, Record], Awaitable[None]]
    wired: bool = False
    is_default: bool = True


async def clients(cluster: Cluster, sizes: Sizes, record: Record, measures: Sequence[Measure] = FAST) -> None:
    """Take the measures of few keys."""
    async with cluster.store(0) as near, cluster.store(-1) as far:
        await near.put_batch(range(KEYS))
        await asyncio.sleep(DRAIN_S)
        for measure in measures:
            record(measure.name, await measure.run(_bench(cluster, near, far, sizes)))


async def bulk(cluster: Cluster, sizes: Sizes, record: Record) -> None:
    """Load, memory, scan, restart."""
    before = cluster.servers[0].resident_bytes
    async with cluster.store(0) as near:
        bench = _bench(cluster, near, near, sizes)
        load, scan = BULK
        record(load.name, await load.run(bench))
        await cluster.until_holds(-1, sizes.load)
        grown = cluster.servers[0].resident_bytes - before
        record("memory", Sample(grown / sizes.load, sizes.load))
        record(scan.name, await scan.run(bench))
        if export := cluster.export(near):
            with bench.watch.span():
                came = await export
            record("export", await bench.watch.sample(came / bench.watch.wall_s, came))
    last = cluster.servers[-1]
    await last.stop()
    last.spawn()
    record("restart", Sample(await cluster.until_holds(-1, sizes.load), sizes.load))


async def cut(cluster: Cluster, sizes: Sizes, record: Record) -> None:
    """Cut the last node off, write, heal: how long, how many bytes, and do both sides agree?"""
    assert cluster.wires is not None
    count = max(CUT_WRITES * sizes.load // Sizes().load, 10)
    async with cluster.store(0) as near:
        await near.put_batch(range(KEYS))
        await cluster.until_holds(-1, KEYS)
        cluster.wires.cut(len(cluster.servers) - 1)
        heal_at = time.monotonic() + CUT_S
        accepted = await _write_both(cluster, near)
        await in_flight(lambda n: near.put_batch(_part(KEYS, count, n)), -(-count // LOAD_BATCH), 1)
        await asyncio.sleep(heal_at - time.monotonic())
        cluster.wires.heal()
        record("heal", Sample(await cluster.until_holds(-1, KEYS + count), count))
        record("heal-bytes", Sample(cluster.wires.bytes / count, count))
        record("both", Sample(float(accepted and await _agree(cluster, near)), 1))


async def catch_up(cluster: Cluster, sizes: Sizes, record: Record) -> None:
    """Let a node catch up with a churned store: how long, with what pauses at any node, and with how much memory?"""
    last = cluster.servers[-1]
    count = sizes.load + 1
    async with cluster.store(0) as near:
        await near.put(0)
        await cluster.until_holds(-1, 1)
        await last.stop()
        await until(lambda: _takes_a_write(near))
        keys = range(1, sizes.load)
        writes = [*keys, *random.Random(1).sample(keys, len(keys) // 3)]
        for start in range(0, len(writes), LOAD_BATCH):
            await near.put_batch(writes[start : start + LOAD_BATCH])
        await near.put(sizes.load)  # so that a replay of the log has all keys only at its end
    meters = [PauseMeter(cluster, node) for node in range(len(cluster.servers))]
    last.spawn()
    async with background_tasks() as tasks:
        for meter in meters:
            tasks.start_soon(meter.run)
        record("catch-up", Sample(await cluster.until_holds(-1, count, count * POLL_S_PER_KEY), count))
        await asyncio.sleep(DRAIN_S)
    record("pause", Sample(1000 * max(meter.wall_s for meter in meters), count))
    if cluster.has_one_loop:
        record("pause-cpu", Sample(1000 * max(meter.cpu_s for meter in meters), count))
    record("peak", Sample(last.peak_bytes / 1e6, count))
    await last.stop()
    last.spawn()
    await cluster.until_holds(-1, count, count * POLL_S_PER_KEY)
    record("rest", Sample(last.resident_bytes / 1e6, count))


async def _takes_a_write(store: Store) -> bool:
    """Try a write. A system with a leader may have to elect another one first."""
    async with asyncio.timeout(REFUSED_S):
        await store.put(DISPUTED, "near")
    return True


def _part(start: int, count: int, number: int) -> range:
    low = start + number * LOAD_BATCH
    return range(low, min(low + LOAD_BATCH, start + count))


async def _write_both(cluster: Cluster, near: Store) -> bool:
    """Write different values to one key on both sides. Return whether both accepted."""
    await until(lambda: _takes_a_write(near))
    try:
        async with asyncio.timeout(REFUSED_S), cluster.store(-1) as far:
            await far.put(DISPUTED, "far")
    except Exception:  # whatever the client of that system says: it was not acknowledged
        return False
    return True


async def _agree(cluster: Cluster, near: Store) -> bool:
    give_up = time.monotonic() + AGREE_S
    async with cluster.store(-1) as far:
        while (await near.get(DISPUTED)) != (await far.get(DISPUTED)):
            if time.monotonic() > give_up:
                return False
            await asyncio.sleep(0.1)
    return True


def _bench(cluster: Cluster, near: Store, far: Store, sizes: Sizes) -> Bench:
    return Bench(near, far, Stopwatch({server.name: server.pid for server in cluster.servers}), sizes)


@dataclass(frozen=True, slots=True)
class Row:
    """A row of the table; like a :class:`Measure`, which it is for those that a client alone can take."""

    name: str
    title: str
    unit: str
    more_is_better: bool


def _row(measure: Measure) -> Row:
    return Row(measure.name, measure.title, measure.unit, measure.more_is_better)


STAGES: Final = (
    Stage("clients", clients),
    Stage("bulk", bulk),
    Stage("cut", cut, wired=True),
    Stage("catch-up", catch_up),
    Stage("batches", partial(clients, measures=BATCHED), is_default=False),
)
ROWS: Final = (
    *map(_row, FAST),
    *map(_row, BULK),
    Row("export", "the whole tree as raw export, entries", "/s", True),
    Row("restart", "restart until complete", "s", False),
    Row("heal", "cut off, writes, link back: complete after", "s", False),
    Row("heal-bytes", "bytes per key caught up", "bytes", False),
    Row("memory", "memory per key", "bytes", False),
    Row("both", "both sides write during the cut, and agree", "yes", True),
    Row("catch-up", "catch-up: from the start until complete", "s", False),
    Row("pause", "catch-up: longest wait for an answer at any node", "ms", False),
    Row("pause-cpu", "catch-up: the same in CPU time of the event loop", "ms", False),
    Row("peak", "catch-up: peak memory of the receiver", "MB", False),
    Row("rest", "catch-up: its memory after a restart", "MB", False),
)
