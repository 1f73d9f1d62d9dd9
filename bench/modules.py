"""The modules that each program of an installed house loads, for :mod:`bench.guard`.

They account for most of its start, and of its memory. The commands of the units run without systemd, and their devices
are absent. Python's own modules do not count, since they differ between its versions.
"""

from __future__ import annotations

import subprocess
import sys
import tempfile
from contextlib import ExitStack
from pathlib import Path
from typing import Final

import anyio

from bench.house.hotel.building import house, write_house
from bench.house.kv import host_environment
from kvnode.client import Change, connect
from kvnode.testing.processes import free_port

PATIENCE_S: Final = 100.0
PROGRAMS: Final = ("broker", "knx", "modbus", "mqtt", "rules", "series", "web")
_KV: Final = """
import os, sys
log, first = sys.argv.pop(1), os.getpid()

class Recorder:
    def find_spec(name, path, target=None):
        child = "" if os.getpid() == first else ", " + open("/proc/self/comm").read().strip().partition("/")[0]
        with open(log + child, "a") as file:
            print(name, file=file)

sys.meta_path.insert(0, Recorder)
from kvnode.__main__ import run
run()
"""
"""``kv``, which lists its imports in a file, and those of each child in another."""


def _write_house(folder: Path) -> None:
    servers = {name: {"listen": f"127.0.0.1:{free_port()}"} for name in ("node", "broker", "web")}
    gateway, meters = (f"127.0.0.1:{free_port()}" for _ in range(2))
    content = house(1, gateway, meters, {"house": servers})
    content["agents"]["mqtt"] = {}
    write_house(folder, content)


async def _until_written(node: str, *patterns: str) -> None:
    with anyio.fail_after(PATIENCE_S):
        async with connect(node, patient=True) as client:
            for pattern in patterns:
                async with client.follow([pattern]) as items:
                    async for item in items:
                        if isinstance(item, Change):
                            break


def loaded() -> dict[str, set[str]]:
    """Return the modules of a house's supervisor, and those that each of its children adds."""
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="kv-", dir="/tmp")))
        (logs := folder / "imports").mkdir()
        variables = host_environment(folder, "house")
        node = variables["KV_NODE"]
        _write_house(folder / "files")
        up = ["up", str(folder / "files")]
        install = [sys.executable, "-m", "kvnode", *up, "--install", "--user", "--no-start"]
        subprocess.run(install, env=variables, stdout=subprocess.DEVNULL, check=True)  # as before any later start
        command = [sys.executable, "-c", _KV, str(logs / "kv up"), *up]
        supervisor = subprocess.Popen(command, env=variables, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        stack.callback(supervisor.wait)
        stack.callback(supervisor.terminate)
        reports = [f"@.status.agent.{kind}.#" for kind in PROGRAMS]
        anyio.run(_until_written, node, "@.house.hosts.house", "@.house.health.house", *reports)
        return {log.name: set(filter(_counts, log.read_text().split())) for log in sorted(logs.iterdir())}


def _counts(module: str) -> bool:
    return module.partition(".")[0] not in sys.stdlib_module_names


def counts() -> dict[str, float]:
    """Return the number of each program's modules."""
    return {f"modules of {program}": len(modules) for program, modules in loaded().items()}
