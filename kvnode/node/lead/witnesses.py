"""Finds the witnesses of a house, and asks whether they are there. This needs no privileges.

A probe dials the discard port. A refusal proves as much as a connection, and a device that serves one client at a time
is not disturbed.
"""

from __future__ import annotations

import socket
import struct
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from ipaddress import ip_address
from pathlib import Path as FilePath
from typing import Any, Final, Protocol

import anyio

DISCARD_PORT: Final = 9
PROBE_S: Final = 1.2
"""The time limit of a probe. The kernel repeats a lost attempt after a second."""
THIS_MACHINE: Final = "(local)"
_ROUTES: Final = FilePath("/proc/net/route")
_NO_ADDRESS: Final = "00000000"


class Surroundings(Protocol):
    """The network around a host."""

    def witnesses(self, devices: Sequence[str], known: Sequence[str]) -> Sequence[str]:
        """Return the witnesses to probe, given the devices that agents dial and the witnesses that are `known`."""

    def witness_at(self, host: str, port: int) -> str | None:
        """Return the witness that an agent dials at this address, or None if it cannot be one."""

    async def answers(self, witness: str) -> bool:
        """Probe a witness. The caller limits the time."""


class Lan:
    """The real network. `link_ends` returns the local and the remote host of each link."""

    def __init__(self, link_ends: Callable[[], Iterable[tuple[str, str]]]) -> None:
        self._link_ends: Final = link_ends

    def witnesses(self, devices: Sequence[str], known: Sequence[str]) -> Sequence[str]:
        """Look for new witnesses only while a link leaves this machine. Between nodes on one, no cable can be out."""
        are_local = [_is_here(local, remote) for local, remote in self._link_ends()]
        if all(are_local):
            return known or ([THIS_MACHINE] if are_local else [])
        routers: list[str] = []
        with suppress(OSError):
            routers = default_gateways(_ROUTES.read_text(encoding="ascii", errors="replace"))
        return [*routers, *devices]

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
        try:
            family, _, _, _, address = (await _resolve(witness))[0]
            with socket.socket(family, socket.SOCK_DGRAM) as route:
                route.connect(address)  # sends nothing
                if _is_here(route.getsockname()[0], address[0]):
                    return False
            with socket.socket(family) as probe:
                probe.setblocking(False)
                with suppress(BlockingIOError):
                    probe.connect(address)
                # A busy host may run past the caller's limit, while the kernel has long had the answer.
                with anyio.move_on_after(PROBE_S, shield=True):
                    await anyio.wait_writable(probe)
                if error := probe.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR):
                    raise OSError(error, "no connection")
                probe.getpeername()  # fails while there is no answer
        except ConnectionRefusedError:
            return True
        except (OSError, UnicodeError):
            return False
        return True


async def _resolve(witness: str) -> Sequence[tuple[Any, ...]]:
    """Resolve a name. An address takes no time."""
    with suppress(socket.gaierror):
        return socket.getaddrinfo(witness, DISCARD_PORT, type=socket.SOCK_STREAM, flags=socket.AI_NUMERICHOST)
    return await anyio.getaddrinfo(witness, DISCARD_PORT, type=socket.SOCK_STREAM)


def default_gateways(table: str) -> list[str]:
    """Return the gateways of the default routes in the kernel's table."""
    rows = [line.split() for line in table.splitlines()[1:]]
    gateways = [gateway for _, destination, gateway, *_ in rows if destination == _NO_ADDRESS != gateway]
    return [socket.inet_ntoa(struct.pack("=I", int(gateway, 16))) for gateway in gateways]


def _is_here(local: str, remote: str) -> bool:
    return local == remote or ip_address(remote.removeprefix("::ffff:")).is_loopback
