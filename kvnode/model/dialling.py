"""Where devices and gateways dial the house, as the servers say in their statuses. Pure.

======================= ============================================================================================
field of a status       has
======================= ============================================================================================
:data:`ADDRESS`         the house's address, at a broker or page on a host that may hold it
:data:`DIALLED`         for devices on other machines, the address of this host that each has dialled
:data:`LOCAL_CLIENTS`   the clients of a broker that run on one of the hosts
:data:`UNCERTIFIED`     True if the certificate that a broker has once made for itself lacks the house's address
======================= ============================================================================================
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any, Final

import msgspec

from kvnode.core.path import Path
from kvnode.data.clock import SYSTEM
from kvnode.data.errors import ERRORS, ErrorRecord

from .sources import STATUS, state_of

NODES: Final = Path(("@", "nodes"))
BROKERS: Final = STATUS / "broker"
CALLERS: Final = Path(("@", "mqtt", "callers"))
"""Below this, the broker of each host of a house lists its clients on other machines."""
ADDRESS: Final = "address"
DIALLED: Final = "dialled"
LOCAL_CLIENTS: Final = "local_clients"
UNCERTIFIED: Final = "certificate_lacks_address"
ADDRESS_ERRORS: Final = ERRORS / (ADDRESS,)
"""Below this, each host says why it cannot hold the house's address."""
OUTSIDE_NETWORK: Final = "outside_network"
"""The code of the lead's error if the house's address is not in its network."""


class LocalClient(msgspec.Struct, frozen=True, order=True):
    """An MQTT client on a `host` of the house. If it is a gateway, its devices are below `topic`."""

    host: str
    name: str
    topic: str


class Caller(msgspec.Struct, frozen=True, order=True, array_like=True):
    """An MQTT client that has dialled the IP address `at`. Its devices are below `topic`."""

    name: str
    topic: str
    user: str
    at: str
    port: int


def callers_in(value: Any) -> list[Caller]:
    """Parse an entry below :data:`CALLERS`. Anything else has none."""
    try:
        return msgspec.convert(value, list[Caller])
    except msgspec.ValidationError:
        return []


def house_address(statuses: Iterable[Any]) -> str:
    """Return the house's address, given the statuses of its brokers. It is empty if the house has none."""
    now = SYSTEM.now()
    running = (status for status in statuses if state_of(status, now) == "running")
    return next((str(status[ADDRESS]) for status in running if status.get(ADDRESS)), "")


def hosts_outside_network(errors: Mapping[Path, Any]) -> set[str]:
    """Return the leads that have not found the house's address in their network, given :data:`ADDRESS_ERRORS`."""
    hosts = set()
    for path, value in errors.items():
        record = ErrorRecord.from_value(value)
        if record is not None and record.is_open and record.code == OUTSIDE_NETWORK:
            hosts.add(str(path[len(ADDRESS_ERRORS)]))
    return hosts


def hosts_by_address(nodes: Mapping[Path, Any]) -> dict[str, str]:
    """Return the host that has each IP address, given the entries below :data:`NODES`."""
    hosts: dict[str, str] = {}
    for path, entry in nodes.items():
        if isinstance(entry, dict):
            hosts |= {host_in(str(text)): str(path[-1]) for text in entry.get("addresses", ())}
    return hosts


def host_in(address: str) -> str:
    """Return the IP address in ``HOST:PORT``. An IPv4 address that has come through an IPv6 socket has its own form."""
    return address.rpartition(":")[0].strip("[]").removeprefix("::ffff:")


def local_clients(statuses: Iterable[Any]) -> set[LocalClient]:
    """Return the clients that run on the hosts, given the statuses of the brokers."""
    clients: set[LocalClient] = set()
    for status in statuses:
        try:
            clients.update(msgspec.convert(status.get(LOCAL_CLIENTS, []), list[LocalClient]))
        except (AttributeError, msgspec.ValidationError):
            continue
    return clients
