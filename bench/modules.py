"""The modules that each program of an installed house loads, for :mod:`bench.guard`.

They account for most of its start, and of its memory. The commands of the units run without systemd, and their devices
are absent. Python's own modules do not count, since they differ between its versions.
"""

from __future__ import annotations

import os
import shutil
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
from kvnode.service.install import Places
from kvnode.service.installed_unit import InstalledUnit
from kvnode.testing.processes import free_port

PATIENCE_S: Final = 100.0
PROGRAMS: Final = ("broker", "knx", "modbus", "mqtt", "rules", "series", "web")
_KV: Final = """
import os, sys
log, first = sys.argv.pop(1), os.getpid()

class Recorder:
    def find_spec(name, path, target=None):
        child = "" if os.getpid() == first else ", " + open("/proc/self/comm").read().strip()
        with open(log + child, "a") as file:
            print(name, file=file)

sys.meta_path.insert(0, Recorder)
if "--follow" in sys.argv:
    from kvnode.service import install
    install.RUNNING = install.RUNNING.parents[-1]
from kvnode.__main__ import run
run()
"""
"""``kv``, which lists its imports in a file, and those of each child in another. The steward is told of a systemd."""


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
    """Return the modules of each service, and those that each of its children adds."""
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="kv-", dir="/tmp")))
        (logs := folder / "imports").mkdir()
        (folder / "systemctl").symlink_to(str(shutil.which("true")))
        variables = host_environment(folder, "house") | {"PATH": f"{folder}:{os.defpath}", "NOTIFY_SOCKET": os.devnull}
        node = variables["KV_NODE"]
        places = Places.of(True, variables)

        def start(pattern: str) -> None:
            for unit in places.units.glob(pattern):
                words = InstalledUnit(places, unit.name).arguments()
                command = [sys.executable, "-c", _KV, str(logs / unit.stem), *words]
                program = subprocess.Popen(command, env=variables, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
                stack.callback(program.wait)
                stack.callback(program.kill)

        _write_house(folder / "files")
        install = [sys.executable, "-m", "kvnode", "up", str(folder / "files"), "--install", "--user", "--no-start"]
        subprocess.run(install, env=variables, stdout=subprocess.DEVNULL, check=True)
        start("kvnode-*")
        anyio.run(_until_written, node, "@.nodes.house")
        start("kvhouse-*")
        anyio.run(_until_written, node, "@.house")
        start("kvagent-*")
        reports = [f"@.status.agent.{kind}.#" for kind in PROGRAMS]
        anyio.run(_until_written, node, "@.house.hosts.house", "@.house.health.house", *reports)
        return {log.name: set(filter(_counts, log.read_text().split())) for log in sorted(logs.iterdir())}


def _counts(module: str) -> bool:
    return module.partition(".")[0] not in sys.stdlib_module_names


def counts() -> dict[str, float]:
    """Return the number of each program's modules."""
    return {f"modules of {program}": len(modules) for program, modules in loaded().items()}
