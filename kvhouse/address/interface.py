"""Puts an address on a network interface for a short lifetime, and probes and announces it by ARP (RFC 5227).

This needs the capabilities CAP_NET_ADMIN and CAP_NET_RAW. All calls raise OSError.
"""

from __future__ import annotations

import errno
import os
import socket
import struct
import sys
from contextlib import suppress
from ipaddress import IPv4Address
from pathlib import Path as FilePath
from typing import Final

import anyio

from kvhouse.address.connections import Connection, accepted, established, tickle

LIFETIME_S: Final = 3
"""Unless it is renewed, the kernel removes the address after this time. So a program that hangs loses it."""
PROBES: Final = 3
PROBE_S: Final = 0.1

_ROUTES: Final = FilePath("/proc/net/route")
_ARP: Final = 0x0806
_ARP_PACKET: Final = struct.Struct("!HHBBH6s4s6s4s")
_REQUEST_FOR_IPV4: Final = (1, 0x0800, 6, 4, 1)
_EVERYONE: Final = b"\xff" * 6
_NEW_ADDRESS: Final = 20
_DELETE_ADDRESS: Final = 21
_REQUEST_WITH_ACK: Final = 0x005
_CREATE_OR_REPLACE: Final = 0x500
_LOCAL: Final = 2
_LIFETIMES: Final = 6
_HEADER: Final = struct.Struct("=IHHII")


def interface_for(address: IPv4Address, routes: str) -> str | None:
    """Return the interface that is on the address's network, by the kernel's table of routes."""
    number = int.from_bytes(address.packed, sys.byteorder)
    found: list[tuple[int, int, str]] = []
    for line in routes.splitlines()[1:]:
        name, network, gateway, _, _, _, metric, mask, *_ = line.split()
        if int(mask, 16) and not int(gateway, 16) and number & int(mask, 16) == int(network, 16):
            found.append((-int(mask, 16).bit_count(), int(metric), name))
    return min(found)[-1] if found else None


class Interface:
    """The interface on which `address` belongs."""

    def __init__(self, address: IPv4Address) -> None:
        name = interface_for(address, _ROUTES.read_text(encoding="ascii", errors="replace"))
        if name is None:
            raise OSError(errno.ENETUNREACH, "this host is not on its network")
        self._name: Final = name
        self._address: Final = address.packed
        self._accepted = -1
        self._connections: list[Connection] = []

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
        with self._arp_socket() as arp:
            self._send_arp(arp, sender=self._address)

    def connections(self) -> list[Connection]:
        """Return the TCP connections at the address. Closed ones stay in the list until there is a new one."""
        if (count := accepted()) != self._accepted:
            self._accepted = count
            self._connections = established(IPv4Address(self._address))
        return self._connections

    def tickle(self, connections: list[Connection]) -> None:
        """Make the devices that had these connections with another host dial again."""
        tickle(IPv4Address(self._address), connections)

    async def other_owner(self) -> str | None:
        """Return the hardware address of another machine that answers for the address."""
        with self._arp_socket() as arp:
            for _ in range(PROBES):
                self._send_arp(arp, sender=bytes(4))
                await anyio.sleep(PROBE_S)
                with suppress(BlockingIOError):
                    while packet := arp.recv(_ARP_PACKET.size):
                        *_, hardware, sender, _, _ = _ARP_PACKET.unpack(packet.ljust(_ARP_PACKET.size))
                        if sender == self._address and hardware != arp.getsockname()[4]:
                            return str(hardware.hex(":"))
        return None

    def _arp_socket(self) -> socket.socket:
        arp = socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK)
        try:
            arp.bind((self._name, _ARP))
        except OSError:
            arp.close()
            raise
        return arp

    def _send_arp(self, arp: socket.socket, sender: bytes) -> None:
        packet = _ARP_PACKET.pack(*_REQUEST_FOR_IPV4, arp.getsockname()[4], sender, bytes(6), self._address)
        arp.sendto(packet, (self._name, _ARP, 0, 0, _EVERYONE))

    def _ask_kernel(self, kind: int, flags: int, attributes: bytes) -> None:
        """Send a request about the address, with a prefix of 32 bits so that no route changes."""
        body = struct.pack("=BBBBI", socket.AF_INET, 32, 0, 0, socket.if_nametoindex(self._name))
        body += struct.pack("=HH4s", 8, _LOCAL, self._address) + attributes
        with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, socket.NETLINK_ROUTE) as kernel:
            kernel.send(_HEADER.pack(_HEADER.size + len(body), kind, _REQUEST_WITH_ACK | flags, 1, 0) + body)
            (result,) = struct.unpack_from("=i", kernel.recv(4096), _HEADER.size)
        if result:
            raise OSError(-result, os.strerror(-result))
