"""Lets a standby serve the devices that dial it, by connecting the agent's ports to those of the active host."""

from __future__ import annotations

import logging
from collections.abc import Awaitable, Callable, Coroutine
from contextlib import suppress
from functools import partial
from typing import Any, Final

import anyio
from anyio.abc import SocketStream

from kvagents.framework.claims.membership import Membership
from kvagents.framework.kind import AgentKind
from kvagents.framework.running.config_watch import Configuration
from kvagents.framework.running.planned import planned
from kvnode.client import Address, Client, KvError, parse_address
from kvnode.core.path import Path
from kvnode.data.system.wakeup import Wakeup

log = logging.getLogger(__name__)

MOST_CONNECTIONS: Final = 64
DIAL_S: Final = 3.0
AGAIN_S: Final = 1.0
_WILDCARDS: Final = ("0.0.0.0", "::")  # noqa: S104  # only compared
_BROKEN: Final = (OSError, anyio.BrokenResourceError, anyio.ClosedResourceError)

Insist = Callable[[Callable[[], Awaitable[None]]], Coroutine[Any, Any, None]]


class Relay:
    """The relay of the agent at `root`. Its ports are the connections whose ``spec`` is a wildcard address."""

    def __init__(self, kv: Client, kind: AgentKind[Any], root: Path, membership: Membership) -> None:
        self._kv: Final = kv
        self._kind: Final = kind
        self._root: Final = root
        self._membership: Final = membership
        self._listeners: set[Address] = set()
        self._changed: Final = Wakeup()
        self._connections = 0

    async def run(self, insist: Insist) -> None:
        """Relay while another host is active, until cancelled. `insist` retries after a disconnect."""
        configuration = Configuration(self._kv, self._root, self._kind.reads)
        end = self._membership.on_change(self._changed.set)
        try:
            async with anyio.create_task_group() as tasks:
                tasks.start_soon(configuration.follow, insist)
                tasks.start_soon(self._follow_ports, configuration)
                while True:
                    await self._relay_until_changed()
        finally:
            end()

    async def _follow_ports(self, configuration: Configuration) -> None:
        while True:
            config = await configuration.changed()
            bindings = planned(self._kind, config, configuration.trial).plan.bindings.values()
            specs = [found.spec for found in map(self._kind.connection, bindings) if found is not None]
            self._listeners = {spec for spec in specs if isinstance(spec, Address) and spec.host in _WILDCARDS}
            self._changed.set()

    def _route(self) -> tuple[str, set[Address]]:
        return self._membership.standing.active.get(f"{self._root[1]}/{self._root[2]}", ""), self._listeners

    async def _relay_until_changed(self) -> None:
        host, listeners = route = self._route()
        async with anyio.create_task_group() as tasks:
            if host not in ("", self._membership.node):
                for address in listeners:
                    tasks.start_soon(self._listen, address, host)
            while self._route() == route:
                self._changed.clear()
                await self._changed.wait()
            tasks.cancel_scope.cancel()

    async def _listen(self, address: Address, host: str) -> None:
        while True:
            try:
                record = (await self._kv.get(Path(("@", "nodes", host)))).value
                targets = [one.host for one in map(parse_address, record["addresses"]) if not one.is_loopback]
                if targets:  # otherwise it is on this machine, and needs the port itself
                    listener = await anyio.create_tcp_listener(local_host=address.host, local_port=address.port)
                    async with listener:
                        await listener.serve(partial(self._connect, targets, address.port))
            except* (KvError, OSError) as errors:
                log.debug("cannot relay %s to %s: %s", address, host, errors.exceptions[0])
            await anyio.sleep(AGAIN_S)

    async def _connect(self, targets: list[str], port: int, device: SocketStream) -> None:
        self._connections += 1
        try:
            async with device:
                active = await _dial(targets, port) if self._connections <= MOST_CONNECTIONS else None
                if active is not None:
                    async with active, anyio.create_task_group() as tasks:
                        tasks.start_soon(_copy, device, active, tasks.cancel_scope)
                        tasks.start_soon(_copy, active, device, tasks.cancel_scope)
        finally:
            self._connections -= 1


async def _dial(targets: list[str], port: int) -> SocketStream | None:
    for target in targets:
        with anyio.move_on_after(DIAL_S), suppress(OSError):
            return await anyio.connect_tcp(target, port)
    return None


async def _copy(source: SocketStream, sink: SocketStream, both: anyio.CancelScope) -> None:
    with suppress(*_BROKEN):
        async for data in source:
            await sink.send(data)
    both.cancel()
