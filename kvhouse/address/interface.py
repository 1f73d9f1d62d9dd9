"""Puts an address on a network interface for a short lifetime, and probes and announces it by ARP (RFC 5227).

This needs the capabilities CAP_NET_ADMIN and CAP_NET_RAW. All calls raise OSError.
"""

from __future__ import annotations

import errno
import os
import socket
import struct
from contextlib import suppress
from ipaddress import IPv4Address
from typing import Final

import anyio

from kvhouse.address.connections import Connection, accepted, established, tickle
from kvnode.building.election.probes import FOR_DEVICES, ask, target_at
from kvnode.model.lan import arp_request, arp_sender, arp_socket, interface_for, read_routes

LIFETIME_S: Final = 3
"""Unless it is renewed, the kernel removes the address after this time. So a program that hangs loses it."""
PROBES: Final = 3
PROBE_S: Final = 0.1

_NOBODY: Final = IPv4Address(0)
_NEW_ADDRESS: Final = 20
_DELETE_ADDRESS: Final = 21
_REQUEST_WITH_ACK: Final = 0x005
_CREATE_OR_REPLACE: Final = 0x500
_LOCAL: Final = 2
_LIFETIMES: Final = 6
_HEADER: Final = struct.Struct("=IHHII")


class Interface:
    """The interface on which `address` belongs."""

    def __init__(self, address: IPv4Address) -> None:
        name = interface_for(address, read_routes())
        if name is None:
            raise OSError(errno.ENETUNREACH, "this host is not on its network")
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
        lifetimes = struct.pack("=HHIIII", 20, _LIFETIMES, LIFETIME_S, LIFETIME_S, 0, 0)
        self._ask_kernel(_NEW_ADDRESS, _CREATE_OR_REPLACE, lifetimes)

    def remove(self) -> None:
        """Remove the address, if it is there."""
        try:
            self._ask_kernel(_DELETE_ADDRESS, 0, b"")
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
        with arp_socket(self._name) as arp:
            for _ in range(PROBES):
                arp_request(arp, _NOBODY, self._address)
                await anyio.sleep(PROBE_S)
                if owner := arp_sender(arp, self._address):
                    return owner
        return None

    async def is_served(self) -> bool:
        """Return True if a machine answers at the address, beyond ARP. A proxy for ARP also answers for a dead one."""
        return bool(await ask(target_at(socket.AF_INET, str(self._address)), FOR_DEVICES, PROBES * PROBE_S))

    def _ask_kernel(self, kind: int, flags: int, attributes: bytes) -> None:
        """Send a request about the address, with a prefix of 32 bits so that no route changes."""
        body = struct.pack("=BBBBI", socket.AF_INET, 32, 0, 0, self._index)
        body += struct.pack("=HH4s", 8, _LOCAL, self._address.packed) + attributes
        with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, socket.NETLINK_ROUTE) as kernel:
            kernel.send(_HEADER.pack(_HEADER.size + len(body), kind, _REQUEST_WITH_ACK | flags, 1, 0) + body)
            (result,) = struct.unpack_from("=i", kernel.recv(4096), _HEADER.size)
        if result:
            raise OSError(-result, os.strerror(-result))
