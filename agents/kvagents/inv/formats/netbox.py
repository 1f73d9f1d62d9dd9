"""NetBox CSV, one file per object type. NetBox exports other headings than it imports; both are read."""

from __future__ import annotations

import csv
import io
import re
from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any, Final

from kvagents.framework.toolbox.text import snake_case
from kvagents.inv import fields
from kvagents.inv.fields import HOSTS, NETS, VLANS, InventoryError
from kvagents.inv.formats.merge import Merge
from kvagents.inv.model import Inventory, Vlan, host_numbers
from kvnode.data.text import csv_text

Row = defaultdict[str, str]
DEFAULT_ROLE: Final = "host"
MAX_TITLE_ROWS: Final = 20
_HEADINGS: Final = {
    "ip_address": "address",
    "device_vm": "device",
    "device_role": "role",
    **{f"{old}_{side}": f"side_{side}_device" for side in "ab" for old in ("device", "side")},
    **{f"termination_{side}": f"side_{side}_name" for side in "ab"},
}


def _table(headings: str, rows: Iterable[Sequence[Any]]) -> str:
    out = io.StringIO()
    csv.writer(out, lineterminator="\n").writerows([headings.split(","), *rows])
    return out.getvalue()


def write(inventory: Inventory) -> dict[str, str]:
    """The files by name, numbered in import order. They hold no free text, so no cell can be a formula."""
    nets, ports = inventory.nets, inventory.ports
    vlans = [(vlan.id, name, "active") for name, vlan in inventory.vlans.items() if vlan.id]
    prefixes = [
        (prefix, inventory.vlan_id(net.vlan), "active", f"net {name}")
        for name, net in nets.items()
        for prefix in net.prefixes
    ]
    devices = [
        (name, next(iter(host.groups), DEFAULT_ROLE), "Generic", "Generic", "home", "active")
        for name, host in inventory.hosts.items()
    ]
    addresses = [
        (f"{prefix[number]}/{prefix.prefixlen}", "active", f"{port.host}.{nets[net].domain or ''}".rstrip("."), *port)
        for port, one in ports.items()
        for net, number in one.numbers
        for prefix in nets[net].prefixes
        if number in host_numbers(prefix)
    ]
    macs = [(one.mac, *port) for port, one in ports.items() if one.mac]
    kind = "dcim.interface"
    cables = [(a.host, kind, a.name, b.host, kind, b.name, "connected") for a, b in inventory.cables.items() if a < b]
    sides = "side_a_device,side_a_type,side_a_name,side_b_device,side_b_type,side_b_name"
    return {
        "1-vlans.csv": _table("vid,name,status", vlans),
        "2-prefixes.csv": _table("prefix,vlan,status,description", prefixes),
        "3-devices.csv": _table("name,role,manufacturer,device_type,site,status", devices),
        "4-interfaces.csv": _table("device,name,type", [(*port, "other") for port in ports]),
        "5-ip-addresses.csv": _table("address,status,dns_name,device,interface", addresses),
        "6-mac-addresses.csv": _table("mac_address,device,interface", macs),
        "7-cables.csv": _table(f"{sides},status", cables),
    }


def _vlan_named(merge: Merge, text: str, name: str = "") -> str:
    """Find or add a VLAN, given as ``20`` or, in exports, as ``IoT (20)``."""
    match = re.fullmatch(r"(?:(.*) \()?(\d{1,9})(?:[.,]0+)?\)?", text.strip())
    vid = fields.read_number(int(match[2]) if match else text, 1, fields.MAX_VLAN)
    vlans = merge.index.vlans
    if known := next((one for one, vlan in vlans.items() if vlan.id == vid), None):
        return known
    name = fields.slug(name or (match and match[1]) or f"vlan-{vid}")
    name = f"{name}-{vid}" if name in vlans else name
    vlans[name] = Vlan(vid)
    merge.fill(VLANS / (name,), {"id": vid})
    return name


def _vlan(merge: Merge, row: Row) -> None:
    merge.fill(VLANS / (_vlan_named(merge, row["vid"], row["name"]),), {"description": row["description"]})


def _prefix(merge: Merge, row: Row) -> None:
    if row["status"].lower() == "container":
        raise InventoryError(f"{row['prefix']} is a container, not a net")
    named = re.fullmatch(r"net (\S+)", row["description"])
    net = merge.net(fields.read_prefix(row["prefix"]), named[1] if named else None)
    vlan = row["vlan"] and _vlan_named(merge, row["vlan"])
    merge.fill(NETS / (net,), {"vlan": vlan, "description": not named and row["description"]})


def _device(merge: Merge, row: Row) -> None:
    groups = [fields.slug(row["role"])] if row["role"] not in ("", DEFAULT_ROLE) else []
    attributes = {"area": row["location"], "groups": groups, "description": row["description"]}
    merge.fill(HOSTS / (merge.host(row["name"]),), attributes)


def _owner(row: Row) -> str:
    return row["device"] or row["virtual_machine"] or row["parent"]


def _interface(merge: Merge, row: Row) -> None:
    port = merge.port(_owner(row), row["name"])
    attributes = {
        "through": row["rear_port"] and merge.port(port.host, row["rear_port"]).name,
        "native": row["untagged_vlan"] and _vlan_named(merge, row["untagged_vlan"]),
        "tagged": [_vlan_named(merge, one) for one in re.split(r"[,\n]", row["tagged_vlans"]) if one.strip()],
        "description": row["description"],
    }
    merge.fill(port.path, attributes)
    if mac := row["mac_address"] or row["primary_mac"]:
        merge.mac(port, fields.read_mac(mac))


def _address(merge: Merge, row: Row) -> None:
    address = fields.read_address(row["address"].partition("/")[0])
    if "/" in row["address"] and not merge.index.locate(address):
        merge.net(fields.read_prefix(row["address"]))
    port = merge.port(_owner(row), row["interface"] or "eth0") if _owner(row) else None
    merge.device([row["dns_name"]] if row["dns_name"] else [], address, port=port)


def _mac(merge: Merge, row: Row) -> None:
    mac = fields.read_mac(row["mac_address"])
    if not _owner(row):
        raise InventoryError(f"{mac} is not assigned to a device")
    merge.mac(merge.port(_owner(row), row["interface"]), mac)


def _cable(merge: Merge, row: Row) -> None:
    merge.cable(*(merge.port(row[f"side_{side}_device"], row[f"side_{side}_name"]) for side in "ab"))


Reader = Callable[[Merge, Row], None]
_TYPES: Final[Sequence[tuple[set[str], Reader]]] = (
    ({"side_a_device", "side_a_name", "side_b_device", "side_b_name"}, _cable),
    ({"vid", "name"}, _vlan),
    ({"prefix", "status"}, _prefix),
    ({"name", "role"}, _device),
    ({"name", "device"}, _interface),
    ({"name", "virtual_machine"}, _interface),
    ({"address", "status"}, _address),
    ({"address", "dns_name"}, _address),
    ({"mac_address", "interface"}, _mac),
)
"""The headings that identify each type of file."""
_ORDER: Final[Sequence[Reader]] = (_vlan, _prefix, _device, _interface, _address, _mac, _cable)


def _row(headings: Sequence[str], cells: Sequence[str]) -> Row:
    pairs = zip(headings, map(str.strip, cells), strict=False)
    return defaultdict(str, {heading: cell for heading, cell in pairs if cell not in ("", "—")})


def _parse(file: str, text: str) -> tuple[Reader, list[tuple[int, Row]]]:
    lines = io.StringIO(text, newline=None).readlines()
    try:
        for number, delimiter, titles in csv_text.header_candidates(lines, MAX_TITLE_ROWS):
            words = [snake_case(title).strip("_") for title in titles]
            headings = [_HEADINGS.get(word, word) for word in words]
            if reader := next((one for needed, one in _TYPES if needed <= set(headings)), None):
                rows = csv_text.rows(lines, delimiter, number)
                found = [(line, _row(headings, cells)) for line, cells in rows if cells != titles]
                return reader, [(line, row) for line, row in found if row]
    except ValueError as error:
        raise InventoryError(f"{file}: {error}") from None
    advice = 'in NetBox, choose Export, then "All Data"'
    raise InventoryError(f"{file}: the headings are not those of a NetBox table; {advice}")


def read(merge: Merge, files: Mapping[str, str]) -> None:
    """Import files in any order; their headings say what they hold."""
    tables = []
    for file, text in files.items():
        try:
            tables.append((file, *_parse(file, text)))
        except InventoryError as error:
            merge.skipped.append(str(error))
    for file, reader, rows in sorted(tables, key=lambda table: _ORDER.index(table[1])):
        for line, row in rows:
            merge.record(file, line, reader, row)
