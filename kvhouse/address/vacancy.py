"""Checks that the address in a house's file is free, before the house takes it."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import suppress
from ipaddress import IPv4Address

from kvhouse.address.interface import Interface, is_assigned_here


def _has_it(owner: str, address: str) -> str:
    return f"address: {owner} has {address} already; first give it another address, or choose a free one for the house"


def taken_here(address: str, host: str) -> Iterator[str]:
    """Yield a refusal if this machine, which is `host`, has the address as its own."""
    with suppress(OSError):  # the address's program reports that
        if address and is_assigned_here(IPv4Address(address)):
            yield _has_it(host, address)


async def taken_elsewhere(address: str, hosts: Mapping[str, str]) -> str | None:
    """Return a refusal if another machine has an address that is new to the house. `hosts` are by IP address."""
    if address in hosts:
        return _has_it(hosts[address], address)
    with suppress(OSError):  # this machine is on another network
        interface = Interface(IPv4Address(address))
        try:
            if owner := await interface.other_owner():
                return _has_it(f"the device {owner}", address)
        except PermissionError:
            if await interface.is_served():
                return _has_it("another machine", address)
    return None
