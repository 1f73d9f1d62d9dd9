"""Keeps the list of what stops with a host current, for its health report.

Counting devices and rules means planning the whole house, so a short-lived process does it.
"""

from __future__ import annotations

import logging
import subprocess
import sys
from typing import Final

import anyio
import msgspec

from kvhouse.host.lineup import ADDRESS
from kvnode.client import Change, Client
from kvnode.client.points import visible
from kvnode.core.path import Path, Pattern
from kvnode.data.errors import ERRORS
from kvnode.data.system.wakeup import Wakeup
from kvnode.model.dialling import CALLERS, DIALLED, LOCAL_CLIENTS
from kvnode.model.health import HEALTH, Gateway, HostHealth, Loss
from kvnode.model.hosts import HOSTS
from kvnode.model.login_policy import LOGIN_POLICIES
from kvnode.model.sources import STATUS

PAUSE_S: Final = 15.0
"""The least time between two counts. A gateway that is being adopted changes many entries."""
HOSTS_PAUSE_S: Final = 3.0
"""The same if a host has come or gone, which overturns the answer."""
_FOLLOWED: Final = ("agent.#", f"{STATUS}.+.+", *(Pattern.below(top).text for top in (CALLERS, HEALTH, LOGIN_POLICIES)))
_ADDRESS_ERRORS: Final = f"{ERRORS}.{ADDRESS}.#"
_FIELDS: Final = (LOCAL_CLIENTS, DIALLED, "lacking", "listen", "tls_listen", "unheard", "covered")
"""Statuses and health reports change every minute, and only these fields of them matter."""

log: Final = logging.getLogger("kvnode.house")


class LossWatch:
    """Follows the configuration, the other hosts, and the reports of who dials where."""

    def __init__(self, client: Client, socket: str, host: str) -> None:
        self._client: Final = client
        self._command: Final = [sys.executable, "-P", "-m", "kvhouse.losses", socket, host]
        self._host: Final = host
        self._has_counted = False
        self._changed: Final = Wakeup()
        self._changed.set()
        self._hosts_changed: Final = Wakeup()
        self.gateways: tuple[Gateway, ...] = ()
        self.losses: tuple[Loss, ...] = ()

    async def recall(self) -> None:
        """Keep the answer of the host's last report, until there is a new one. Raises KvError."""
        entry = await visible(self._client, HEALTH / (self._host,))
        report = None if entry is None else HostHealth.from_value(entry.value)
        if report is not None and not self._has_counted:
            self.gateways = report.gateways
            self.losses = report.losses

    async def run(self) -> None:
        """Follow and count until cancelled."""
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(self._follow)
            while True:
                await self._changed.wait()
                self._changed.clear()
                self._hosts_changed.clear()
                await self._count()
                await anyio.sleep(HOSTS_PAUSE_S)
                await self._hosts_changed.wait(PAUSE_S - HOSTS_PAUSE_S)

    async def _follow(self) -> None:
        reports: dict[Path, list[object]] = {}
        async with self._client.follow([*_FOLLOWED, _ADDRESS_ERRORS, HOSTS / (self._host,)]) as stream:
            while True:
                for change in (item for item in await stream.take() if isinstance(item, Change)):
                    if any(map(change.path.is_below, (STATUS, HEALTH, HOSTS))):
                        report = change.value if not change.deleted and isinstance(change.value, dict) else {}
                        fields = [report[key] for key in _FIELDS if report.get(key)]
                        if fields:
                            fields.append(report.get("state"))
                        if reports.get(change.path, []) == fields:
                            continue
                        reports[change.path] = fields
                    if change.path.is_below(HOSTS):
                        self._hosts_changed.set()
                    self._changed.set()

    async def _count(self) -> None:
        try:
            done = await anyio.run_process(self._command, stdin=subprocess.DEVNULL)
            answer = msgspec.json.decode(done.stdout, type=tuple[tuple[Gateway, ...], tuple[Loss, ...]])
            self.gateways, self.losses = answer
            self._has_counted = True
        except (OSError, subprocess.CalledProcessError, msgspec.DecodeError) as error:
            log.info("cannot work out what stops with this host: %s", error)
            self._changed.set()
