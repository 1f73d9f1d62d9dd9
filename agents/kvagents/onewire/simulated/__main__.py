"""``kv agent simulate onewire --port 4304``: an owserver without hardware, whose temperatures drift."""

from __future__ import annotations

import sys
import time
from collections.abc import Sequence
from functools import partial

from kvagents.framework.cli.simulator import announce, run_simulator, simulator_parser
from kvagents.framework.running.process import until_signal
from kvagents.onewire.model import Rom
from kvagents.onewire.simulated.chips import Sensor
from kvagents.onewire.simulated.chips_io import Switch8
from kvagents.onewire.simulated.server import SimulatedOwserver
from kvagents.onewire.simulated.tree import SimulatedBus, drift, example_roms


def example_bus(count: int, seed: int, switches: int = 0) -> SimulatedBus:
    """A bus with `count` sensors whose temperatures drift with the wall clock, repeatably for a `seed`.

    Each switch has eight unconnected pins.
    """
    sensors = (Sensor(rom, drift(seed, rom, time.time), time.monotonic) for rom in example_roms(count))
    pins = (Switch8(Rom(0x29, bytes((0x67, 0x45, 0x23, 0x01, 0xEF, n)))) for n in range(switches))
    return SimulatedBus([*sensors, *pins])


def main(argv: Sequence[str] | None = None) -> int:
    """The command line; returns the exit status."""
    parser = simulator_parser("onewire", "A simulated owserver.", 4304, "TCP port; 0 takes a free one")
    parser.add_argument("--sensors", type=int, default=3, metavar="N", help="number of sensors (default: %(default)s)")
    parser.add_argument(
        "--switches", type=int, default=0, metavar="N", help="number of switches (default: %(default)s)"
    )
    parser.add_argument("--seed", type=int, default=1, help="seed of the temperatures (default: %(default)s)")
    args = parser.parse_args(argv)
    if not 1 <= args.sensors <= 200:
        parser.error("--sensors takes 1 to 200")
    if not 0 <= args.switches <= 200:
        parser.error("--switches takes 0 to 200")
    bus = example_bus(args.sensors, args.seed, args.switches)
    return run_simulator(partial(_run, SimulatedOwserver(bus)), args)


async def _run(server: SimulatedOwserver, host: str, port: int) -> None:
    async with until_signal() as tasks:
        port = await tasks.start(server.serve, host, port)
        roms = " ".join(str(rom) for rom in server.bus.sensors)
        announce(f"simulated owserver on {host}:{port}: {roms}")


if __name__ == "__main__":
    sys.exit(main())
