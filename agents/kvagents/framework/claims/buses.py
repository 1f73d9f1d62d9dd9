"""Bus claims, which ensure that only one agent drives a bus, whatever its name.

The claim ``@.claims.KIND.NAME`` ensures that only one instance of a given name is active. It does not cover two
agents with different names that are configured for the same bus. Therefore a kind of agent names the bus of each
binding, by a path that is the same wherever in the cluster it is configured, and each agent claims below
``@.buses`` what its bindings drive. A binding whose bus is held by another agent stands by, reports an error, and
takes over when the bus is free.

The bindings of one agent share its bus claims. These follow the same rules as the instance's claim: see ``claim``.
A local bus is claimed under its machine's name in the cluster: see ``machine_name``.
"""

from __future__ import annotations

import ipaddress
import os
import platform
from collections.abc import Callable, Iterable
from contextlib import suppress
from functools import lru_cache
from typing import Final

import anyio
from anyio.abc import TaskGroup

from kvagents.framework.claims.keeper import Keeper
from kvagents.framework.claims.machine_name import MachineName
from kvnode.client import Client, KvError
from kvnode.core.path import Path

BUSES: Final = Path(("@", "buses"))
RELEASE_S: Final = 2.0
"""The time limit for releasing a claim. If it is exceeded, other agents wait for the lease to expire."""


def network_bus(host: str, port: int) -> Path:
    """Return the bus path for a host and port. All aliases of this machine map to one name.

    A host given by name in one place and by address in another counts as two buses.
    """
    return _network_bus(host, port, _this_machine())


@lru_cache(256)
def _network_bus(host: str, port: int, machine: str) -> Path:
    name = host.lower().rstrip(".")
    return Path(("tcp", machine if _is_loopback(name) else name, port))


def local_bus(device: str) -> Path:
    """Return the bus path for a local device file, such as a serial port."""
    return Path(("device", _this_machine(), os.path.realpath(device)))


def is_local(bus: Path) -> bool:
    """Return True for a bus that only this machine reaches: a device file, or a server on loopback."""
    return bus[1:2] == (_this_machine(),)


def _this_machine() -> str:
    return platform.node().lower()


def _is_loopback(host: str) -> bool:
    if host == "localhost":
        return True
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return False


class Buses:
    """An agent's bus claims. `claim` creates the keeper for a path."""

    def __init__(self, claim: Callable[[Path], Keeper], machine: MachineName) -> None:
        self._claim = claim
        self._machine: Final = machine
        self._keepers: dict[Path, tuple[Keeper, anyio.CancelScope]] = {}

    def __getitem__(self, bus: Path) -> Keeper:
        return self._keepers[bus][0]

    async def prepare(self, buses: Iterable[Path]) -> None:
        """Reserve the machine's name, if one of these buses is named after it."""
        if any(map(is_local, buses)):
            await self._machine.reserve()

    def keep(self, buses: Iterable[Path], tasks: TaskGroup) -> None:
        """Claim these buses as well. Call :meth:`prepare` first."""
        for bus in buses:
            if bus not in self._keepers:
                keeper = self._claim(self._place_of(bus))
                scope = anyio.CancelScope()
                self._keepers[bus] = keeper, scope
                tasks.start_soon(_run, keeper, scope)

    def _place_of(self, bus: Path) -> Path:
        if self._machine.is_host_name or not is_local(bus):
            return BUSES / bus
        return BUSES / (bus[0], self._machine.name.lower(), *bus[2:])

    async def keep_only(self, buses: Iterable[Path], kv: Client) -> None:
        """Release all buses except these."""
        kept = set(buses)
        for bus in [bus for bus in self._keepers if bus not in kept]:
            keeper, scope = self._keepers.pop(bus)
            scope.cancel()
            # If this fails, a standby has to wait for the lease to expire.
            with anyio.move_on_after(RELEASE_S), suppress(KvError):
                await keeper.release(kv)


async def _run(keeper: Keeper, scope: anyio.CancelScope) -> None:
    with scope:
        await keeper.run()
