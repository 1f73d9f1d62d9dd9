"""knxd gives the channel of a lead that is cut off to the next one. This runs in a network namespace of its own."""

from __future__ import annotations

import subprocess
import tempfile
from pathlib import Path
from unittest.mock import patch

import anyio

from kvagents.knx import bus
from kvagents.knx.config import Bus
from kvagents.knx.datapoints import Datapoint
from tests.agents.knx.with_knxd import INI, loopback_only, until

GATEWAY = Bus("127.0.0.1", local_ip="127.0.0.1")
CUT_S = 3.5


def tunnel_of(connection: bus.KnxConnection):
    return connection._xknx.knxip_interface._interface


async def take_over(socket: Path) -> None:
    deposed, gone = anyio.Event(), anyio.Event()

    async def old_lead(task_status) -> None:
        async with bus.connected(GATEWAY, {}) as old:
            old.roams = lambda: True
            with patch.object(tunnel_of(old).transport.transport, "_socket"):  # nothing gets out
                await anyio.run_process(["knxtool", "groupswrite", f"local:{socket}", "1/2/3", "1"])
                await anyio.sleep(CUT_S)
                task_status.started(tunnel_of(old).communication_channel)
                await deposed.wait()
        gone.set()

    async with anyio.create_task_group() as tasks:
        channel = await tasks.start(old_lead)
        async with bus.connected(GATEWAY, {}) as new:
            assert tunnel_of(new).communication_channel == channel
            deposed.set()
            await gone.wait()
            await new.write(1, Datapoint("1.001").encode(True))


def main() -> None:
    loopback_only()
    with tempfile.TemporaryDirectory(prefix="knx-") as folder:
        socket, settings = Path(folder, "knxd"), Path(folder, "knxd.ini")
        settings.write_text(INI.format(socket=socket))
        with subprocess.Popen(["knxd", settings]) as knxd:
            try:
                until(socket.exists, "knxd")
                anyio.run(take_over, socket)
            finally:
                knxd.kill()


if __name__ == "__main__":
    main()
