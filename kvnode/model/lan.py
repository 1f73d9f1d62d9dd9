"""The kernel's IPv4 routes, and ARP (RFC 826). An ARP socket needs the capability CAP_NET_RAW. Calls raise OSError."""

from __future__ import annotations

import errno
import platform
import socket
import struct
import sys
from contextlib import suppress
from ipaddress import IPv4Address
from pathlib import Path as FilePath
from typing import Final

_ROUTES: Final = FilePath("/proc/net/route")
_NO_ADDRESS: Final = "00000000"
_ARP: Final = 0x0806
_ARP_PACKET: Final = struct.Struct("!HHBBH6s4s6s4s")
_REQUEST_FOR_IPV4: Final = (1, 0x0800, 6, 4, 1)
_EVERYONE: Final = b"\xff" * 6


def read_routes() -> str:
    """Return the kernel's table of routes."""
    return _ROUTES.read_text(encoding="ascii", errors="replace")


def default_gateways(table: str) -> list[str]:
    """Return the gateways of the default routes in the kernel's table."""
    rows = [line.split() for line in table.splitlines()[1:]]
    gateways = [gateway for _, destination, gateway, *_ in rows if destination == _NO_ADDRESS != gateway]
    return [socket.inet_ntoa(struct.pack("=I", int(gateway, 16))) for gateway in gateways]


def lan_address() -> str | None:
    """Return this host's address in the network of its router, or None if it has no router."""
    with suppress(OSError), socket.socket(type=socket.SOCK_DGRAM) as route:
        if gateways := default_gateways(read_routes()):
            route.connect((gateways[0], 9))  # this looks up the route, and sends nothing
            return str(route.getsockname()[0])
    return None


def host_for_phones() -> str:
    """Return this host's address, or else its mDNS name. Many routers do not resolve a bare name."""
    name = platform.node()
    return lan_address() or (name if "." in name else f"{name}.local")


def interface_for(address: IPv4Address, routes: str) -> str | None:
    """Return the interface that is on the address's network, by the kernel's table of routes."""
    number = int.from_bytes(address.packed, sys.byteorder)
    found: list[tuple[int, int, str]] = []
    for line in routes.splitlines()[1:]:
        name, network, gateway, _, _, _, metric, mask, *_ = line.split()
        if int(mask, 16) and not int(gateway, 16) and number & int(mask, 16) == int(network, 16):
            found.append((-int(mask, 16).bit_count(), int(metric), name))
    return min(found)[-1] if found else None


def arp_socket(interface: str) -> socket.socket:
    """Open a non-blocking socket for the ARP packets of an interface."""
    if sys.platform != "linux":
        raise OSError(errno.EAFNOSUPPORT, "ARP needs Linux")
    arp = socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK)
    try:
        arp.bind((interface, _ARP))
    except OSError:
        arp.close()
        raise
    return arp


def arp_request(arp: socket.socket, sender: IPv4Address, wanted: IPv4Address) -> None:
    """Ask everyone for the owner of an address."""
    interface, _, _, _, hardware = arp.getsockname()
    packet = _ARP_PACKET.pack(*_REQUEST_FOR_IPV4, hardware, sender.packed, bytes(6), wanted.packed)
    arp.sendto(packet, (interface, _ARP, 0, 0, _EVERYONE))


def arp_sender(arp: socket.socket, address: IPv4Address) -> str | None:
    """Read the packets that have come, and return the hardware address of another machine that claims an address."""
    with suppress(BlockingIOError):
        while packet := arp.recv(_ARP_PACKET.size):
            *_, hardware, sender, _, _ = _ARP_PACKET.unpack(packet.ljust(_ARP_PACKET.size))
            if sender == address.packed and hardware != arp.getsockname()[4]:
                return str(hardware.hex(":"))
    return None
