"""Learns other nodes' addresses from their records at ``@.nodes.NAME``, and determines our own.

A record is a map whose ``addresses`` is a list of ``HOST:PORT`` strings, and whose ``host`` is the machine's name.
On another machine a loopback address is meaningless and may lead to an unrelated process, so only nodes that listen
exclusively on loopback announce or use one.
"""

from __future__ import annotations

import re
import socket
from collections.abc import Collection, Iterable
from contextlib import suppress
from ipaddress import ip_address, ip_network
from typing import Final

from kvnode.core.entry import Siblings
from kvnode.core.path import path_key
from kvnode.core.system import maps_in
from kvnode.core.tree import Tree
from kvnode.transport.address import Address, AddressError, parse_address

NODES: Final = ("@", "nodes")
NODES_KEY: Final = path_key(NODES)
MAX_NODES: Final = 256
"""The maximum number of discovered nodes to dial. The first ones by name are chosen."""
MAX_ADDRESSES: Final = 8
"""The maximum number of addresses to try per node."""
_ROUTE_TARGETS: Final = ((socket.AF_INET, "192.0.2.1"), (socket.AF_INET6, "2001:db8::1"))
"""Addresses reserved for documentation. The route to them reveals the local address; nothing is sent."""
_BRIDGE_POOL: Final = ip_network("172.16.0.0/12")
"""Docker takes the addresses of its first bridges from here."""
_HOST_NAME: Final = re.compile(r"(?=.{1,253}\Z)[a-z0-9][a-z0-9_-]*(\.[a-z0-9][a-z0-9_-]*)*")


def learned(tree: Tree, own_name: str, *, loopback: bool) -> dict[str, tuple[Address, ...]]:
    """Return the addresses of every other member by name, omitting loopback addresses unless `loopback` is set."""
    out: dict[str, tuple[Address, ...]] = {}
    for _, siblings in tree.scan(NODES):
        path = siblings[0].details.path
        if len(path) != 3 or not isinstance(path[2], str) or path[2] == own_name:
            continue
        addresses = tuple(a for a in _addresses(siblings) if loopback or not a.is_loopback)[:MAX_ADDRESSES]
        if addresses:
            out[path[2]] = addresses
        if len(out) >= MAX_NODES:
            break
    return out


def _addresses(siblings: Siblings) -> list[Address]:
    """Return the addresses of all siblings, newest first. If records conflict, one of them is right."""
    found: dict[Address, None] = {}
    for record in maps_in(sorted(siblings, key=lambda v: v.order, reverse=True)):
        texts = record.get("addresses")
        for text in texts if isinstance(texts, list) else ():
            address = _read(text)
            if address is not None:
                found[address] = None
    return list(found)


def _read(text: object) -> Address | None:
    if not isinstance(text, str):
        return None
    try:
        address = parse_address(text)
    except AddressError:
        return None
    return address if address.kind == "tcp" and address.port else None


def by_name(tree: Tree, member: str, port: int) -> list[Address]:
    """Return a member's addresses by the name of its machine and by its own, each for DNS and for mDNS.

    The two names are often equal, and the records of releases before 1.0.0 lack the first.
    """
    names = [record.get("host") for record in maps_in(tree.at((*NODES, member)))][:1]
    hosts: list[str] = []
    for name in (*names, member):
        if isinstance(name, str) and is_host_name(name):
            hosts += [name.lower(), f"{name.lower().partition('.')[0]}.local"]
    return [Address("tcp", host, port) for host in dict.fromkeys(hosts)]


def is_host_name(text: str) -> bool:
    """Return whether a name can lead to another machine. A resolver would take a number for an IP address."""
    labels = text.lower().split(".")
    return _HOST_NAME.fullmatch(text.lower()) is not None and labels[0] != "localhost" and not labels[-1].isdecimal()


def is_wildcard(address: Address) -> bool:
    """Return whether the address denotes all of this machine's addresses."""
    try:
        return ip_address(address.host).is_unspecified
    except ValueError:
        return not address.host


def default_hosts(listen: Address) -> set[str]:
    """Return this machine's addresses on its default routes; empty without a network, or if `listen` is specific."""
    hosts: set[str] = set()
    for family, target in _ROUTE_TARGETS:
        if not is_wildcard(listen) or (family == socket.AF_INET6 and ":" not in listen.host):
            continue
        with suppress(OSError), socket.socket(family, socket.SOCK_DGRAM) as probe:
            probe.connect((target, 9))
            hosts.add(str(probe.getsockname()[0]))
    return hosts


def is_like_a_bridge(host: str) -> bool:
    """Return True for the first address of a network, which a machine has on the bridges of its containers and guests.

    The names of bridges are no guide, since users choose them.
    """
    try:
        return ip_address(host).packed[-1] == 1
    except ValueError:
        return False


def most_reachable_first(hosts: Iterable[str], *, linked: Collection[str], routed: Collection[str]) -> list[str]:
    """Sort this machine's addresses: those that links use, then those on default routes, the others, and bridges."""

    def rank(host: str) -> tuple[bool, bool, bool, bool, bool, str]:
        is_bridge = host not in routed and is_like_a_bridge(host)
        is_dockers = is_bridge and ip_address(host) in _BRIDGE_POOL
        return is_bridge, host not in linked, host not in routed, is_dockers, ":" in host, host

    return sorted(set(hosts), key=rank)


def own_addresses(
    listen: Address, linked: Iterable[str], routed: Iterable[str] = (), others: Iterable[str] = ()
) -> list[str]:
    """Return the addresses to announce: `listen` or, for a wildcard, those that peers are most likely to reach.

    The candidates are the local addresses of the links, those on the default routes, and any `others`.
    """
    if not is_wildcard(listen):
        return [str(listen)]
    linked, routed, others = ({host.partition("%")[0] for host in some} for some in (linked, routed, others))
    hosts = most_reachable_first([*linked, *routed, *others], linked=linked, routed=routed)
    addresses = [Address("tcp", host, listen.port) for host in hosts]
    return [str(a) for a in addresses if not a.is_loopback and not _is_link_local(a.host)][:MAX_ADDRESSES]


def _is_link_local(host: str) -> bool:
    try:
        return ip_address(host).is_link_local
    except ValueError:
        return False
