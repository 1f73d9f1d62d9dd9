"""Changes to the inventory, made on a copy of its entries. Pure."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from contextlib import suppress
from difflib import get_close_matches
from typing import Any

from kvagents.inv import fields
from kvagents.inv.check import Conflicts, check
from kvagents.inv.fields import ADDRESSES, HOSTS, INV, InventoryError, Port
from kvagents.inv.model import Finding, Interface, Inventory
from kvnode.core.path import Path


def existing(what: str, name: str, names: Collection[str]) -> str:
    """Find a name regardless of case, or raise an error that suggests a similar one."""
    if found := name if name in names else next((one for one in names if one.lower() == name.lower()), None):
        return found
    hint = "".join(f"; did you mean {one}?" for one in get_close_matches(name, list(names), 1))
    raise InventoryError(f"there is no {what} {name!r}{hint}")


def _port_in(value: Any, key: str) -> Port | None:
    with suppress(InventoryError):
        return fields.read_port(value[key]) if isinstance(value, dict) and key in value else None
    return None


class Draft:
    """An editable copy of the entries. `before` is the inventory as it was read."""

    def __init__(self, before: Inventory, conflicts: Conflicts | None = None) -> None:
        self.before = before
        self.entries = dict(before.entries)
        self._disputed = {
            path: ports
            for path, values in (conflicts or {}).items()
            if path.is_below(ADDRESSES) and len(ports := {p for one in values if (p := _port_in(one, "port"))}) > 1
        }
        self.updated: set[Path] = set()
        """The paths passed to :meth:`update`, until a caller clears it."""
        self._settled: set[Path] = set()
        self._is_rename = False

    def get(self, path: Path) -> dict[str, Any]:
        """The attributes of an entry."""
        value = self.entries.get(path)
        return value if isinstance(value, dict) else {}

    def update(self, path: Path, attributes: Mapping[str, Any]) -> None:
        """Create or change an entry. None leaves an attribute as it is; an empty text or list removes it."""
        merged = dict(self.get(path))
        for key, value in attributes.items():
            if value in ("", []):
                merged.pop(key, None)
            elif value is not None:
                merged[key] = value
        self.entries[path] = merged
        self.updated.add(path)

    def names(self, kind: str) -> set[str]:
        """The names of all hosts, nets or VLANs, including invalid ones."""
        return {str(path[2]) for path in self.entries if len(path) > 2 and path[1] == kind}

    def new_name(self, kind: str, name: str) -> str:
        """Check that a name is valid and unused."""
        if fields.read_name(name).lower() in map(str.lower, self.names(kind)):
            raise InventoryError(f"{kind} {name} already exists")
        return name.lower()

    def port(self, text: str) -> Port:
        """Read ``HOST.PORT``; the host must exist."""
        port = fields.read_port(text)
        return port._replace(host=existing("host", port.host, self.names("host")))

    def assign(self, port: Port, net: str | None, address: str | None) -> None:
        """Give a port a number in a net, replacing the one it has there. An empty `net` releases all its numbers."""
        held = self.before.ports.get(port, Interface()).numbers
        if net == "":
            for pair in held:
                del self.entries[ADDRESSES / pair]
            return
        net = net and existing("net", net, self.before.nets)
        if address:
            net, number = self._place(net, address)
        elif net is None or any(pair[0] == net and ADDRESSES / pair not in self._disputed for pair in held):
            return
        elif free := self.before.free(net, self.get(port.path).get("mac")):
            number = free[0][0]
        else:
            raise InventoryError(f"net {net} has no free address")
        path = ADDRESSES / (net, fields.read_number(number))
        if path in self.entries and (net, number) not in held:
            raise InventoryError(f"{address} is already assigned to {self.get(path).get('port', 'a reservation')}")
        for pair in held:
            if pair[0] == net and pair[1] != number:
                del self.entries[ADDRESSES / pair]
        self.update(path, {"port": port.reference})

    def _place(self, net: str | None, address: str) -> tuple[str, int]:
        if address.isdecimal():
            if net is None:
                raise InventoryError("--address with a number needs --net")
            return net, int(address)
        place = self.before.locate(fields.read_address(address))
        if place is None or net not in (None, place[0]):
            raise InventoryError(f"{address} is not in {f'net {net}' if net else 'any net'}")
        if fields.read_address(address) not in self.before.nets[place[0]].addresses(place[1]):
            raise InventoryError(f"{address} is not a host address")
        return place

    def link(self, one: Port, other: Port) -> None:
        """Record a cable."""
        if self.before.cables.get(one) == other:
            return
        for end in (one, other):
            if taken := self.before.cables.get(end):
                raise InventoryError(f"{end} is already connected to {taken}; run `kv inv unlink {end}` first")
        self.update(other.path, {})
        self.update(one.path, {"to": other.reference})

    def unlink(self, port: Port) -> None:
        """Remove the cable at a port, at whichever end it is recorded."""
        ends = [end for end, one in self.before.ports.items() if one.to and port in (end, one.to)]
        if not ends:
            raise InventoryError(f"{port} has no cable")
        for end in ends:
            self.update(end.path, {"to": ""})

    def remove(self, top: Path) -> None:
        """Remove an entry. For a host or port, also remove its addresses and cables."""
        for path, value in list(self.entries.items()):
            holder = _port_in(value, "port") if path.is_below(ADDRESSES) else None
            peer = _port_in(value, "to")
            if path.is_below(top) or (holder and holder.path.is_below(top)):
                del self.entries[path]
            elif peer and peer.path.is_below(top):
                self.update(path, {"to": ""})
        for port, other in self.before.through.items():
            if other.path == top and port.path in self.entries:
                self.update(port.path, {"through": ""})
        if not top.is_below(HOSTS):
            for finding in check(Inventory(self.entries)):
                if finding.message.endswith(f" {top[2]!r}"):
                    raise InventoryError(f"{top[1]} {top[2]} is still used by {finding.path}")

    def rename(self, old: Path, new: str) -> None:
        """Rename a host, port, net or VLAN, and update every reference to it."""
        if self._disputed:
            raise InventoryError("an address is assigned twice; fix that first, see `kv inv check`")
        self._is_rename = True
        tops = [old, ADDRESSES / (old[2],)] if old[1] == "net" else [old]

        def moved(path: Path) -> Path:
            return Path((*path[: len(old) - 1], new, *path[len(old) :])) if any(map(path.is_below, tops)) else path

        def carried(name: str) -> str:
            return new if old == INV / ("vlan" if name in self.before.vlans else "net", name) else name

        for path, value in list(self.entries.items()):
            for key in ("to", "port"):
                if (port := _port_in(value, key)) and port.path.is_below(old):
                    self.update(path, {key: str(Path(moved(port.path)[2:]))})
        for port, one in self.before.ports.items():
            if one.through and Port(port.host, one.through).path == old:
                self.update(port.path, {"through": new})
            if one.native or one.tagged:
                tagged = list(map(carried, one.tagged)) or None
                self.update(port.path, {"native": one.native and carried(one.native), "tagged": tagged})
        for name, net in self.before.nets.items():
            if net.vlan and fields.VLANS / (net.vlan,) == old:
                self.update(fields.NETS / (name,), {"vlan": new})
        self.entries = {moved(path): value for path, value in self.entries.items()}

    def _settle(self) -> None:
        """Resolve the conflict at an address once only one port still needs it."""
        now = Inventory({path: value for path, value in self.entries.items() if path not in self._disputed})
        for path, ports in self._disputed.items():
            left = [one for one in ports if one in now.ports and path[-2] not in dict(now.ports[one].numbers)]
            if len(left) == 1:
                self.update(path, {"port": left[0].reference})
                self._settled.add(path)

    def finish(self) -> tuple[Inventory, list[Finding]]:
        """Return the result and its new warnings. Raises InventoryError if the draft adds an error."""
        if self._disputed:
            self._settle()
        after = Inventory(self.entries)
        found = check(after)
        known = set(check(self.before)) if found else set()
        if self._is_rename and len(found) <= len(known):  # the same problems under another name
            return after, []
        new = [finding for finding in found if finding not in known]
        for finding in new:
            if finding.severity == "error":
                raise InventoryError(f"{finding.path}: {finding.message}; nothing was changed")
        return after, new

    def changed(self) -> list[Path]:
        """The paths to write or delete."""
        old, new = self.before.entries, self.entries
        written = [path for path in new if path not in old or old[path] != new[path] or path in self._settled]
        return [*written, *(path for path in old if path not in new)]
