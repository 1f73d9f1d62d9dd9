"""Finds the real router from a container with published ports.

The gateway of such a container is a bridge in its own machine, which answers even if the machine's cable is out.
"""

from __future__ import annotations

import os
import socket
import struct
from collections.abc import Iterable
from contextlib import suppress
from ipaddress import IPv4Address, IPv4Network, ip_address
from pathlib import Path
from typing import Final

import anyio

from kvnode.model.lan import interface_for, read_routes

_CONTAINER_MARKS: Final = ("/.dockerenv", "/run/.containerenv")
_POOLS: Final = (IPv4Network("172.16.0.0/12"), IPv4Network("10.88.0.0/15"))
"""Docker and Podman take the addresses of their bridges from these."""
_NOWHERE: Final = ("192.0.2.1", 9)
"""An address that is reserved for documentation. A packet to it expires at the router."""
_IP_RECVERR: Final = 11
_ICMP_ERROR: Final = struct.Struct("=5xBB13x4s")
"""The type, the code and the sender in a ``sock_extended_err`` and the address after it; see ip(7)."""
_FROM_A_ROUTER: Final = ((11, 0), (3, 0))
"""Time exceeded, and network unreachable."""


def is_bridge_to(gateway: str, peers: Iterable[str]) -> bool:
    """Return True if a gateway is the bridge of this container, and one of the `peers` lies beyond it."""
    bridge = IPv4Address(gateway)
    if not any(bridge in pool for pool in _POOLS) or not any(map(os.path.exists, _CONTAINER_MARKS)):
        return False
    with suppress(OSError):
        routes = read_routes()
        interface = Path("/sys/class/net", str(interface_for(bridge, routes)))
        if (interface / "iflink").read_text() == (interface / "ifindex").read_text():
            return False  # a card of the machine itself
        for peer in peers:
            address = ip_address(peer.removeprefix("::ffff:"))
            if isinstance(address, IPv4Address) and (address == bridge or interface_for(address, routes) is None):
                return True
    return False


async def router_beyond(bridge: str, timeout_s: float) -> str | None:
    """Return the second hop of the default route, as traceroute finds it, or None if it does not answer."""
    with anyio.move_on_after(timeout_s), suppress(OSError), socket.socket(type=socket.SOCK_DGRAM) as probe:
        probe.setblocking(False)
        probe.setsockopt(socket.IPPROTO_IP, socket.IP_TTL, 2)
        probe.setsockopt(socket.IPPROTO_IP, _IP_RECVERR, 1)
        probe.sendto(b"", _NOWHERE)
        await anyio.wait_readable(probe)
        _, errors, _, _ = probe.recvmsg(1, 256, socket.MSG_ERRQUEUE)
        for _, _, error in errors:
            icmp_type, code, sender = _ICMP_ERROR.unpack_from(error)
            if (icmp_type, code) in _FROM_A_ROUTER and socket.inet_ntoa(sender) != bridge:
                return socket.inet_ntoa(sender)
    return None
