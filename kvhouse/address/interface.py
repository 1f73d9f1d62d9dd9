"""Puts an address on a network interface for a short lifetime, and probes and announces it by ARP (RFC 5227).

This needs the capabilities CAP_NET_ADMIN and CAP_NET_RAW. All calls raise OSError.
"""

from __future__ import annotations

import errno
import socket
from contextlib import suppress
from ipaddress import IPv4Address
from typing import Final

import anyio

from kvhouse.address import netlink
from kvhouse.address.connections import Connection, accepted, established, tickle
from kvnode.building.election.probes import FOR_DEVICES, ask, target_at
from kvnode.model.lan import arp_request, arp_sender, arp_socket, interface_for, lan_address, read_routes

LIFETIME_S: Final = 3
"""Unless it is renewed, the kernel removes the address after this time. So a program that hangs loses it."""
PROBES: Final = 3
PROBE_S: Final = 0.1

_NOBODY: Final = IPv4Address(0)


def is_assigned_here(address: IPv4Address) -> bool:
    """Return True if this machine has an address that kvnode has not added."""
    return any(assignment.address == address and not _is_ours(assignment) for assignment in netlink.assignments())


def _is_ours(assignment: netlink.Assignment) -> bool:
    return assignment.prefix == netlink.HOST_PREFIX and assignment.lifetime_s <= LIFETIME_S


class OutsideNetwork(OSError):
    """The host has a network, in which its address is `own`, and the house's address is not in any of its networks."""

    def __init__(self, own: str) -> None:
        super().__init__(errno.ENETUNREACH, "this host is not on its network")
        self.own: Final = own


def _own_address() -> str | None:
    """Return this host's address in its router's network, or in any other. One that it has made up does not count."""
    assigned = (assignment.address for assignment in netlink.assignments() if not _is_ours(assignment))
    usable = (str(address) for address in assigned if not address.is_loopback and not address.is_link_local)
    return lan_address() or next(usable, None)


class Interface:
    """The interface on which `address` belongs. It never changes an address that the machine has as its own."""

    def __init__(self, address: IPv4Address) -> None:
        name = interface_for(address, read_routes())
        if name is None:
            own = _own_address()
            raise OSError(errno.ENETUNREACH, "this host is not on its network") if own is None else OutsideNetwork(own)
        self._name: Final = name
        self._index: Final = socket.if_nametoindex(name)
        self._address: Final = address
        self._accepted = -1
        self._connections: list[Connection] = []

    def is_current(self) -> bool:
        """Return False if the host now reaches the address's network by another interface, or not at all."""
        with suppress(OSError):
            is_same = interface_for(self._address, read_routes()) == self._name
            return is_same and socket.if_nametoindex(self._name) == self._index
        return False

    def renew(self) -> None:
        """Add the address, or extend its lifetime."""
        self._refuse_own()
        netlink.add(self._index, self._address, LIFETIME_S)

    def remove(self) -> None:
        """Remove the address, if it is there."""
        self._refuse_own()
        try:
            netlink.delete(self._index, self._address)
        except OSError as error:
            if error.errno != errno.EADDRNOTAVAIL:
                raise

    def announce(self) -> None:
        """Tell the network that the address is here now."""
        with arp_socket(self._name) as arp:
            arp_request(arp, self._address, self._address)

    def connections(self) -> list[Connection]:
        """Return the TCP connections at the address. Closed ones stay in the list until there is a new one."""
        if (count := accepted()) != self._accepted:
            self._accepted = count
            self._connections = established(self._address)
        return self._connections

    def tickle(self, connections: list[Connection]) -> None:
        """Make the devices that had these connections with another host dial again."""
        tickle(self._address, connections)

    async def other_owner(self) -> str | None:
        """Return the hardware address of another machine that answers for the address."""
        owner = await self._probe(self._address)
        return None if owner is None or await self._is_proxy_for_us(owner) else owner

    async def _is_proxy_for_us(self, machine: str) -> bool:
        """Return True if this host holds the address, and a machine answers for the host's own address as well."""
        assigned = [assignment.address for assignment in netlink.assignments()]
        if self._address not in assigned:
            return False
        routes = read_routes()
        for address in assigned:
            if address != self._address and interface_for(address, routes) == self._name:
                return await self._probe(address) == machine
        return False

    async def _probe(self, address: IPv4Address) -> str | None:
        with arp_socket(self._name) as arp:
            for _ in range(PROBES):
                arp_request(arp, _NOBODY, address)
                await anyio.sleep(PROBE_S)
                if owner := arp_sender(arp, address):
                    return owner
        return None

    async def is_served(self) -> bool:
        """Return True if a machine answers at the address, beyond ARP. A proxy for ARP also answers for a dead one."""
        return bool(await ask(target_at(socket.AF_INET, str(self._address)), FOR_DEVICES, PROBES * PROBE_S))

    def _refuse_own(self) -> None:
        if is_assigned_here(self._address):
            how = "give the host another address, or choose a free one for the house"
            raise OSError(errno.EADDRINUSE, f"it is this host's own, so it cannot move; {how}")
