"""CPU time of a hass agent that follows 5000 entities with 200 changes a second: ``python -m bench.hass``. Linux."""

from __future__ import annotations

import os
import subprocess
import sys
import tempfile
from pathlib import Path

import anyio

from kvagents.framework.testing.contract import until
from kvnode.client import connect
from kvnode.core.path import Path as TreePath
from kvnode.testing.processes import NodeProcess, environment, run_kv
from tests.agents.hass.fake_api import TOKEN, FakeApi

ENTITIES = 5000
SWITCHES = 1000
RATE = 200
SECONDS = 20
SETTLE_S = 20


def cpu_s(pid: int) -> float:
    """Return the CPU time that a process has used."""
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


async def measure(folder: Path, node: NodeProcess) -> None:
    """Adopt all entities of a stand-in, and change its sensors in turn."""
    api, sensors, secrets = FakeApi(), ENTITIES - SWITCHES, folder / "secrets.yaml"
    for number in range(sensors):
        api.add(f"sensor.s{number}", "0", device_class="power", unit_of_measurement="kW")
    for number in range(SWITCHES):
        api.add(f"switch.w{number}", "on")
    async with api.serving(), connect(node.address) as kv:
        secrets.touch(0o600)
        secrets.write_text(f'"{api.url}": {{token: {TOKEN}}}')
        common = ("--secrets", str(secrets), "--node", node.address, "--timeout", "60")
        await anyio.to_thread.run_sync(run_kv, "hass", "adopt", "*", "--url", api.url, *common)
        command = [sys.executable, "-m", "kvnode", "agent", "run", "hass", "house", "--data", str(folder), *common[:4]]
        async with await anyio.open_process(
            command, env=environment(), stdout=subprocess.DEVNULL, stderr=None
        ) as agent:
            try:
                await until(kv, TreePath.parse(f"home.w{SWITCHES - 1}"), bool, patience_s=120)
                await anyio.sleep(SETTLE_S)
                before, start = cpu_s(agent.pid), anyio.current_time()
                for number in range(RATE * SECONDS):
                    await anyio.sleep_until(start + number / RATE)
                    await api.change(f"sensor.s{number % sensors}", str(number + 1))
                await until(kv, TreePath.parse(f"home.s{number % sensors}"), lambda value: value == (number + 1) * 1000)
                share = (cpu_s(agent.pid) - before) / SECONDS
            finally:
                agent.terminate()
    sys.stdout.write(f"start: {before:.1f} s of CPU time; then {share:.1%} of a core\n")


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as name, NodeProcess("bench", Path(name)) as running:
        anyio.run(measure, Path(name), running)
