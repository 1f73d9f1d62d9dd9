"""Merge imported records into a draft. An import only adds: it reports records that contradict the inventory."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Any, Final, TypeVar

from kvagents.inv.check import check
from kvagents.inv.edit import Draft
from kvagents.inv.fields import (
    ADDRESSES,
    HOSTS,
    NETS,
    Address,
    InventoryError,
    Port,
    Prefix,
    read_domain,
    read_number,
    read_port_name,
    slug,
)
from kvagents.inv.model import Inventory, Net
from kvnode.core.path import Path
from kvnode.data.text.encodings import NotText, decode_export

T = TypeVar("T")

MAX_NEW_ENTRIES: Final = 10_000
"""The default size limit of a batch."""
MAX_ROUNDS: Final = 10


def decode(data: bytes) -> str:
    """Decode a text file as editors and spreadsheets save it."""
    try:
        text = decode_export(data).text
    except NotText as error:
        raise InventoryError(str(error)) from None
    if "\0" in text:
        raise InventoryError("not a text file; save it as UTF-8 text or CSV")
    return text


class Merge:
    """An import in progress. It keeps its own indexes up to date, so that it takes linear time."""

    def __init__(self, draft: Draft, refused: Mapping[tuple[str, int], str] | None = None) -> None:
        self.draft = draft
        self._refused = refused or {}
        self.origins: dict[Path, tuple[str, int]] = {}
        """The file and line of the record that changed each entry last."""
        self.skipped: list[str] = []
        self.records = 0
        self.index = index = Inventory(draft.entries)
        self._names = {one.lower(): name for name, host in index.hosts.items() for one in (name, *host.aliases)}
        self._macs = {one.mac: port for port, one in index.ports.items() if one.mac}
        self._mac_at = {port: one.mac for port, one in index.ports.items()}

    def record(self, file: str, line: int, read: Callable[[Merge, T], None], fields: T) -> None:
        """Import one record, unless it was found to break the inventory. An error skips the rest of it."""
        try:
            if (file, line) in self._refused:
                raise InventoryError(self._refused[file, line])
            read(self, fields)
            self.records += 1
        except InventoryError as error:
            self.skipped.append(f"{file}, line {line}: {error}")
        self.origins |= dict.fromkeys(self.draft.updated, (file, line))
        self.draft.updated.clear()
        if len(self.draft.entries) - len(self.draft.before.entries) > MAX_NEW_ENTRIES:
            raise InventoryError(f"{file}, line {line}: one import adds at most {MAX_NEW_ENTRIES} entries; split it up")

    def fill(self, path: Path, attributes: Mapping[str, Any]) -> None:
        """Set the attributes that an entry does not have yet."""
        present = self.draft.get(path)
        if new := {key: value for key, value in attributes.items() if value and key not in present}:
            self.draft.update(path, new)

    def net(self, prefix: Prefix, name: str | None = None) -> str:
        """Find or add the net with this prefix."""
        for known, net in self.index.nets.items():
            if prefix in net.prefixes:
                return known
            if any(one.overlaps(prefix) for one in net.prefixes):
                raise InventoryError(f"{prefix} overlaps net {known}")
        name = name if name in self.index.nets else slug(name or f"net-{prefix.network_address}")
        net = self.index.nets.setdefault(name, Net())
        net.prefixes = [*net.prefixes, prefix]
        self.draft.update(NETS / (name,), {"prefixes": list(map(str, net.prefixes))})
        return name

    def host(self, text: str) -> str:
        """Find or add a host."""
        name = slug(text)
        if name not in self._names:
            self._names[name] = name
            self.draft.update(HOSTS / (name,), {})
        return self._names[name]

    def port(self, host: str, name: str) -> Port:
        """Find or add a port."""
        read_port_name(name)
        port = Port(self.host(host), name)
        if port not in self._mac_at:
            self._mac_at[port] = None
            self.draft.update(port.path, {})
        return port

    def mac(self, port: Port, mac: str) -> None:
        """Set the MAC address of a port."""
        if self._mac_at.get(port) == mac:
            return
        if self._mac_at.get(port):
            raise InventoryError(f"{port} already has MAC address {self._mac_at[port]}")
        if self._macs.setdefault(mac, port).host != port.host:
            raise InventoryError(f"{mac} already belongs to {self._macs[mac]}")
        self._mac_at[port] = mac
        self.draft.update(port.path, {"mac": mac})

    def cable(self, one: Port, other: Port) -> None:
        """Add a cable."""
        cables = self.index.cables
        if cables.get(one) != other:
            if one == other or one in cables or other in cables:
                raise InventoryError(f"{one} or {other} is already connected")
            cables[one], cables[other] = other, one
            self.draft.update(one.path, {"to": other.reference})

    def place(self, address: Address) -> tuple[str, int]:
        """The net and number of an address."""
        place = self.index.locate(address)
        if place is None:
            raise InventoryError(f"{address} is not in any net; add one with `kv inv net add`")
        if address not in self.index.nets[place[0]].addresses(read_number(place[1])):
            raise InventoryError(f"{address} is not a host address")
        return place

    def device(
        self, names: Sequence[str], address: Address | None, mac: str | None = None, port: Port | None = None
    ) -> None:
        """Add a device by its DNS names. Further names for an address become aliases."""
        place = self.place(address) if address else None
        labels = [slug(name.partition(".")[0]) for name in names]
        holder = self._holder(address, port.host if port else next(iter(labels), None)) if address else None
        by_mac = self._macs.get(mac or "")
        if by_mac and labels and self._names.get(labels[0]) != by_mac.host:
            raise InventoryError(f"{mac} already belongs to {by_mac}")
        port = holder or port or by_mac or self._free_port(labels[0] if labels else f"host-{address or mac}", mac)
        if mac:
            self.mac(port, mac)
        if place and not holder:
            self.index.assigned[place[0]][place[1]] = port
            self.draft.update(ADDRESSES / place, {"port": port.reference})
        for label in labels:
            self._alias(port.host, label)
        for name in names:
            if place and (domain := name.rstrip(".").partition(".")[2].lower()):
                self._domain(place[0], read_domain(domain))

    def aliases(self, target: str, names: Sequence[str]) -> None:
        """Give a known host more names."""
        if (host := self._names.get(target.partition(".")[0].lower())) is None:
            raise InventoryError(f"there is no host {target!r}")
        for name in names:
            self._alias(host, slug(name.partition(".")[0]))

    def _holder(self, address: Address, name: str | None) -> Port | None:
        """The port that has an address. It must belong to host `name`, unless this import lists the address twice."""
        net, number = self.place(address)
        holder = self.index.assigned[net].get(number)
        is_old = ADDRESSES / (net, number) in self.draft.before.entries
        if is_old and not holder:
            raise InventoryError(f"{address} is reserved")
        if holder and name and (owner := self._names.get(name.lower())) != holder.host and (owner or is_old):
            raise InventoryError(f"{address} is already assigned to {holder}")
        return holder

    def _free_port(self, name: str, mac: str | None) -> Port:
        host, number = self.host(name), 0
        while mac and self._mac_at.get(Port(host, f"eth{number}")):
            number += 1
        return self.port(host, f"eth{number}")

    def _alias(self, host: str, alias: str) -> None:
        if alias not in self._names:
            self._names[alias] = host
            old = self.draft.get(HOSTS / (host,)).get("aliases") or []
            self.draft.update(HOSTS / (host,), {"aliases": [*(old if isinstance(old, list) else [old]), alias]})
        elif self._names[alias] != host:
            raise InventoryError(f"the alias {alias} already belongs to {self._names[alias]}")

    def _domain(self, net: str, domain: str) -> None:
        self.fill(NETS / (net,), {"domain": domain})
        if (used := str(self.draft.get(NETS / (net,))["domain"]).lower()) != domain:
            raise InventoryError(f"the domain {domain}, because net {net} uses {used}")


def merge_into(draft: Draft, read: Callable[[Merge], None]) -> Merge:
    """Import records. If the result has new errors, start over without the records that caused them."""
    refused: dict[tuple[str, int], str] = {}
    known = set(check(draft.before))
    for _ in range(MAX_ROUNDS):
        draft.entries = dict(draft.before.entries)
        merge = Merge(draft, dict(refused))
        read(merge)
        errors = [one for one in check(Inventory(draft.entries)) if one.severity == "error" and one not in known]
        causes = {merge.origins[one.path]: f"{one.path}: {one.message}" for one in errors if one.path in merge.origins}
        if not causes:
            break
        refused |= causes
    return merge
