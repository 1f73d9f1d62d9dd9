"""The peak memory of a KNX agent with 10 000 group addresses: ``python -m bench.knx_memory [ADDRESSES [OUTPUTS]]``."""

from __future__ import annotations

import re
import subprocess
import sys
import tempfile
from pathlib import Path

import anyio

from kvagents.knx.datapoints import Datapoint, address_number
from kvagents.knx.simulated import Gateway, Installation
from kvnode.client import Change, Client, Put, connect
from kvnode.core.path import Path as TreePath
from kvnode.testing.processes import NodeProcess, environment

ROOT = TreePath(("agent", "knx", "house"))
FIRST = address_number("1/0/1")
COUNT = Datapoint("7.001")
PATIENCE_S = 200


async def _wait_for_values(kv: Client, count: int) -> None:
    seen = set()
    async with kv.watch("home") as items:
        async for item in items:
            if isinstance(item, Change):
                seen.add(item.path)
            if len(seen) == count:
                return


async def _measure(node: NodeProcess, addresses: int, outputs: int) -> None:
    house = Installation({FIRST + number: COUNT.encode(1) for number in range(addresses)})
    async with connect(node.address) as kv, anyio.create_task_group() as tasks:
        port = await tasks.start(Gateway(house).run, "127.0.0.1", 0)
        await kv.set(ROOT, {"host": f"127.0.0.1:{port}", "dest": "home", "rate": 1000})
        entries = [{"address": FIRST + number, "dpt": "7.001"} for number in range(addresses)]
        for number in range(outputs):
            entries[number]["src"] = f"set.point{number}"
        await kv.batch([Put(ROOT / f"point{number}", entry) for number, entry in enumerate(entries)], timeout=60)
        words = ["agent", "run", "knx", "house", "--node", node.address, "--log-level", "warning"]
        with subprocess.Popen([sys.executable, "-m", "kvnode", *words], env=environment()) as agent:
            try:
                with anyio.fail_after(PATIENCE_S):
                    await _wait_for_values(kv, addresses)
                status = await anyio.Path(f"/proc/{agent.pid}/status").read_text()
            finally:
                agent.kill()
        tasks.cancel_scope.cancel()
    (peak,) = re.findall(r"VmHWM:\s*(\d+)", status)
    print(f"{addresses} addresses, {outputs} with an output, each read once: {int(peak) / 1024:.0f} MiB at the peak")


def main() -> None:
    """Measure, and print it."""
    addresses = int(sys.argv[1]) if len(sys.argv) > 1 else 10_000
    outputs = int(sys.argv[2]) if len(sys.argv) > 2 else 0
    with tempfile.TemporaryDirectory(prefix="kvnode-bench-") as folder, NodeProcess("attic", Path(folder)) as node:
        anyio.run(_measure, node, addresses, outputs, backend_options={"use_uvloop": True})


if __name__ == "__main__":
    main()
