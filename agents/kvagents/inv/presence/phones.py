"""Decides from the kernel's neighbour table whether a phone is on the network, and which addresses to probe. Pure.

A sleeping phone ignores ping, but has to answer ARP. Any packet to its address makes the kernel ask. A phone that does
not answer counts as gone only once the router has answered after that; otherwise the network itself may be down.
"""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from ipaddress import IPv4Address, IPv4Network
from typing import Any, Final, NamedTuple

import msgspec

from kvagents.inv.model import Inventory
from kvagents.inv.presence.person import Sign

MAX_SWEPT: Final = 1024
"""A network with more addresses is not searched."""
SWEPT_AT_ONCE: Final = 256
"""The kernel's table has room for 1024 neighbours."""
SWEEP_EVERY_S: Final = 120.0
EAGER_SWEEP_EVERY_S: Final = 20.0
EAGER_FOR_S: Final = 600.0
"""A phone whose address has never been known is searched for more often, for this long."""


class Neighbour(NamedTuple):
    """An entry of the table. `answers` is None while the kernel has yet to ask again."""

    address: str
    mac: str | None
    answers: bool | None
    confirmed: float = -math.inf
    """When it last answered, by the clock of the event loop."""
    interface: int = 0
    """The kernel's number of the interface. A device can have an entry on each."""


@dataclass(frozen=True, slots=True)
class Look:
    """The host's neighbours, the networks to which it has a link, and the routers in them."""

    neighbours: Sequence[Neighbour] = ()
    networks: Sequence[IPv4Network] = ()
    routers: Sequence[str] = ()

    @property
    def outage(self) -> str:
        """The reason why a silent phone says nothing, or an empty text."""
        if not self.networks:
            return "this host is not connected to a network"
        if self.routers and not any(one.answers is not False for one in self._of_routers()):
            return f"the router {self.routers[0]} does not answer"
        return ""

    @property
    def confirmed(self) -> float:
        """When the network was last known to work."""
        return max((one.confirmed for one in self._of_routers()), default=-math.inf) if self.routers else math.inf

    def _of_routers(self) -> Iterator[Neighbour]:
        return (one for one in self.neighbours if one.address in self.routers)

    def is_local(self, address: str) -> bool:
        """Return True if an address can be reached without a router."""
        with suppress(ValueError):
            return any(IPv4Address(address) in network for network in self.networks)
        return False

    def all_addresses(self) -> list[str]:
        """Return the addresses of a sweep: those of the small private networks."""
        small = (network for network in self.networks if network.is_private and network.num_addresses <= MAX_SWEPT)
        return [str(address) for network in small for address in network.hosts()]


class Found(msgspec.Struct, frozen=True):
    """Where a phone was last found."""

    mac: str
    address: str


class Phone:
    """The phone that `given` names: a MAC address, an IPv4 address, or a name in the inventory or in a lease."""

    def __init__(self, given: str, found: Found | None, now: float) -> None:
        self.given: Final = given
        self.found = found
        self.sign = Sign(None, now, "the phone is being searched for")
        self.has_fixed_address: Final = given.count(".") == 3
        self.addresses = {given} if self.has_fixed_address else {found.address} if found else set()
        """The addresses at which it may be, and does not answer at present."""
        self.was_searched = self.has_fixed_address
        self.added: Final = now
        self._silent_since: float | None = None

    def take(self, look: Look, inventory: Inventory, seen: Mapping[str, Any], now: float) -> None:
        """Update `sign` and `addresses`. `seen` has the entries below ``inv.seen``, by MAC address."""
        macs = self._macs(inventory, seen)
        listed = {str(seen[mac].get("address")) for mac in macs & seen.keys()}
        if self.has_fixed_address:
            listed = {self.given}
        own = [one for one in look.neighbours if one.mac in macs or one.address == self.given]
        answering = next((one for one in own if one.answers), None)
        if answering is not None:
            self.found = Found(answering.mac or "", answering.address)
            self.addresses, self._silent_since = set(), None
            self.sign = self.sign.then(True, now)
            return
        self.addresses = {*listed, *(one.address for one in own), *([self.found.address] if self.found else ())}
        mistake = self._mistake(look, macs, listed)
        if look.outage or mistake:
            self._silent_since = None
            if look.outage:  # a router that has restarted may hand out other addresses
                self.was_searched = self.has_fixed_address
            self.sign = self.sign.then(None, now, look.outage or mistake, is_fault=not look.outage)
        elif self.was_searched and all(one.answers is False for one in own):
            if self._silent_since is None:
                self._silent_since = now
            if look.confirmed >= self._silent_since:
                self.sign = self.sign.then(False, self._silent_since)

    def _macs(self, inventory: Inventory, seen: Mapping[str, Any]) -> set[str]:
        if self.has_fixed_address:
            return set()
        if ":" in self.given:
            return {self.given}
        name = self.given.casefold()
        macs = {mac for mac, one in seen.items() if str(one.get("name", "")).casefold() == name}
        macs |= {one.mac for port, one in inventory.ports.items() if port.host.casefold() == name and one.mac}
        return macs or ({self.found.mac} if self.found else set())

    def _mistake(self, look: Look, macs: set[str], listed: set[str]) -> str:
        if not macs and not self.has_fixed_address:
            return f"neither the inventory nor a lease has a device called {self.given}"
        if listed and not any(map(look.is_local, listed)):
            return f"the phone's address {min(listed)} is not in a network of this host"
        return ""


class Search:
    """Chooses the addresses to probe. While a phone is missing, it sweeps the networks now and then."""

    def __init__(self) -> None:
        self._left: list[str] = []
        self._swept_at = -math.inf
        self._wanted: list[Phone] = []

    def probes(self, look: Look, phones: Sequence[Phone], now: float) -> list[str]:
        """Return the addresses for the next round. Its results must reach the phones before the next call."""
        missing = [phone for phone in phones if not phone.sign.is_home and not phone.has_fixed_address]
        may_sweep = not look.outage or self._swept_at == -math.inf  # at first, the router has not been asked
        if not self._left and may_sweep and any(self._is_due(phone, now) for phone in missing):
            self._left, self._swept_at, self._wanted = look.all_addresses(), now, list(phones)
        swept, self._left = self._left[:SWEPT_AT_ONCE], self._left[SWEPT_AT_ONCE:]
        if not self._left:
            for phone in (*self._wanted, *(phone for phone in phones if phone.sign.is_home)):
                phone.was_searched = True
        addresses = {*swept, *look.routers, *(address for phone in phones for address in phone.addresses)}
        return sorted(filter(look.is_local, addresses))

    def _is_due(self, phone: Phone, now: float) -> bool:
        is_eager = phone.found is None and now - phone.added < EAGER_FOR_S
        pause_s = EAGER_SWEEP_EVERY_S if is_eager else SWEEP_EVERY_S
        return not phone.was_searched or now - self._swept_at >= pause_s
