"""Learns other nodes' addresses from their records at ``@.nodes.NAME``, and determines our own.

A record is a map whose ``addresses`` is a list of ``HOST:PORT`` strings, and whose ``host`` is the machine's name.
On another machine a loopback address is meaningless and may lead to an unrelated process, so only nodes that listen
exclusively on loopback announce or use one.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from ipaddress import ip_address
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


def own_addresses(listen: Address, local_hosts: Iterable[str]) -> list[str]:
    """Return the addresses to announce: `listen` or, for a wildcard, those that the links use (`local_hosts`)."""
    if not is_wildcard(listen):
        return [str(listen)]
    hosts = sorted({host.partition("%")[0] for host in local_hosts})
    addresses = [Address("tcp", host, listen.port) for host in hosts]
    return [str(a) for a in addresses if not a.is_loopback and not _is_link_local(a.host)][:MAX_ADDRESSES]


def _is_link_local(host: str) -> bool:
    try:
        return ip_address(host).is_link_local
    except ValueError:
        return False
