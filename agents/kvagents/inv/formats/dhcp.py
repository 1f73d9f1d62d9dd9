"""Subnets and reservations for DHCP servers, and the configuration of Kea."""

from __future__ import annotations

import json
from collections.abc import Iterator
from ipaddress import IPv4Network
from typing import Any, NamedTuple

from kvagents.inv.fields import Address
from kvagents.inv.model import Inventory, Net, host_numbers


class Subnet(NamedTuple):
    """An IPv4 prefix of a net."""

    name: str
    net: Net
    prefix: IPv4Network
    pool: tuple[Address, Address] | None
    router: Address | None


def subnets(inventory: Inventory) -> Iterator[Subnet]:
    """All IPv4 prefixes. A pool or gateway that does not fit is left out."""
    for name, net in inventory.nets.items():
        for prefix in net.prefixes:
            if isinstance(prefix, IPv4Network):
                usable = host_numbers(prefix)
                has_pool = net.dhcp and net.dhcp[0] in usable and net.dhcp[-1] in usable
                pool = (prefix[net.dhcp[0]], prefix[net.dhcp[-1]]) if has_pool else None
                router = prefix[net.gateway] if net.gateway is not None and net.gateway in usable else None
                yield Subnet(name, net, prefix, pool, router)


def reservations(inventory: Inventory, net: str) -> dict[str, tuple[int, str]]:
    """Number and host by MAC address. A MAC address with several numbers in the net gets the lowest."""
    found: dict[str, tuple[int, str]] = {}
    for number, port in inventory.assigned[net].items():
        if port in inventory.ports and (mac := inventory.ports[port].mac):
            found.setdefault(mac, (number, port.host))
    return found


def write_kea(inventory: Inventory) -> str:
    """A configuration for kea-dhcp4. Kea is not a DNS server, so it names those of the net, or else its gateway."""

    def describe(subnet: Subnet) -> dict[str, Any]:
        servers = ", ".join(str(one) for one in subnet.net.dns if one.version == 4) or subnet.router
        options = {"routers": subnet.router, "domain-name-servers": servers, "domain-name": subnet.net.domain}
        return {
            "id": int(subnet.prefix.network_address),  # leases refer to it, so it must not shift when a net is added
            "subnet": str(subnet.prefix),
            "pools": [{"pool": " - ".join(map(str, subnet.pool))}] if subnet.pool else [],
            "option-data": [{"name": name, "data": str(data)} for name, data in options.items() if data],
            "reservations": [
                {"hw-address": mac, "ip-address": str(subnet.prefix[number]), "hostname": host}
                for mac, (number, host) in reservations(inventory, subnet.name).items()
                if number in host_numbers(subnet.prefix)
            ],
        }

    return json.dumps({"Dhcp4": {"subnet4": list(map(describe, subnets(inventory)))}}, indent=2) + "\n"
