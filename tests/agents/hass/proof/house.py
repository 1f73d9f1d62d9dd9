"""Two hosts, each with a node, a broker and the agent, for a Home Assistant that is told one name for both."""

from __future__ import annotations

import subprocess
import sys
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import anyio

from kvagents.framework.testing.contract import until
from kvnode.client import ABSENT, Del, Put, connect
from kvnode.model.sources import STATUS, source_of
from kvnode.testing.processes import NodeProcess, environment
from tests.agents.hass.house import P, source

NAME, PORT = "kvnode.home", 1883
ADDRESSES = ("127.0.0.2", "127.0.0.3")


class Host:
    """One host: its processes come and go together."""

    def __init__(self, name: str, address: str, folder: Path) -> None:
        self.name, self.address, self.folder = name, address, folder
        self.node = NodeProcess(name, folder, listen=f"{address}:27590")
        self._others: list[subprocess.Popen[bytes]] = []

    def start(self) -> None:
        """Power on."""
        self.node.start()
        self.start_broker()
        self._run("agent", "run", "hass", "house", "--data", str(self.folder / f"{self.name}-hass"))

    def start_broker(self) -> None:
        """The broker alone."""
        self._run("mqtt", "serve", "--listen", f"{self.address}:{PORT}", "--insecure")

    def kill_broker(self) -> None:
        """End it without notice."""
        broker = next(process for process in self._others if "mqtt" in process.args)
        self._others.remove(broker)
        broker.kill()
        broker.wait()

    def _run(self, *command: str) -> None:
        with (self.folder / f"{self.name}.{command[0]}.log").open("ab") as log:
            args = [sys.executable, "-m", "kvnode", *command, "--node", self.node.listen]
            self._others.append(subprocess.Popen(args, env=environment(), stdout=log, stderr=log))

    def kill(self) -> None:
        """Pull the plug."""
        for process in self._others:
            process.kill()
            process.wait()
        self._others.clear()
        self.node.kill()


class House:
    """The hosts, and what agents of field buses would write there."""

    def __init__(self, folder: Path) -> None:
        self.hosts = [Host(f"host{number}", address, folder) for number, address in enumerate(ADDRESSES, 1)]
        self.hosts[0].node.peers = (self.hosts[1].node.listen,)
        self.hosts[1].node.peers = (self.hosts[0].node.listen,)

    @contextmanager
    def running(self) -> Iterator[None]:
        """Until the block ends."""
        try:
            for host in self.hosts:
                host.start()
            yield
        finally:
            for host in self.hosts:
                host.kill()

    def broker_logs(self) -> str:
        """Return all that the brokers have logged."""
        return "".join((host.folder / f"{host.name}.mqtt.log").read_text() for host in self.hosts)

    def _node(self) -> str:
        return next(host.node.listen for host in self.hosts if host.node.is_running)

    def write(self, values: Mapping[str, Any]) -> None:
        """Write values by their paths; ABSENT deletes."""

        async def batch() -> None:
            async with connect(self._node(), author="knx/house", patient=True) as kv:
                await kv.batch([Del(P(p)) if v is ABSENT else Put(P(p), v) for p, v in values.items()], idempotent=True)

        anyio.run(batch)

    def add(self, path: str, value: Any, kind: str, set: str | None = None, stale_after: float | None = None) -> None:
        """A value that an agent writes from now on."""
        self.add_many({path: value}, kind, set, stale_after)

    def add_many(
        self, values: Mapping[str, Any], kind: str, set: str | None = None, stale_after: float | None = None
    ) -> None:
        """Several of one kind."""
        found = source(kind, set, stale_after=stale_after).value()
        self.write({str(source_of(P(path))): found for path in values} | dict(values))

    def says(self, state: str) -> None:
        """What that agent says of itself."""
        self.write({str(STATUS / ("knx", "house")): {"state": state, "seen": datetime.now(UTC), "every": 86_400}})

    def send(self, path: str, value: Any) -> None:
        """An event, from another program. One from the point's own agent would count as the twin of a write."""

        async def send() -> None:
            async with connect(self._node(), author="panel", patient=True) as kv:
                await kv.send(P(path), value)

        anyio.run(send)

    def wait_for(self, path: str, value: Any) -> None:
        """Wait until a path has this value, as the agent would that follows it."""
        self._wait(path, lambda found: found == value)

    def wait_for_any(self, path: str) -> None:
        """Wait until a path has a value."""
        self._wait(path, lambda found: found is not None)

    def _wait(self, path: str, fits: Callable[[Any], bool]) -> None:
        async def wait() -> None:
            async with connect(self._node(), author="knx/house", patient=True) as kv:
                await until(kv, P(path), fits)

        anyio.run(wait)
