"""A typed, indexed view of the entries below ``inv``. Pure."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any, Literal, NamedTuple

from kvagents.inv import fields
from kvagents.inv.fields import Address, InventoryError, Port, Prefix
from kvnode.core.path import Path


class Finding(NamedTuple):
    """A problem with an entry."""

    path: Path
    message: str
    severity: Literal["error", "warning"] = "error"


def size_of(numbers: range) -> int:
    """Like ``len``, which overflows for an IPv6 prefix on a 32-bit host."""
    return numbers.stop - numbers.start


def host_numbers(prefix: Prefix) -> range:
    """The usable numbers of a prefix. Point-to-point prefixes have no network or broadcast address."""
    size = 1 << (prefix.max_prefixlen - prefix.prefixlen)
    if size <= 2:
        return range(size)
    end = size - 1 if prefix.version == 4 else size  # only IPv4 has a broadcast address
    return range(1, min(end, fields.MAX_NUMBER))


@dataclass(slots=True)
class Vlan:
    """A VLAN."""

    id: int | None = None
    wlan: str | None = None


@dataclass(slots=True)
class Net:
    """A net. A host has the same number in each of its prefixes."""

    prefixes: Sequence[Prefix] = ()
    vlan: str | None = None
    dhcp: range = range(0)
    gateway: int | None = None
    domain: str | None = None
    dns: Sequence[Address] = ()

    def addresses(self, number: int) -> list[Address]:
        """The addresses with this number, in the prefixes that are large enough."""
        return [prefix.network_address + number for prefix in self.prefixes if number in host_numbers(prefix)]

    def number_of(self, address: Address) -> int | None:
        """The number of an address, or None if it lies outside this net."""
        return next((int(address) - int(one.network_address) for one in self.prefixes if address in one), None)

    @property
    def numbers(self) -> range:
        """The numbers that fit every prefix."""
        return min(map(host_numbers, self.prefixes), key=size_of, default=range(0))


@dataclass(slots=True)
class Interface:
    """The attributes of a port, and its numbers as pairs of net and number."""

    mac: str | None = None
    to: Port | None = None
    through: str | None = None
    native: str | None = None
    tagged: Sequence[str] = ()
    numbers: list[tuple[str, int]] = field(default_factory=list)


@dataclass(slots=True)
class Host:
    """A computer, switch or patch panel."""

    area: str | None = None
    groups: Sequence[str] = ()
    aliases: Sequence[str] = ()
    ports: list[Port] = field(default_factory=list)


class Inventory:
    """The parsed inventory. Invalid entries and attributes are left out and listed in `invalid`."""

    def __init__(self, entries: Mapping[Path, Any]) -> None:
        self.entries = entries
        self.vlans: dict[str, Vlan] = {}
        self.nets: dict[str, Net] = {}
        self.hosts: dict[str, Host] = {}
        self.ports: dict[Port, Interface] = {}
        self.assigned: defaultdict[str, dict[int, Port]] = defaultdict(dict)
        self.seen: dict[str, dict[str, Any]] = {}
        self.cables: dict[Port, Port] = {}
        """Each cable, from both ends."""
        self.through: dict[Port, Port] = {}
        """The front and rear ports of patch panels, from both sides."""
        self.invalid: list[Finding] = []
        for path in sorted(entries, key=lambda one: one.key):
            try:
                self._read(path, entries[path])
            except InventoryError as error:
                self.invalid.append(Finding(path, str(error)))
        self._connect()

    def _attributes(self, kind: str, path: Path) -> dict[str, Any]:
        value, found = self.entries[path], {}
        if not isinstance(value, dict):
            raise InventoryError("expected a map of attributes")
        for key, read in fields.ATTRIBUTES[kind].items():
            if value.get(key) is not None:
                try:
                    found[key] = read(value[key])
                except InventoryError as error:
                    self.invalid.append(Finding(path, f"{key}: {error}"))
        return found

    def _read(self, path: Path, value: Any) -> None:
        match tuple(path)[1:]:
            case ("vlan", name):
                self.vlans[fields.read_name(name)] = Vlan(**self._attributes("vlan", path))
            case ("net", name):
                self.nets[fields.read_name(name)] = Net(**self._attributes("net", path))
            case ("host", name):
                self.hosts[fields.read_name(name)] = Host(**self._attributes("host", path))
            case ("host", host, name):
                port = Port(fields.read_name(host), fields.read_port_name(name))
                self.ports[port] = Interface(**self._attributes("port", path))
                self.hosts.setdefault(port.host, Host()).ports.append(port)
            case ("address", str(net), number):
                if holder := self._attributes("address", path).get("port"):
                    self.assigned[net][fields.read_number(number)] = holder
            case ("seen", mac):
                with suppress(InventoryError):
                    if isinstance(value, dict):
                        self.seen[fields.read_mac(mac)] = value
            case _:
                raise InventoryError("not a VLAN, net, host, port or address")

    def _resolve(self, port: Port, referrer: Path) -> bool:
        """Create a port that `referrer` names, if necessary. Return False if its host is unknown."""
        if port.host not in self.hosts:
            self.invalid.append(Finding(referrer, f"there is no host {port.host!r}"))
            return False
        if port not in self.ports:
            self.ports[port] = Interface()
            self.hosts[port.host].ports.append(port)
        return True

    def _pair(self, pairs: dict[Port, Port], one: Port, other: Port) -> None:
        if pairs.get(one) == other or not self._resolve(other, one.path):
            return
        if one == other:
            self.invalid.append(Finding(one.path, "a port cannot be connected to itself"))
        elif taken := next((end for end in (one, other) if end in pairs), None):
            self.invalid.append(Finding(one.path, f"{taken} is already connected to {pairs[taken]}"))
        else:
            pairs[one], pairs[other] = other, one

    def _connect(self) -> None:
        for port, interface in list(self.ports.items()):
            if interface.to:
                self._pair(self.cables, port, interface.to)
            if interface.through:
                self._pair(self.through, port, Port(port.host, interface.through))
        for net, holders in self.assigned.items():
            for number, port in holders.items():
                path = fields.ADDRESSES / (net, number)
                if net not in self.nets:
                    self.invalid.append(Finding(path, f"there is no net {net!r}"))
                elif self._resolve(port, path):
                    self.ports[port].numbers.append((net, number))

    def addresses(self, *ports: Port) -> list[Address]:
        """All addresses of these ports."""
        numbers = (pair for port in ports for pair in self.ports[port].numbers)
        return [address for net, number in numbers for address in self.nets[net].addresses(number)]

    def locate(self, address: Address) -> tuple[str, int] | None:
        """The net and number of an address. If nets are nested, the smallest wins."""
        found = [(one, name) for name, net in self.nets.items() for one in net.prefixes if address in one]
        if not found:
            return None
        prefix, name = max(found, key=lambda pair: pair[0].prefixlen)
        return name, int(address) - int(prefix.network_address)

    def sightings(self) -> Iterator[tuple[str, str, int]]:
        """MAC address, net and number of each device seen in a known net."""
        for mac, seen in self.seen.items():
            with suppress(InventoryError):
                if place := self.locate(fields.read_address(str(seen.get("address")))):
                    yield mac, *place

    def free(self, name: str, mac: str | None = None) -> list[range]:
        """The numbers that are not assigned, gateway, in the DHCP pool, or in use by a device other than `mac`."""
        net = self.nets[name]
        taken = [path[3] for path in self.entries if len(path) == 4 and path[1] == "address" and path[2] == name]
        taken += [number for user, where, number in self.sightings() if where == name and user != mac]
        blocks = [(number, number + 1) for number in (*taken, net.gateway) if isinstance(number, int)]
        start, end, gaps = net.numbers.start, net.numbers.stop, []
        for first, stop in sorted([*blocks, (net.dhcp.start, net.dhcp.stop), (end, end)]):
            if gap := range(start, min(first, end)):
                gaps.append(gap)
            start = max(start, stop)
        return gaps

    def vlan_of(self, name: str) -> str:
        """Resolve a name in ``native`` or ``tagged``, where a net stands for its VLAN."""
        return name if name in self.vlans or name not in self.nets else self.nets[name].vlan or name

    def vlan_id(self, name: str | None) -> int | None:
        """The tag of a VLAN or net."""
        return self.vlans.get(self.vlan_of(name or ""), Vlan()).id
