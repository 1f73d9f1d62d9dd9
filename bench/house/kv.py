"""kvnode as ``kv up`` runs it, with its default settings: secured, recording, and serving its page."""

from __future__ import annotations

import asyncio
import json
import os
import subprocess
import urllib.request
from contextlib import AbstractAsyncContextManager
from pathlib import Path
from typing import Any, ClassVar, Final

from bench.house.job import LAMP, MOTION, READINGS, Job, connected, topic_of
from bench.house.system import Field, System
from kvnode.testing.processes import free_port

RULES: Final = {"hall": {"in": "home.hall", "while": "motion", "do": {"lamp": True}, "else": {"lamp": False}}}


def mqtt_values(job: Job) -> dict[str, Any]:
    """Return the section ``values`` for the job's devices."""
    values: dict[str, Any] = {
        f"home.device{device}.{name}": {"kind": name, "mqtt": {"topic": topic_of(device), "field": name}}
        for device in range(job.devices)
        for name in READINGS
    }
    lamp = {"topic": LAMP, "command_topic": f"{LAMP}/set", "table": {"ON": True, "OFF": False}}
    values["home.hall.motion"] = {"kind": "motion", "mqtt": {"topic": MOTION, "field": "occupancy"}}
    values["home.hall.lamp"] = {"kind": "light", "set": True, "mqtt": lamp}
    return values


def host_environment(folder: Path, host: str) -> dict[str, str]:
    """Return settings that keep a host apart from this checkout, and from a node that the machine already has."""
    home = folder / host
    places = dict.fromkeys(("HOME", "XDG_STATE_HOME", "XDG_CONFIG_HOME", "XDG_RUNTIME_DIR"), str(home))
    return {"PATH": os.environ["PATH"], "KV_NODE": f"unix:{home}/kvnode/{host}.sock", **places}


class Kv(System):
    """One host, run by the installation that `python` belongs to."""

    hosts: ClassVar[tuple[str, ...]] = ("attic",)

    def __init__(self, job: Job, folder: Path, python: Path) -> None:
        super().__init__(job, folder)
        self._command = (str(python), "-m", "kvnode")
        self._ports = {host: {name: free_port() for name in ("node", "broker", "web")} for host in self.hosts}
        self._token = ""

    def agents(self) -> dict[str, Any]:
        """Return the agents that serve the devices."""
        return {"mqtt": {}}

    def values(self) -> dict[str, Any]:
        """Return the values of the house."""
        return mqtt_values(self.job)

    async def set_up(self) -> None:
        """Write the house file, found the cluster, and make a login for the devices."""
        first, *others = self.hosts
        hosts: dict[str, dict[str, Any]] = {
            host: {name: {"listen": f"127.0.0.1:{port}"} for name, port in ports.items()}
            for host, ports in self._ports.items()
        }
        hosts[first] |= {agent: {} for agent in (*self.agents(), "rules", "series") if "." not in agent}
        for host in others:
            hosts[host]["node"]["peer"] = hosts[first]["node"]["listen"]
        house = {
            "zone": "UTC",
            "hosts": hosts,
            "agents": {"series": {"pattern": "home.#"}, **self.agents()},
            "values": self.values(),
            "rules": RULES,
        }
        (self.folder / "house").mkdir()
        (self.folder / "house/house.yaml").write_text(json.dumps(house))
        await self._first_start(first)
        self._kv("user", "add", "devices")
        for mode in ("read", "write"):
            self._kv("grant", "devices", mode, "mqtt.#")
        self._token = json.loads(self._kv("user", "token", "devices", "all", "--format", "json"))["token"]
        for host in others:
            self._kv("cluster", "invite", host, "--file", f"{host}.invitation")
            await self._first_start(host, "--invitation", f"{host}.invitation")

    def start(self) -> None:
        """Bring up all hosts."""
        for host in self.hosts:
            self._up(host)

    def devices(self) -> AbstractAsyncContextManager[Field]:
        """Connect the devices to the first host's broker."""
        return connected(self.job, self._ports[self.hosts[0]]["broker"], "devices", self._token)

    async def recorded(self) -> int:
        """Load the page, and count the points of a series."""
        page = f"http://127.0.0.1:{self._ports[self.hosts[0]]['web']}/"
        urllib.request.urlopen(page).close()  # noqa: ASYNC210  # after all timing
        return len(self._kv("series", "query", "home.device0.temperature", "--format", "jsonl").splitlines())

    async def _first_start(self, host: str, *options: str) -> None:
        self._up(host, *options)
        log = self.folder / "output.log"
        while f"kvnode {host} up" not in log.read_text():
            if self._processes[-1].poll() is not None:
                raise RuntimeError(log.read_text())
            await asyncio.sleep(0.1)

    def _up(self, host: str, *options: str) -> None:
        command = [*self._command, "up", "house", "--host", host, *options]
        self.run(command, host_environment(self.folder, host))

    def _kv(self, *words: str) -> str:
        command = [*self._command, *words, "--timeout", "60"]
        environment = host_environment(self.folder, self.hosts[0])
        return subprocess.check_output(command, env=environment, cwd=self.folder, text=True)


class TwoHosts(Kv):
    """A second host replicates the tree, and has a broker and a page of its own."""

    hosts = ("attic", "cellar")
