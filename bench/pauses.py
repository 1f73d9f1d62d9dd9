"""A meter for the pauses of a server: it asks again and again, and notes the longest wait between two answers."""

from __future__ import annotations

import asyncio
import time
from contextlib import suppress
from pathlib import Path
from typing import Final

from bench.cluster import Cluster

EVERY_S: Final = 0.005


class PauseMeter:
    """Measures one node from its first answer on. Linux only.

    `cpu_s` counts only the CPU time of the server's main thread. It does not depend on the load of the machine, but has
    a meaning only for a server with one event loop.
    """

    def __init__(self, cluster: Cluster, node: int) -> None:
        self._cluster: Final = cluster
        self._node: Final = node
        self._last: tuple[float, float] | None = None
        self.wall_s = 0.0
        self.cpu_s = 0.0

    async def run(self) -> None:
        """Measure until cancelled."""
        while True:
            with suppress(Exception):  # whatever a client raises while its server starts; the time still counts
                async with self._cluster.probe(self._node) as ask:
                    while True:
                        await ask()
                        self._answered()
                        await asyncio.sleep(EVERY_S)
            await asyncio.sleep(EVERY_S)

    def _answered(self) -> None:
        pid = self._cluster.servers[self._node].pid
        wall_s = time.perf_counter()
        cpu_s = int(Path(f"/proc/{pid}/task/{pid}/schedstat").read_text().split()[0]) / 1e9
        if self._last is not None:
            self.wall_s = max(self.wall_s, wall_s - self._last[0])
            self.cpu_s = max(self.cpu_s, cpu_s - self._last[1])
        self._last = wall_s, cpu_s
