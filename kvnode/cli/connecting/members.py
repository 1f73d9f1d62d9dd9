"""Finds the ways to this host's node: the Unix socket for an admin's work, and the port for an agent with a key."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from typing import TYPE_CHECKING, Final

import anyio

from kvnode.cli.connecting.session import open_client
from kvnode.client import KvError, NotFound
from kvnode.core.path import Path
from kvnode.security.certificates import dialler, shown_key
from kvnode.security.rights import rights_of
from kvnode.security.statements import NODE
from kvnode.security.trustset import TrustSet
from kvnode.transport.address import DEFAULT_PORT, Address, AddressError, parse_address
from kvnode.transport.connection import ConnectionClosed, DialFailed
from kvnode.transport.tcp import TcpTransport
from kvnode.transport.tls import start_tls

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


async def way_in(addresses: Sequence[str], candidates: Sequence[str], timeout_s: float) -> str | None:
    """Return the one of `candidates` that gives this user all rights in the secured cluster at `addresses`."""
    at_other_nodes = []
    for candidate in candidates:
        node, trust = await _as_operator(candidate, timeout_s)
        if trust is None:
            continue
        member = node if candidate in addresses else await _first_member(addresses, trust)
        if member == node:
            return candidate
        if member is not None:
            at_other_nodes.append(candidate)
    return next(iter(at_other_nodes), None)


async def _as_operator(address: str, timeout_s: float) -> tuple[str, TrustSet | None]:
    """Return a node's name and, if it is secured and gives this user all rights, its trust set."""
    with suppress(KvError):
        async with open_client(address, timeout_s) as client:
            trust = await client.trust.get()
            if trust is not None and (client.user is None or rights_of(trust, client.user).operator):
                return client.node, trust
    return "", None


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
