"""Two nodes on a rate-limited cable of pseudo-terminals: python -m bench.serial_line [MEASURE]..."""

from __future__ import annotations

import argparse
import random
import statistics
import tempfile
import time
from pathlib import Path

import anyio

from kvagents.framework.running.registry import load
from kvagents.framework.running.run import serve
from kvnode.cli.benchmark.timing import in_flight, median_ms
from kvnode.client import Client, Put, connect
from kvnode.testing.processes import NodeProcess
from kvnode.transport.tasks import background_tasks
from kvsat.wire.frames import DATA, HEADER, Splitter
from tests.harness.cable import Cable, Noise

COPY_S = 15
IDLE_S = 60
CONFIRMED_WRITES = 48


async def fill(kv: Client, count: int) -> None:
    for start in range(0, count, 5_000):
        await kv.batch([Put(f"home.room{n // 20}.s{n % 20}", n) for n in range(start, start + 5_000)], timeout=60)


def payload_bytes(sent: bytes) -> int:
    """The payload that the link layer carried, without headers, escapes and repeated frames."""
    frames = {(frame[2], frame[HEADER:-4]) for frame in Splitter().feed(sent) if frame[0] == DATA and frame[HEADER:]}
    return sum(len(payload) for _, payload in frames)


async def copy(a: NodeProcess, b: NodeProcess, cable: Cable, baud: int) -> str:
    """A first copy, with live changes at random moments; each is timed from the write to the other node's watcher."""
    pauses, delays = random.Random(1), []
    async with connect(a.address) as near:
        await fill(near, 20_000)
        b.start()
        async with connect(b.address) as far, far.watch("live") as watch:
            await near.set("linked", True, ack="peer:1", timeout=30)
            entries, offset, began = (await far.status())["entries"], len(cable.sent[0]), time.monotonic()
            while time.monotonic() < began + COPY_S:
                await anyio.sleep(pauses.uniform(0.02, 0.15) * (115_200 / baud) ** 0.5)
                await near.set("live", sent := time.monotonic(), ack="memory")
                while getattr(await anext(watch), "value", None) != sent:
                    pass
                delays.append((time.monotonic() - sent) * 1000)
            seconds, carried = time.monotonic() - began, payload_bytes(bytes(cable.sent[0][offset:]))
            entries = (await far.status())["entries"] - entries
    median, p95 = statistics.median(delays), statistics.quantiles(delays, n=20)[-1]
    share = f"{carried * 10 / seconds / baud:.0%} of the line, {entries / seconds:.0f} entries/s"
    return f"{share}; {len(delays)} live changes: median {median:.0f} ms, 95 % {p95:.0f} ms"


async def confirmed(a: NodeProcess, b: NodeProcess, cable: Cable, baud: int) -> str:
    """Writes of a number with ``peer:1``, one at a time and then eight in flight."""
    b.start()
    results = []
    async with connect(a.address) as near:

        async def write(number: int) -> None:
            await near.set(f"home.s{number}", number, ack="peer:1", timeout=30)

        await in_flight(write, CONFIRMED_WRITES // 4, 1)  # the link's first exchanges are not counted
        for width in (1, 8):
            before = sum(map(len, cable.sent))
            took = await in_flight(write, CONFIRMED_WRITES, width)
            size = (sum(map(len, cable.sent)) - before) / CONFIRMED_WRITES
            results.append(f"{width} in flight: median {median_ms(took):.1f} ms, {size:.0f} bytes per write")
    return "; ".join(results)


async def idle(a: NodeProcess, b: NodeProcess, cable: Cable, baud: int) -> str:
    b.start()
    await anyio.sleep(5)
    return await traffic(cable)


async def agents(a: NodeProcess, b: NodeProcess, cable: Cable, baud: int) -> str:
    """One agent at each end, with nothing to do."""
    return await traffic_with_agents(a, b, cable, ("near", "far"))


async def standby(a: NodeProcess, b: NodeProcess, cable: Cable, baud: int) -> str:
    """One agent with nothing to do, and its standby at the other end."""
    return await traffic_with_agents(a, b, cable, ("both", "both"))


async def traffic_with_agents(a: NodeProcess, b: NodeProcess, cable: Cable, names: tuple[str, str]) -> str:
    b.start()
    async with background_tasks() as tasks:
        for node, name in zip((a, b), names, strict=True):
            tasks.start_soon(serve, load("pid"), name, [node.address])
        await anyio.sleep(20)
        return await traffic(cable)


async def traffic(cable: Cable) -> str:
    before = sum(map(len, cable.sent))
    await anyio.sleep(IDLE_S)
    return f"{(sum(map(len, cable.sent)) - before) / IDLE_S:.0f} B/s in both directions together"


async def resync(a: NodeProcess, b: NodeProcess, cable: Cable, baud: int) -> str:
    """Ten changes while the adapter is unplugged, timed from the moment when both ends have their port open again."""
    times = []
    async with connect(a.address) as near:
        await fill(near, 100_000)
        line, b.peers = b.peers, (a.listen,)
        b.start()  # the first copy goes over TCP
        async with connect(b.address) as far:
            while (await far.status())["entries"] < 100_002:
                await anyio.sleep(0.5)
        b.terminate()
        b.peers = line
        b.start()
        async with connect(b.address) as far, far.watch("home.room7") as watch:
            for value in range(-5, 0):
                await anyio.sleep(1)
                cable.unplug()
                await near.batch([Put(f"home.room7.s{n}", value) for n in range(10)])
                await anyio.sleep(0.2)
                for sent in cable.sent:
                    sent.clear()
                cable.plug()
                while not all(cable.sent):
                    await anyio.sleep(0.001)
                began, left = time.monotonic(), 10
                while left:
                    left -= getattr(await anext(watch), "value", None) == value
                times.append((time.monotonic() - began) * 1000)
    return f"median {statistics.median(times):.0f} ms of {sorted(map(round, times))}"


def main() -> None:
    measures = {measure.__name__: measure for measure in (copy, confirmed, idle, agents, standby, resync)}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("names", nargs="*", default=list(measures))
    parser.add_argument("--baud", type=int, default=115_200)
    parser.add_argument("--bit-errors", type=float, default=0.0)
    parser.add_argument("--half", action="store_true", help="two-wire RS-485")
    args = parser.parse_args()
    for name in args.names:
        with (
            tempfile.TemporaryDirectory() as folder,
            Cable(Path(folder), args.baud, Noise(args.bit_errors), two_wire=args.half) as cable,
        ):
            peers = [f"serial:{port}?baud={args.baud}&half={args.half}" for port in cable.ports]
            a, b = (NodeProcess("ab"[n], Path(folder), peers=[peers[n]], args=["--no-discover"]) for n in range(2))
            try:
                with a:
                    print(f"{name}: {anyio.run(measures[name], a, b, cable, args.baud)}", flush=True)
            finally:
                b.kill()


if __name__ == "__main__":
    main()
