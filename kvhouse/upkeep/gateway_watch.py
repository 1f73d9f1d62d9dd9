"""Keeps the list of a host's gateways current, for its health report.

Counting their devices and rules means planning the whole house, so a short-lived process does it.
"""

from __future__ import annotations

import logging
import subprocess
import sys
from typing import Any, Final

import anyio
import msgspec

from kvnode.client import Change, Client
from kvnode.core.path import Path, Pattern
from kvnode.data.system.wakeup import Wakeup
from kvnode.model.dialling import BROKERS, LocalClient, local_clients
from kvnode.model.health import Gateway

PAUSE_S: Final = 15.0
"""The least time between two counts. A gateway that is being adopted changes many entries."""

log: Final = logging.getLogger("kvnode.house")


class GatewayWatch:
    """Follows the configuration and the brokers. `has_servers` is True if an agent dials a server on this host."""

    def __init__(self, client: Client, socket: str, host: str, *, has_servers: bool) -> None:
        self._client: Final = client
        self._command: Final = [sys.executable, "-P", "-m", "kvhouse.gateways", socket, host]
        self._host: Final = host
        self._has_servers: Final = has_servers
        self._clients: set[LocalClient] = set()
        self._changed: Final = Wakeup()
        self.gateways: tuple[Gateway, ...] = ()

    async def run(self) -> None:
        """Follow and count until cancelled."""
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(self._follow)
            while True:
                await self._changed.wait()
                self._changed.clear()
                if self._has_servers or self._clients:
                    await self._count()
                    await anyio.sleep(PAUSE_S)
                else:
                    self.gateways = ()

    async def _follow(self) -> None:
        statuses: dict[Path, Any] = {}
        async with self._client.follow(["agent.#", Pattern.below(BROKERS).text]) as stream:
            while True:
                for change in (item for item in await stream.take() if isinstance(item, Change)):
                    if change.path.is_below(BROKERS):
                        statuses[change.path] = None if change.deleted else change.value
                    else:
                        self._changed.set()
                clients = {client for client in local_clients(statuses.values()) if client.host == self._host}
                if clients != self._clients:
                    self._clients = clients
                    self._changed.set()

    async def _count(self) -> None:
        try:
            done = await anyio.run_process(self._command, stdin=subprocess.DEVNULL)
            self.gateways = msgspec.json.decode(done.stdout, type=tuple[Gateway, ...])
        except (OSError, subprocess.CalledProcessError, msgspec.DecodeError) as error:
            log.info("cannot count the devices of this host's gateways: %s", error)
            self._changed.set()
