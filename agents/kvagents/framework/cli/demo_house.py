"""The runner that demos share: it starts the hosts of a house file on this machine.

``kv up`` would restart whatever a demo kills, so each program is a process of the stage instead. The nodes are not
secured, and listen on free ports of loopback::

    hosts = await open_house(stage, Path(__file__).with_name("demo.yaml"), {"21617": port})
    await hosts["attic"].run()
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from pathlib import Path
from typing import Any, Final

import anyio
import asyncclick as click

from kvagents.framework.cli.demo import KV, Node, Process, Stage, until_value
from kvnode.data.text.yaml_text import documents
from kvnode.model.applied import RECORD

_SERVERS: Final = {"broker": ("mqtt", "serve"), "web": ("web",)}


class DemoHost:
    """A host of a demo's house. `programs` has the options of its servers and agents, by their keys in the file."""

    def __init__(self, stage: Stage, name: str, node: Node, programs: Mapping[str, Mapping[str, Any]]) -> None:
        self.node: Final = node
        self.address: Final = node.address
        self.client: Final = node.client
        self._stage: Final = stage
        self.name: Final = name
        self._programs: Final = {key: options for key, options in programs.items() if key != "node"}
        self._running: Final[dict[str, Process]] = {}

    async def run(self, *keys: str) -> None:
        """Start these programs, such as ``broker`` or ``gpio.pump``, or else all that the host has."""
        for key in keys or self._programs:
            self._running[key] = await self._stage.run(f"{self.name}-{key}", self._command(key))

    async def crash(self, key: str) -> None:
        """Kill one program with SIGKILL."""
        await self._running.pop(key).kill()

    async def kill(self) -> None:
        """Kill the node and all programs, as a power cut does."""
        await self.node.kill()
        for key in list(self._running):
            await self.crash(key)

    async def start(self) -> None:
        """Start the node and all programs again."""
        await self.node.start()
        await self.run()

    async def kv(self, *words: str) -> list[str]:
        """Run a ``kv`` command at this host, and return the lines of its output and errors."""
        done = await anyio.run_process([*KV, *words, "--node", self.address], check=False)
        return (done.stdout + done.stderr).decode().splitlines()

    def _command(self, key: str) -> list[str]:
        kind, _, name = key.partition(".")
        program = _SERVERS.get(key) or ("agent", "run", kind, name or "house")
        options = {**self._programs[key], "node": self.address, "data": self._stage.folder / f"{self.name}-{key}"}
        return [*KV, *program, *(f"--{option}={value}" for option, value in options.items())]


async def open_house(stage: Stage, file: Path, replacing: Mapping[str, object] | None = None) -> dict[str, DemoHost]:
    """Start a node for each host of a house file, apply the file, and return the hosts by name.

    Each word of the file that is a key of `replacing`, such as a simulator's usual port, is replaced by its value.
    """
    folder = stage.folder / "house"
    (house,) = documents(_copy(file, folder, replacing or {}))
    hosts: dict[str, DemoHost] = {}
    for name, programs in house["hosts"].items():
        node = await stage.node(name, [host.address for host in hosts.values()])
        hosts[name] = DemoHost(stage, name, node, programs)
    first, *others = hosts.values()
    done = await anyio.run_process([*KV, "apply", str(folder), "--yes", "--node", first.address], check=False)
    if done.returncode:
        raise click.ClickException(f"{file} cannot be applied: {done.stderr.decode().strip()}")
    for host in others:
        await until_value(stage, host.node, str(RECORD), bool)
    return hosts


def _copy(file: Path, folder: Path, replacing: Mapping[str, object]) -> str:
    text = re.sub(r"\w+", lambda word: str(replacing.get(word[0], word[0])), file.read_text(encoding="utf-8"))
    folder.mkdir()
    (folder / "house.yaml").write_text(text, encoding="utf-8")
    return text
