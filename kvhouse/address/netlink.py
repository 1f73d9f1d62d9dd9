"""Lists, adds and deletes this machine's IPv4 addresses (rtnetlink(7)). All calls raise OSError."""

from __future__ import annotations

import os
import socket
import struct
from collections.abc import Iterator
from ipaddress import IPv4Address
from typing import Final, NamedTuple

HOST_PREFIX: Final = 32
"""An address with this prefix length changes no route."""

_ERROR: Final = 2
_DONE: Final = 3
_NEW_ADDRESS: Final = 20
_DELETE_ADDRESS: Final = 21
_GET_ADDRESSES: Final = 22
_REQUEST_WITH_ACK: Final = 0x005
_CREATE_OR_REPLACE: Final = 0x500
_DUMP: Final = 0x301
_PEER: Final = 1
_LOCAL: Final = 2
_LIFETIMES: Final = 6
_HEADER: Final = struct.Struct("=IHHII")
_ADDRESS: Final = struct.Struct("=BBBBI")
_ATTRIBUTE: Final = struct.Struct("=HH")
_CACHE_INFO: Final = struct.Struct("=IIII")


class Assignment(NamedTuple):
    """An address on the `interface` with that index. A permanent one has the largest `lifetime_s`."""

    address: IPv4Address
    prefix: int
    interface: int
    lifetime_s: int


def assignments() -> Iterator[Assignment]:
    """Yield the addresses of all interfaces. This needs no capability."""
    for body in _request(_GET_ADDRESSES, _DUMP, _ADDRESS.pack(socket.AF_INET, 0, 0, 0, 0)):
        _, prefix, _, _, interface = _ADDRESS.unpack_from(body)
        attributes = dict(_records(body[_ADDRESS.size :], _ATTRIBUTE))
        _, lifetime_s, _, _ = _CACHE_INFO.unpack(attributes[_LIFETIMES])
        yield Assignment(IPv4Address(attributes[_LOCAL]), prefix, interface, lifetime_s)


def add(interface: int, address: IPv4Address, lifetime_s: int) -> None:
    """Add an address with :data:`HOST_PREFIX`, or set its lifetime."""
    lifetimes = _attribute(_LIFETIMES, _CACHE_INFO.pack(lifetime_s, lifetime_s, 0, 0))
    _request(_NEW_ADDRESS, _REQUEST_WITH_ACK | _CREATE_OR_REPLACE, _naming(interface, address) + lifetimes)


def delete(interface: int, address: IPv4Address) -> None:
    """Delete an address that has :data:`HOST_PREFIX`."""
    _request(_DELETE_ADDRESS, _REQUEST_WITH_ACK, _naming(interface, address))


def _naming(interface: int, address: IPv4Address) -> bytes:
    """Describe an address. Without the attribute for the peer, the kernel would delete it whatever its prefix is."""
    header = _ADDRESS.pack(socket.AF_INET, HOST_PREFIX, 0, 0, interface)
    return header + _attribute(_LOCAL, address.packed) + _attribute(_PEER, address.packed)


def _attribute(kind: int, data: bytes) -> bytes:
    return _ATTRIBUTE.pack(_ATTRIBUTE.size + len(data), kind) + data


def _records(data: bytes, header: struct.Struct) -> Iterator[tuple[int, bytes]]:
    """Yield the type and the body of each message or attribute. Both are padded to four bytes."""
    offset = 0
    while offset < len(data):
        size, kind, *_ = header.unpack_from(data, offset)
        yield kind, data[offset + header.size : offset + size]
        offset += size + -size % 4


def _request(kind: int, flags: int, body: bytes) -> list[bytes]:
    """Send a request, and return the bodies of its replies."""
    replies: list[bytes] = []
    with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, socket.NETLINK_ROUTE) as kernel:
        kernel.send(_HEADER.pack(_HEADER.size + len(body), kind, flags, 1, 0) + body)
        while True:
            for reply_kind, reply in _records(kernel.recv(1 << 16), _HEADER):
                if reply_kind not in (_ERROR, _DONE):
                    replies.append(reply)
                elif code := -struct.unpack_from("=i", reply)[0]:
                    raise OSError(code, os.strerror(code))
                else:
                    return replies
