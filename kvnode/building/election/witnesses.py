"""Finds the witnesses of a house, and asks whether they are there. This needs no privileges."""

from __future__ import annotations

import socket
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from ipaddress import ip_address
from typing import Any, Final, Protocol

import anyio

from kvnode.model.lan import default_gateways, read_routes

from .container_bridge import is_bridge_to, router_beyond
from .probes import FOR_DEVICES, FOR_ROUTERS, Dial, Method, Target, ask, target_at

PROBE_S: Final = 1.2
"""The time limit of a probe, which asks twice."""
PROMPT_S: Final = 0.3
"""A packet that has no answer within this time is taken for lost."""
THIS_MACHINE: Final = "(local)"


class Surroundings(Protocol):
    """The network around a host."""

    def witnesses(self, devices: Sequence[str], known: Sequence[str]) -> Sequence[str]:
        """Return the witnesses to probe, given the devices that agents dial and the witnesses that are `known`."""

    def witness_at(self, host: str, port: int) -> str | None:
        """Return the witness that an agent dials at this address, or None if it cannot be one."""

    async def answers(self, witness: str) -> bool:
        """Probe a witness, for up to :data:`PROBE_S`."""

    async def count_answers(self, witness: str, packets: int) -> int:
        """Send several packets to a witness at once, and return how many are answered promptly."""


class Lan:
    """The real network. `link_ends` returns the local and the remote host of each link."""

    def __init__(self, link_ends: Callable[[], Iterable[tuple[str, str]]]) -> None:
        self._link_ends: Final = link_ends
        self._routers: Final[set[str]] = set()
        self._bridges: Final[dict[str, str | None]] = {}
        """The gateways within this machine, each with the router that is asked in its place, once that is known."""
        self._methods: Final[dict[str, Method]] = {}
        """The first of the methods by which each witness has ever answered. ARP says least about lost packets."""

    def witnesses(self, devices: Sequence[str], known: Sequence[str]) -> Sequence[str]:
        """Look for new witnesses only while a link leaves this machine. Between nodes on one, no cable can be out."""
        routers: list[str] = []
        with suppress(OSError):
            routers = default_gateways(read_routes())
        self._routers.update(routers)
        peers = [remote for local, remote in self._link_ends() if not _is_here(local, remote)]
        for router in routers:
            if router not in self._bridges and is_bridge_to(router, peers):
                self._bridges[router] = None
                self._methods.pop(router, None)
        are_local = [_is_here(local, remote) for local, remote in self._link_ends()]
        if not all(are_local):
            return [*routers, *devices]
        if not known:
            return [THIS_MACHINE] if are_local else []
        return [witness for witness in known if witness in routers or witness not in self._routers]

    def witness_at(self, host: str, port: int) -> str | None:
        """Return the host, unless it is a multicast group."""
        with suppress(ValueError):
            if ip_address(host).is_multicast:
                return None
        return host

    async def answers(self, witness: str) -> bool:
        """Return True if another machine answers at this name or address."""
        if witness == THIS_MACHINE:
            return True
        target = await self._target(witness)
        if target is None:
            return False
        known = self._methods.get(witness, Dial)
        methods = FOR_ROUTERS if witness in self._routers else FOR_DEVICES
        answered = await ask(target, list(dict.fromkeys((Dial, known))), PROMPT_S)
        if not answered:
            answered = await ask(target, methods, PROBE_S - PROMPT_S)
        if not answered:
            return False
        best_so_far = self._methods.get(witness, answered[0])
        self._methods[witness] = min(answered[0], best_so_far, key=FOR_ROUTERS.index)
        return True

    async def count_answers(self, witness: str, packets: int) -> int:
        """Ask by the method that is known to work."""
        target = None if witness == THIS_MACHINE else await self._target(witness)
        if target is None:
            return 0
        return len(await ask(target, [self._methods.get(witness, Dial)] * packets, PROMPT_S, enough=packets))

    async def _target(self, witness: str) -> Target | None:
        if witness not in self._bridges:
            return await _find(witness)
        router = self._bridges[witness] or await router_beyond(witness, PROMPT_S)
        self._bridges[witness] = router
        return None if router is None else await _find(router)


async def _find(witness: str) -> Target | None:
    """Return None unless the witness is another machine, to which there is a route."""
    with anyio.move_on_after(PROBE_S), suppress(OSError, UnicodeError):
        family, _, _, _, (address, *_) = (await _resolve(witness))[0]
        target = target_at(family, address)
        return None if _is_here(target.local, address) else target
    return None


async def _resolve(witness: str) -> Sequence[tuple[Any, ...]]:
    """Resolve a name. An address takes no time."""
    with suppress(socket.gaierror):
        return socket.getaddrinfo(witness, None, type=socket.SOCK_STREAM, flags=socket.AI_NUMERICHOST)
    return await anyio.getaddrinfo(witness, None, type=socket.SOCK_STREAM)


def _is_here(local: str, remote: str) -> bool:
    return local == remote or ip_address(remote.removeprefix("::ffff:")).is_loopback
