"""Tells devices at once that their connections to a former holder of the address are gone.

An idle device would notice only at its next keep-alive. So the new holder sends each one a stray acknowledgement, a
*tickle*. The device answers with its true sequence number, the kernel resets a connection that it does not know, and
the device dials again. A living connection is not harmed.
"""

from __future__ import annotations

import socket
import struct
from collections.abc import Iterable
from contextlib import suppress
from ipaddress import IPv4Address
from pathlib import Path as FilePath
from typing import Final

Connection = tuple[int, int, int]
"""The port at the house's address, and the address and port of the device."""

MAX_CONNECTIONS: Final = 1000
_TABLES: Final = (FilePath("/proc/net/tcp"), FilePath("/proc/net/tcp6"))
_COUNTERS: Final = FilePath("/proc/net/snmp")
_ESTABLISHED: Final = "01"
_SEGMENT: Final = struct.Struct("!HH8xBBHH2x")
_HEADER_OF_FIVE_WORDS: Final = 0x50
_ACK: Final = 0x10
_WINDOW: Final = 1024


def accepted() -> int:
    """Return the number of TCP connections that this machine has ever accepted. This is much quicker than a list."""
    lines = _COUNTERS.read_text(encoding="ascii").splitlines()
    names, numbers = (line.split() for line in lines if line.startswith("Tcp:"))
    return int(numbers[names.index("PassiveOpens")])


def established(address: IPv4Address) -> list[Connection]:
    """Return this machine's TCP connections at an address."""
    found = []
    for table in filter(FilePath.exists, _TABLES):
        for line in table.read_text(encoding="ascii").splitlines()[1:]:
            _, local, remote, state, *_ = line.split()
            host, port = _end(local)
            if state == _ESTABLISHED and host == int(address):
                found.append((port, *_end(remote)))
    return sorted(found)[:MAX_CONNECTIONS]


def _end(text: str) -> tuple[int, int]:
    """Parse an end of a connection. An IPv6 socket has the IPv4 address in its last four bytes."""
    host, port = text.split(":")
    return socket.ntohl(int(host[-8:], 16)), int(port, 16)


def tickle(address: IPv4Address, connections: Iterable[Connection]) -> None:
    """Send a tickle on each connection. This needs CAP_NET_RAW, and the address. Raises OSError."""
    with socket.socket(socket.AF_INET, socket.SOCK_RAW | socket.SOCK_NONBLOCK, socket.IPPROTO_TCP) as raw:
        raw.bind((str(address), 0))
        for port, device, its_port in connections:
            fields = port, its_port, _HEADER_OF_FIVE_WORDS, _ACK, _WINDOW
            pseudo_header = struct.pack("!IIHH", int(address), device, socket.IPPROTO_TCP, _SEGMENT.size)
            checksum = -int.from_bytes(pseudo_header + _SEGMENT.pack(*fields, 0)) % 0xFFFF  # RFC 1071
            with suppress(OSError):  # such as no route to this one
                raw.sendto(_SEGMENT.pack(*fields, checksum), (str(IPv4Address(device)), 0))
