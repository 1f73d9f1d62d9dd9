"""Finds out where a broker's clients are: which run on a host of the house, and which dial this host alone."""

from __future__ import annotations

import socket
import struct
from collections.abc import Iterable, Mapping
from ipaddress import IPv4Address, IPv4Network, ip_address
from itertools import islice
from pathlib import Path as FilePath
from typing import Any, Final

import msgspec

from kvagents.mqtt.adoption.gateways import BIRTH, HOME_ASSISTANT, base_topic, gateway_of
from kvagents.mqtt.session import Connection
from kvnode.model.dialling import DIALLED, LOCAL_CLIENTS, Caller, LocalClient, host_in

MAX_LISTED: Final = 50
MAX_CALLERS: Final = 1000
MAX_TEXT: Final = 100
_HASS_USERS: Final = ("hass", "homeassistant")
REMEMBER_S: Final = 600.0
"""A client still belongs to its host for this long after it has left, as it does just before a shutdown."""
_CONTAINER_BRIDGES: Final = ("docker", "br-", "podman", "cni-")
_ROUTES: Final = FilePath("/proc/net/route")


class Origins:
    """Describes the clients of the broker on `host`. `address` is the house's, or empty."""

    def __init__(self, host: str, address: str) -> None:
        self._host: Final = host
        self._address: Final = address
        self._local: dict[tuple[str, str], tuple[str, float]] = {}
        """By name and topic, the host of each local client, and when it was last connected."""

    def facts(
        self, connections: Iterable[Connection], hosts: Mapping[str, str], containers: list[IPv4Network], now: float
    ) -> dict[str, Any]:
        """Return the fields for the status. `hosts` has the host at each IP address."""
        dialled = {}
        for connection in connections:
            if connection.session is None or connection.connect is None:
                continue
            source, target = host_in(connection.peer), host_in(connection.dialled)
            is_here = _is_here(source, target, containers)
            if host := self._host if is_here else hosts.get(source):
                self._local[_name_and_topic(connection)] = host, now
            if self._address and not is_here and target != self._address:
                dialled[f"{connection.user or connection.session.client_id} at {source}"] = target
        self._local = {key: seen for key, seen in self._local.items() if now < seen[1] + REMEMBER_S}
        local = sorted(LocalClient(host, name, topic) for (name, topic), (host, _) in self._local.items() if name)
        return {
            LOCAL_CLIENTS: msgspec.to_builtins(local[:MAX_LISTED]) or None,
            DIALLED: dict(islice(sorted(dialled.items()), MAX_LISTED)) or None,
        }


def callers(connections: Iterable[Connection], containers: list[IPv4Network]) -> list[Caller]:
    """Describe the clients on other machines."""
    remote = []
    for connection in connections:
        target = host_in(connection.dialled)
        if connection.session is not None and not _is_here(host_in(connection.peer), target, containers):
            name, topic, user = (text[:MAX_TEXT] for text in (*_name_and_topic(connection), connection.user))
            remote.append(Caller(name, topic, user, target, int(connection.dialled.rpartition(":")[2])))
    return sorted(remote)[:MAX_CALLERS]


def _name_and_topic(connection: Connection) -> tuple[str, str]:
    """A gateway's will shows its topics. Without one, its user may be named after them."""
    will = None if connection.connect is None else connection.connect.will
    if will is None:
        return HOME_ASSISTANT if connection.user in _HASS_USERS else connection.user, connection.user
    topic = base_topic(will.topic)
    if will.topic == BIRTH[0]:
        return HOME_ASSISTANT, topic
    return gateway_of(will.topic) or connection.user or topic, topic


def container_networks() -> list[IPv4Network]:
    """Return the networks of the containers on this machine."""
    try:
        return networks_in(_ROUTES.read_text(encoding="ascii", errors="replace"))
    except OSError:
        return []


def networks_in(table: str) -> list[IPv4Network]:
    """Return the networks behind the bridges of Docker and Podman in the kernel's table of routes."""
    networks = []
    for interface, destination, *_, mask, _, _, _ in (line.split() for line in table.splitlines()[1:]):
        if interface.startswith(_CONTAINER_BRIDGES) and int(mask, 16):
            networks.append(IPv4Network(f"{_dotted(destination)}/{_dotted(mask)}"))
    return networks


def _dotted(number: str) -> str:
    return socket.inet_ntoa(struct.pack("=I", int(number, 16)))


def _is_here(source: str, dialled: str, containers: Iterable[IPv4Network]) -> bool:
    try:
        address = ip_address(source)
    except ValueError:  # a Unix socket
        return True
    is_container = isinstance(address, IPv4Address) and any(address in network for network in containers)
    return source == dialled or address.is_loopback or is_container
