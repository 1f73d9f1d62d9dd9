"""Gives a machine a name that no other one in the cluster has, although two boards may both be ``raspberrypi``.

Local buses are named after their machine, and so are the instances of an agent that runs on each host. The first
machine that needs its host name for that reserves it, in an entry that names its node. It keeps the host name, and all
that is stored under it. Another machine with that host name goes by the name of its node instead.

Two machines that are cut off from each other may both reserve a name. The node whose name sorts first then keeps it,
and the agents of the other one start over. An agent on a machine without a node has only the host name to go by.
"""

from __future__ import annotations

import logging
import os
import platform
from collections.abc import Awaitable, Callable
from contextlib import suppress
from pathlib import Path as FilePath
from typing import Final

import anyio
import msgspec

from kvnode.client import ABSENT, CasFailed, Client, Expect, KvError, NotFound, Refused
from kvnode.model.hosts import MACHINES

log = logging.getLogger(__name__)

RETRY_S: Final = 1.0


class Reservation(msgspec.Struct, frozen=True, order=True):
    """The `node` whose machine has a host name. Another node on that machine has the same `system`, until it boots."""

    node: str
    system: str = ""


def name_for(host: str, own: Reservation, holder: Reservation) -> str:
    """Return the name of the machine that would reserve `host` as `own`, if `holder` has reserved it. Pure."""
    is_same_machine = holder.node == own.node or (bool(own.system) and holder.system == own.system)
    if is_same_machine:
        return host
    if own.node.lower() == host.lower():
        return f"{own.node}-2"
    return own.node


def running_system() -> str:
    """Identify this boot of this machine, with its loopback interface. The result is empty if that is impossible."""
    try:
        boot = FilePath("/proc/sys/kernel/random/boot_id").read_text(encoding="ascii").strip()
        return f"{boot}/{os.stat('/proc/self/ns/net').st_ino}"
    except OSError:
        return ""


class MachineName:
    """The name of this machine. It never changes once it is in use; the agent starts over with a new object instead.

    `local_node` returns the name of the machine's node, or None if it has none. An `agent` that runs on each host has
    a reservation of its own, which tells nodes apart instead of machines.
    """

    def __init__(
        self, kv: Client, local_node: Callable[[], Awaitable[str | None]] | None = None, agent: tuple[str, ...] = ()
    ) -> None:
        self._kv: Final = kv
        self._local_node: Final = local_node
        self._host: Final = platform.node()
        self._path: Final = MACHINES / (self._host.lower(), *agent)
        self._system: Final = "" if agent else running_system()
        self._own: Reservation | None = None
        self._name: str | None = None
        self._has_checked_system = False
        self._is_reserved: Final = anyio.Event()

    @property
    def name(self) -> str:
        """The name, which is the host name unless :meth:`read` or :meth:`reserve` has found another."""
        return self._name or self._host

    @property
    def is_host_name(self) -> bool:
        """True unless another machine has reserved the host name."""
        return self.name == self._host

    async def read(self) -> None:
        """Find the name without reserving it. A new node may not know the reservations yet."""
        if self._name is None:
            if self._local_node is not None and (node := await self._local_node()):
                self._own = Reservation(node, self._system)
            self._name = await self._look_up(may_write=False)

    async def reserve(self) -> None:
        """Find the name, and reserve the host name if it is free. If the name is outdated, wait to be cancelled."""
        if not self._is_reserved.is_set():
            await self.read()
            is_outdated = await self._look_up(may_write=True) != self.name
            self._is_reserved.set()
            if is_outdated:
                await anyio.sleep_forever()

    async def until_outdated(self) -> None:
        """Wait until the name has been reserved, and the machine has to use another."""
        await self._is_reserved.wait()
        if self._own is None:
            await anyio.sleep_forever()
        while True:
            with suppress(KvError):
                async with self._kv.watch(self._path, depth=0) as items:
                    async for _ in items:
                        if await self._look_up(may_write=True) != self.name:
                            return
            await anyio.sleep(RETRY_S)

    async def _look_up(self, *, may_write: bool) -> str:
        while self._own is not None:
            try:
                return name_for(self._host, self._own, await self._holder(self._own, may_write=may_write))
            except CasFailed:
                continue  # another agent was quicker
            except Refused as error:
                log.debug("cannot reserve the host name: %s", error)
                break
            except KvError:
                await anyio.sleep(RETRY_S)
        return self.name

    async def _holder(self, own: Reservation, *, may_write: bool) -> Reservation:
        """Return the reservation that counts. If it is this node's, bring it up to date. Raises KvError."""
        stored, expect = await self._stored()
        holder = min(stored, default=own)
        if holder.node != own.node or not may_write:
            return holder
        # Agents of one node may differ in their system, so each corrects that only once.
        is_outdated = len(stored) != 1 or (holder != own and not self._has_checked_system)
        if is_outdated:
            await self._kv.set(self._path, msgspec.to_builtins(own), expect=expect, ack="memory")
        self._has_checked_system = True
        return own

    async def _stored(self) -> tuple[list[Reservation], Expect]:
        try:
            reading = await self._kv.get(self._path)
        except NotFound:
            return [], ABSENT
        stored = []
        for sibling in reading.siblings:
            with suppress(msgspec.ValidationError):
                stored.append(msgspec.convert(sibling.value, Reservation))
        return stored, reading.dots
