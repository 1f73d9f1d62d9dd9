"""A simulated WAGO controller. Output 2:1 is wired to input 1:1, and a meter on 1:8 pulses twice a second."""

from __future__ import annotations

import sys
from collections.abc import Sequence
from itertools import cycle

import anyio

from kvagents.framework.cli.simulator import announce, run_simulator, simulator_parser
from kvagents.framework.running.process import until_signal
from kvagents.wago.protocol import PORT
from kvagents.wago.simulated.daemon import Daemon
from kvagents.wago.simulated.server import DaemonServer


async def _pulses(server: DaemonServer) -> None:
    for level in cycle((True, False)):
        await anyio.sleep(0.25)
        server.set((1, 8), level)


async def _run(host: str, port: int) -> None:
    server = DaemonServer(Daemon(wires={(2, 1): (1, 1)}))
    async with until_signal() as tasks:
        port = await tasks.start(server.listen, host, port)
        tasks.start_soon(_pulses, server)
        announce(f"simulated WAGO controller on {host}:{port}")


def main(argv: Sequence[str] | None = None) -> int:
    """Serve until interrupted, and return the exit status."""
    return run_simulator(_run, simulator_parser("wago", __doc__, PORT).parse_args(argv))


if __name__ == "__main__":
    sys.exit(main())
