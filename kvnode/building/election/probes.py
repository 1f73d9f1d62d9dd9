"""The ways of asking another machine whether it is there.

The first is to dial the discard port. A refusal proves as much as a connection, and a device that serves one client at
a time is not disturbed. Firewalls such as pfSense drop that, so there are others. Ping and ARP are left out where the
system does not allow them. All calls raise OSError.
"""

from __future__ import annotations

import errno
import os
import socket
import struct
from collections.abc import Callable, Sequence
from contextlib import ExitStack, suppress
from functools import partial
from ipaddress import IPv4Address
from typing import Final, NamedTuple, Protocol

import anyio

from kvnode.model.lan import arp_request, arp_sender, arp_socket, interface_for, read_routes

DISCARD_PORT: Final = 9
ROUTER_PORTS: Final = (53, 443)
"""A router that drops all else still serves names or its own page."""
_ECHO_REQUEST: Final = 8
_ECHO_REPLY: Final = b"\x00"
_IP_HEADER_WORDS: Final = 0x0F


class Target(NamedTuple):
    """The address of another machine, and our own on the way there."""

    family: socket.AddressFamily
    address: str
    local: str


class Probe(Protocol):
    """One question that has been sent."""

    sock: socket.socket

    async def wait(self) -> None:
        """Wait until there may be an answer."""

    def is_answered(self) -> bool:
        """Return True if the answer is there. Raises OSError if none can come any more."""


Method = Callable[[Target], Probe]


class Dial:
    """An attempt to connect. The kernel repeats it after a second."""

    def __init__(self, target: Target, port: int | None = None) -> None:
        self.sock = socket.socket(target.family)
        self.sock.setblocking(False)
        self._error = self.sock.connect_ex((target.address, port or DISCARD_PORT))

    async def wait(self) -> None:
        """Wait until the attempt has ended."""
        await anyio.wait_writable(self.sock)

    def is_answered(self) -> bool:
        """Return True for a connection or a refusal."""
        self._error = self.sock.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR) or self._error
        if self._error in (errno.ECONNREFUSED, errno.ECONNRESET):
            return True
        if self._error not in (0, errno.EINPROGRESS):
            raise OSError(self._error, os.strerror(self._error))
        with suppress(OSError):
            return bool(self.sock.getpeername())
        return False


class Ping:
    """An ICMP echo request."""

    def __init__(self, target: Target) -> None:
        if target.family != socket.AF_INET:
            raise OSError(errno.EAFNOSUPPORT, "only IPv4 is pinged")
        try:
            self.sock = socket.socket(type=socket.SOCK_DGRAM, proto=socket.IPPROTO_ICMP)
        except PermissionError:
            self.sock = socket.socket(type=socket.SOCK_RAW, proto=socket.IPPROTO_ICMP)
        self._mark: Final = os.urandom(8)
        with ExitStack() as stack:
            stack.enter_context(self.sock)
            self.sock.setblocking(False)
            self.sock.connect((target.address, 0))
            self.sock.send(_echo_request(self._mark))
            stack.pop_all()

    async def wait(self) -> None:
        """Wait for a packet."""
        await anyio.wait_readable(self.sock)

    def is_answered(self) -> bool:
        """Return True if the reply to this request has come. A raw socket gets all others too, with their header."""
        with suppress(BlockingIOError):
            while packet := self.sock.recv(256):
                start = (packet[0] & _IP_HEADER_WORDS) * 4 if self.sock.type == socket.SOCK_RAW else 0
                if packet.startswith(_ECHO_REPLY, start) and packet.endswith(self._mark):
                    return True
        return False


class Arp:
    """An ARP request, which no firewall drops. It reaches only this network."""

    def __init__(self, target: Target) -> None:
        is_ipv4 = target.family == socket.AF_INET
        interface = interface_for(IPv4Address(target.address), read_routes()) if is_ipv4 else None
        if interface is None:
            raise OSError(errno.ENETUNREACH, "it is on another network")
        self._address: Final = IPv4Address(target.address)
        self.sock = arp_socket(interface)
        with ExitStack() as stack:
            stack.enter_context(self.sock)
            arp_request(self.sock, IPv4Address(target.local), self._address)
            stack.pop_all()

    async def wait(self) -> None:
        """Wait for a packet."""
        await anyio.wait_readable(self.sock)

    def is_answered(self) -> bool:
        """Return True if the machine has sent any ARP packet."""
        return arp_sender(self.sock, self._address) is not None


FOR_DEVICES: Final[Sequence[Method]] = (Dial, Ping)
FOR_ROUTERS: Final[Sequence[Method]] = (Dial, Ping, *(partial(Dial, port=port) for port in ROUTER_PORTS), Arp)


def target_at(family: socket.AddressFamily, address: str) -> Target:
    """Look up the route to an address. This sends nothing."""
    with socket.socket(family, socket.SOCK_DGRAM) as route:
        route.connect((address, DISCARD_PORT))
        return Target(family, address, route.getsockname()[0])


async def ask(target: Target, methods: Sequence[Method], seconds: float, *, enough: int = 1) -> list[Method]:
    """Send a probe by each method at once. Return those that are answered in time, as soon as there are `enough`.

    This does not raise. A busy host may look too late, so an answer that the kernel already has still counts then.
    """
    answered: dict[Probe, Method] = {}
    with ExitStack() as stack:
        sent: dict[Probe, Method] = {}
        for method in methods:
            with suppress(OSError):
                probe = method(target)
                stack.enter_context(probe.sock)
                sent[probe] = method

        async def follow(probe: Probe) -> None:
            with suppress(OSError):
                while not probe.is_answered():
                    await probe.wait()
                answered[probe] = sent[probe]
                if len(answered) >= enough:
                    tasks.cancel_scope.cancel()

        with anyio.move_on_after(seconds):
            async with anyio.create_task_group() as tasks:
                for probe in sent:
                    tasks.start_soon(follow, probe)
        for probe in sent.keys() - answered.keys():
            with suppress(OSError):
                if probe.is_answered():
                    answered[probe] = sent[probe]
        return [method for probe, method in sent.items() if probe in answered]


def _echo_request(data: bytes) -> bytes:
    """Return a request with the checksum of RFC 1071."""
    words = struct.unpack(f"!{len(data) // 2}H", data)
    total = (_ECHO_REQUEST << 8) + sum(words)
    while total >> 16:
        total = (total & 0xFFFF) + (total >> 16)
    return struct.pack("!BBHHH", _ECHO_REQUEST, 0, ~total & 0xFFFF, 0, 0) + data
