"""Finds the ways to this host's node: the Unix socket for an admin's work, and the port for an agent with a key."""

from __future__ import annotations

import os
from collections.abc import Sequence
from contextlib import suppress
from typing import TYPE_CHECKING, Final

import anyio

from kvnode.client import KvError, NotFound
from kvnode.core.path import Path
from kvnode.security.certificates import dialler, shown_key
from kvnode.security.statements import NODE
from kvnode.security.trustset import TrustSet
from kvnode.transport.address import DEFAULT_PORT, Address, AddressError, parse_address
from kvnode.transport.base import ConnectionClosed, DialFailed
from kvnode.transport.tcp import TcpTransport
from kvnode.transport.tls import start_tls

from .session import open_client

if TYPE_CHECKING:
    from kvnode.client import Client

ANSWER_S: Final = 5.0


async def member_at(address: Address, trust: TrustSet) -> str | None:
    """Return the name of the cluster's node that answers at a TCP address, by the key that it shows."""
    key = None
    with anyio.move_on_after(ANSWER_S), suppress(DialFailed, ConnectionClosed):
        async with TcpTransport().dial(address) as connection:
            key = shown_key(await start_tls(connection, dialler(), server=False))
    known = None if key is None else trust.whose(key)
    return known[1] if known is not None and known[0] == NODE else None


async def socket_for(addresses: Sequence[str], sockets: Sequence[str], timeout_s: float) -> str | None:
    """Return the one of this host's `sockets` that leads into the secured cluster at `addresses`, with full rights."""
    usable = []
    for socket in sockets:
        if not os.access(socket.removeprefix("unix:"), os.W_OK):
            continue
        with suppress(KvError):
            async with open_client(socket, timeout_s) as client:
                trust = await client.trust.get() if client.user is None else None
                node = client.node
            if trust is None:
                continue
            member = node if socket in addresses else await _first_member(addresses, trust)
            if member == node:
                return socket
            if member is not None:
                usable.append(socket)
    return usable[0] if usable else None


async def _first_member(addresses: Sequence[str], trust: TrustSet) -> str | None:
    for address in map(parse_address, addresses):
        if address.kind == "tcp" and (member := await member_at(address, trust)) is not None:
            return member
    return None


async def own_port(client: Client, trust: TrustSet) -> str | None:
    """Return the TCP address at which this machine reaches the node that `client` has on its Unix socket."""
    announced: list[Address] = []
    with suppress(NotFound, AddressError):
        match (await client.get(Path(("@", "nodes", client.node)))).value:
            case {"addresses": [*texts]}:
                announced = [parse_address(str(text)) for text in texts]
    announced = [address for address in announced if address.kind == "tcp"]
    loopback = [Address("tcp", "127.0.0.1", port) for port in (*(address.port for address in announced), DEFAULT_PORT)]
    for address in dict.fromkeys([*loopback, *announced]):
        if await member_at(address, trust) == client.node:
            return str(address)
    return None
