"""The Modbus agent: ``python -m bench.modbus``. What it measures is in docs/reference/performance.md.

The meter is the server of pymodbus, in a process of its own that takes 5 ms for each answer. The agent runs as users
run it, on one node; its time is that of its process, as the kernel counts it.
"""

from __future__ import annotations

import argparse
import asyncio
import os
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any, Final

import anyio

from kvnode.client import Change, connect
from kvnode.testing.processes import NodeProcess, free_port

ANSWER_S: Final = 0.005
TICKS: Final = os.sysconf("SC_CLK_TCK")


async def meter(port: int, host: str = "127.0.0.1") -> None:
    """1000 holding registers. Register 999 counts requests; the others change each second."""
    from pymodbus.server import ModbusTcpServer
    from pymodbus.simulator import DataType, SimData, SimDevice

    requests = 0

    async def act(_function: int, start: int, address: int, count: int, kept: list[int], values: Any) -> None:
        nonlocal requests
        requests += 1
        await asyncio.sleep(ANSWER_S)
        if values is None:
            now = int(time.time())
            kept[address - start : address - start + count] = [(now + place) % 65536 for place in range(count)]
            if address <= 999 < address + count:
                kept[999 - start] = requests % 65536
            if address <= 998 < address + count:  # milliseconds of the minute, for the latency
                kept[998 - start] = int(time.time() * 1000) % 60_000

    device = SimDevice(1, simdata=[SimData(0, values=[0] * 1000, datatype=DataType.REGISTERS)], action=act)
    await ModbusTcpServer(device, address=(host, port)).serve_forever()


def cpu_s(pid: int) -> float:
    """The time that a process has had so far."""
    fields = Path(f"/proc/{pid}/stat").read_text(encoding="ascii").rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / TICKS


async def requests_of(port: int) -> int:
    """The number of requests that the meter has answered."""
    from kvagents.modbus.bus import open_master
    from kvagents.modbus.config import Line
    from kvagents.modbus.registers import Table

    async with open_master(Line(host="127.0.0.1", tcp_port=port)) as master:
        return (await master.read(1, Table.HOLDING, 999, 1))[0]


@contextmanager
def program(*arguments: str) -> Iterator[int]:
    """A program of ours, ended with the block; its process."""
    with subprocess.Popen([sys.executable, "-m", *arguments], stderr=subprocess.DEVNULL) as process:
        try:
            yield process.pid
        finally:
            process.terminate()
            process.wait()


async def measure(node: NodeProcess, port: int, registers: int, seconds: float, **more: Any) -> dict[str, float]:
    """An agent that reads this many registers each second: CPU of its process in percent, and requests per second."""
    async with connect(node.address, author="bench") as kv:
        await kv.set("agent.modbus.b", {"host": f"127.0.0.1:{port}", "interval": 1, "dest": "bench", **more})
        for place in range(registers):
            await kv.set(f"agent.modbus.b.r{place}", {"register": place})
        with program("kvnode", "agent", "run", "modbus", "b", "--node", node.address) as agent:
            await anyio.sleep(8)
            before, cpu, began = await requests_of(port), cpu_s(agent), time.monotonic()
            await anyio.sleep(seconds)
            after, took = await requests_of(port), time.monotonic() - began
            found = {"cpu": 100 * (cpu_s(agent) - cpu) / took, "requests": (after - before - 1) / took}
        for place in range(registers):
            await kv.delete(f"agent.modbus.b.r{place}")
    return found


async def latency_ms(node: NodeProcess, port: int, count: int) -> list[float]:
    """From the moment that the meter answers to a watcher at the node."""
    found: list[float] = []
    async with connect(node.address, author="bench") as kv:
        entry = {"host": f"127.0.0.1:{port}", "register": 998, "interval": 0.1, "dest": "latency"}
        await kv.set("agent.modbus.c", entry)
        with program("kvnode", "agent", "run", "modbus", "c", "--node", node.address):
            async with kv.watch("latency") as items:
                async for item in items:
                    if isinstance(item, Change) and not item.deleted:
                        found.append((time.time() * 1000 - item.value) % 60_000)
                    if len(found) > count:
                        break
    return found[1:]


async def run(seconds: float) -> None:
    """All of it, one after the other."""
    port = free_port()
    with (
        program("bench.modbus", "--meter", str(port)),
        tempfile.TemporaryDirectory() as folder,
        NodeProcess("a", Path(folder)) as node,
    ):
        joined = await measure(node, port, 200, seconds)
        single = await measure(node, port, 200, seconds, max_registers=1)
        many = await measure(node, port, 500, seconds)
        took = await latency_ms(node, port, 100)
    print(f"200 registers a second: {joined['requests']:.1f} requests a second, {joined['cpu']:.1f} % of a core")
    print(f"the same one by one: {single['requests']:.1f} requests a second, {single['cpu']:.1f} % of a core")
    print(f"500 registers a second: {many['requests']:.1f} requests a second, {many['cpu']:.1f} % of a core")
    print(f"register to watch: {statistics.median(took):.1f} ms, p95 {statistics.quantiles(took, n=20)[-1]:.1f} ms")


def main() -> None:
    """The command line."""
    parser = argparse.ArgumentParser(prog="python -m bench.modbus", description=__doc__)
    parser.add_argument("--meter", type=int, help=argparse.SUPPRESS)
    parser.add_argument("--seconds", type=float, default=20, help="for each figure (default: %(default)s)")
    given = parser.parse_args()
    asyncio.run(meter(given.meter) if given.meter else run(given.seconds))


if __name__ == "__main__":
    main()
