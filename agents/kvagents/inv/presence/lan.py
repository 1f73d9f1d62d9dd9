"""Reads Linux's IPv4 neighbours and routes, and makes the kernel ask for neighbours. None of it needs privileges.

``/proc/net/arp`` will not do here: it lists a phone that left hours ago like one that has just answered.
"""

from __future__ import annotations

import math
import os
import socket
import struct
import sys
from collections.abc import Iterator, Sequence
from contextlib import suppress
from ipaddress import IPv4Address, IPv4Network
from pathlib import Path as FilePath
from typing import Final

from kvagents.framework import Failed
from kvagents.inv.presence.phones import Look, Neighbour

ROUTES: Final = FilePath("/proc/net/route")
PORT: Final = 5353
"""Phones listen at the port of mDNS, and drop an empty packet there."""
PER_SOCKET: Final = 64
"""Packets wait in their socket's buffer until their neighbour answers."""
_HEADER: Final = struct.Struct("=IHHII")
_NEIGHBOUR: Final = struct.Struct("=BxxxiHBB")
_ATTRIBUTE: Final = struct.Struct("=HH")
_RTM_NEWNEIGH: Final = 28
_RTM_GETNEIGH: Final = 30
_NLM_F_DUMP_REQUEST: Final = 0x301
_NDA_DST: Final = 1
_NDA_LLADDR: Final = 2
_NDA_CACHEINFO: Final = 3
_NUD_REACHABLE: Final = 0x02
_NUD_PERMANENT: Final = 0x80
_NUD_STALE_DELAY_PROBE: Final = 0x1C
_IP_UNICAST_IF: Final = 50
_BY_ROUTE: Final = 0
_SIOCGIFFLAGS: Final = 0x8913
_IFF_RUNNING: Final = 0x40
_IFF_LOOPBACK_NOARP: Final = 0x88


def look(now: float) -> Look:
    """Read the tables. `now` is the time of the event loop. Raises :class:`Failed`."""
    if sys.platform != "linux":
        raise Failed("unreadable", "only Linux can look for phones")
    try:
        networks, gateways = _routes()
        found = Look(list(_neighbours(now)), networks)
    except OSError as error:
        raise Failed("unreadable", f"cannot read the neighbour table: {error}") from None
    return Look(found.neighbours, networks, [address for address in gateways if found.is_local(address)])


def probe(addresses: Sequence[str]) -> None:
    """Send an empty UDP packet to each address.

    A host with cable and Wi-Fi in one network has entries on both, but routes through one. The kernel would never ask
    for the other entry again, so that gets a packet through its own interface.
    """
    _send(addresses, _BY_ROUTE)
    wanted = set(addresses)
    with suppress(OSError):  # the next look reports a table that cannot be read
        for neighbour in list(_neighbours(0.0)):
            if neighbour.answers is None and neighbour.address in wanted:
                _send([neighbour.address], neighbour.interface)


def _send(addresses: Sequence[str], interface: int) -> None:
    for start in range(0, len(addresses), PER_SOCKET):
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as sender:
            sender.setblocking(False)
            if interface != _BY_ROUTE:
                sender.setsockopt(socket.IPPROTO_IP, _IP_UNICAST_IF, struct.pack("!I", interface))
            for address in addresses[start : start + PER_SOCKET]:
                with suppress(OSError):  # the next look shows that it has not answered
                    sender.sendto(b"", (address, PORT))


def _routes() -> tuple[list[IPv4Network], list[str]]:
    """Return the networks of the links that work, and the default gateways."""
    networks, gateways = [], []
    for line in ROUTES.read_text().splitlines()[1:]:
        interface, destination, gateway, _, _, _, _, mask, *_ = line.split()
        network = IPv4Network((_address(destination), _address(mask)), strict=False)
        if network.is_link_local or network.is_multicast or not _has_neighbours(interface):
            continue
        if int(gateway, 16) == 0 and network.prefixlen:
            networks.append(network)
        elif not network.prefixlen:
            gateways.append(_address(gateway))
    return list(dict.fromkeys(networks)), list(dict.fromkeys(gateways))


def _address(digits: str) -> str:
    return str(IPv4Address(int(digits, 16).to_bytes(4, sys.byteorder)))


def _has_neighbours(interface: str) -> bool:
    import fcntl

    with suppress(OSError), socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as any_socket:
        reply = fcntl.ioctl(any_socket, _SIOCGIFFLAGS, struct.pack("16s24x", interface.encode()))
        flags: int = struct.unpack_from("=H", reply, 16)[0]
        return flags & (_IFF_RUNNING | _IFF_LOOPBACK_NOARP) == _IFF_RUNNING
    return False


def _neighbours(now: float) -> Iterator[Neighbour]:
    request = _NEIGHBOUR.pack(socket.AF_INET, 0, 0, 0, 0)
    with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, socket.NETLINK_ROUTE) as kernel:
        kernel.settimeout(1)
        kernel.send(_HEADER.pack(_HEADER.size + len(request), _RTM_GETNEIGH, _NLM_F_DUMP_REQUEST, 1, 0) + request)
        while True:
            data = kernel.recv(1 << 16)
            while data:
                size, kind, *_ = _HEADER.unpack_from(data)
                if kind != _RTM_NEWNEIGH:
                    return
                yield _neighbour(data[_HEADER.size : size], now)
                data = data[_aligned(size) :]


def _neighbour(message: bytes, now: float) -> Neighbour:
    _, interface, state, _, _ = _NEIGHBOUR.unpack_from(message)
    attributes, rest = {}, message[_NEIGHBOUR.size :]
    while len(rest) >= _ATTRIBUTE.size:
        size, kind = _ATTRIBUTE.unpack_from(rest)
        attributes[kind] = rest[_ATTRIBUTE.size : size]
        rest = rest[_aligned(max(size, _ATTRIBUTE.size)) :]
    address = socket.inet_ntoa(attributes[_NDA_DST])
    mac = attributes[_NDA_LLADDR].hex(":") if _NDA_LLADDR in attributes else None
    if state & _NUD_PERMANENT:
        return Neighbour(address, mac, True, now, interface)
    if not state & (_NUD_REACHABLE | _NUD_STALE_DELAY_PROBE):
        return Neighbour(address, mac, False, -math.inf, interface)
    ticks = struct.unpack_from("=I", attributes[_NDA_CACHEINFO])[0]
    confirmed = now - ticks / os.sysconf("SC_CLK_TCK")
    return Neighbour(address, mac, True if state & _NUD_REACHABLE else None, confirmed, interface)


def _aligned(size: int) -> int:
    return (size + 3) & ~3
