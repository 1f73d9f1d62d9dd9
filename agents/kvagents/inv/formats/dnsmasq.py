"""The configuration of dnsmasq."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from typing import Final

from kvagents.inv.fields import NETS, Address, InventoryError, read_address, read_domain, read_mac, read_prefix
from kvagents.inv.formats.dhcp import reservations, subnets
from kvagents.inv.formats.hosts import dns_records, lines
from kvagents.inv.formats.merge import Merge
from kvagents.inv.model import Inventory

_KEYWORD: Final = re.compile(r"\d+[smhdwSMHDW]?|infinite|ignore")
"""In ``dhcp-host``, dnsmasq reads these as a lease time or a keyword, not as a name."""
_TAGS: Final = ("set:", "tag:", "net:", "id:")


def dhcp_hosts(inventory: Inventory) -> Iterator[str]:
    """The lines of a file in ``dhcp-hostsdir``."""
    for name, net in inventory.nets.items():
        for mac, (number, host) in reservations(inventory, name).items():
            addresses = net.addresses(number)
            rows = [[str(one)] for one in addresses if one.version == 4] or [[]]
            rows[0] += [f"[{one}]" for one in addresses if one.version == 6]
            for row in filter(None, rows):
                yield ",".join([mac, *row] if _KEYWORD.fullmatch(host) else [mac, *row, host])


def write(inventory: Inventory) -> str:
    """A complete configuration file."""
    out = []
    tagged = set()
    for name, net, prefix, pool, router in subnets(inventory):
        tag = f"{name}_{prefix.network_address}" if name in tagged else name  # each prefix has its own router
        tagged.add(name)
        if pool:
            out.append(f"dhcp-range=set:{tag},{pool[0]},{pool[1]},{prefix.netmask}")
        elif reservations(inventory, name):
            out.append(f"dhcp-range=set:{tag},{prefix.network_address},static,{prefix.netmask}")
        if router:
            out.append(f"dhcp-option=tag:{tag},option:router,{router}")
        if servers := [str(one) for one in net.dns if one.version == 4]:
            out.append(f"dhcp-option=tag:{tag},option:dns-server,{','.join(servers)}")
        if net.domain:
            out.append(f"domain={net.domain},{prefix}")
    out += [f"dhcp-host={line}" for line in dhcp_hosts(inventory)]
    for address, names in dns_records(inventory):
        if usable := [name for name in names if not name.isdecimal()]:  # a bare number would be the TTL
            out.append(f"host-record={','.join(usable)},{address}")
    return "".join(f"{line}\n" for line in out)


def _split(words: Sequence[str]) -> tuple[list[Address], list[str]]:
    """Separate addresses from other words, and drop tags."""
    addresses, others = [], []
    for word in words:
        if re.fullmatch(r"\d+(\.\d+){3}|\[.*\]|[\da-fA-F:]*::[\da-fA-F:]*|(\w+:){7}\w+", word):
            addresses.append(read_address(word.strip("[]")))
        elif word and not word.startswith(_TAGS):
            others.append(word)
    return addresses, others


def _range(merge: Merge, words: Sequence[str]) -> None:
    addresses, _ = _split(words)
    if not addresses or addresses[0].version == 6 or "proxy" in words:
        raise InventoryError("only IPv4 ranges are imported")
    size = 1 if "static" in words else 2
    if len(addresses) > size:
        tag = next((word[4:] for word in words if word.startswith("set:")), None)
        prefix = read_prefix(f"{addresses[0]}/{addresses[size]}")
        merge.net(prefix, tag and tag.removesuffix(f"_{prefix.network_address}"))
    if len(addresses) >= size == 2:
        (net, first), (other, last) = map(merge.place, addresses[:2])
        if net != other:
            raise InventoryError("the range spans two nets")
        merge.fill(NETS / (net,), {"dhcp": sorted((first, last))})


def _router(merge: Merge, words: Sequence[str]) -> None:
    addresses, others = _split(words)
    if addresses and {"6", "option:dns-server"} & set(others):
        tags = [word[4:] for word in words if word.startswith("tag:")]
        nets = [name for name in merge.index.nets if not tags or name in tags]
        if not nets or any(one.is_unspecified for one in addresses):
            raise InventoryError("cannot tell the net or the address of this DNS server")
        for name in nets:
            merge.fill(NETS / (name,), {"dns": list(map(str, addresses))})
        return
    if not addresses or not {"3", "option:router"} & set(others):
        raise InventoryError("of the DHCP options, only the router and the DNS servers are imported")
    net, number = merge.place(addresses[0])
    merge.fill(NETS / (net,), {"gateway": number})


def _domain(merge: Merge, words: Sequence[str]) -> None:
    start = read_address(words[1].partition("/")[0]) if len(words) > 1 else None
    for name, net in merge.index.nets.items():
        if start is None or net.number_of(start) is not None:
            merge.fill(NETS / (name,), {"domain": read_domain(words[0].rstrip(".").lower())})


def _record(merge: Merge, words: Sequence[str]) -> None:
    addresses, names = _split(words)
    if not addresses:
        raise InventoryError("the record has no address")
    for address in addresses:
        merge.device([name for name in names if not name.isdecimal()], address)


def _host(merge: Merge, words: Sequence[str]) -> None:
    addresses, others = _split(words)
    macs = [read_mac(word) for word in others if ":" in word]
    names = [word for word in others if ":" not in word and not _KEYWORD.fullmatch(word)]
    if "ignore" in others or not (addresses or (macs and names)):
        raise InventoryError("the line assigns no address or name")
    for address in addresses:
        merge.device(names, address, macs[0] if macs else None)
    for mac in macs[1:] if addresses else macs:
        merge.device(names, None, mac)


def _alias(merge: Merge, words: Sequence[str]) -> None:
    names = [word for word in words if not word.isdecimal()]
    if len(names) < 2:
        raise InventoryError("expected cname=ALIAS,TARGET")
    merge.aliases(names[-1], names[:-1])


def _wildcard(merge: Merge, words: Sequence[str]) -> None:
    raise InventoryError("address= covers a whole domain; use host-record= for a host")


_READERS: Final = {
    "dhcp-range": _range,
    "dhcp-option": _router,
    "domain": _domain,
    "host-record": _record,
    "dhcp-host": _host,
    "cname": _alias,
    "address": _wildcard,
}
"""The reader of each option, in import order."""


def read(merge: Merge, files: Mapping[str, str]) -> None:
    """Import configuration files and ``dhcp-hostsfile``s. Options of the server itself are ignored."""
    found: dict[str, list[tuple[str, int, list[str]]]] = {option: [] for option in _READERS}
    for file, number, line in lines(files):
        option, value = line.split("=", 1) if "=" in line else ("dhcp-host" if "," in line else "", line)
        with suppress(KeyError):
            found[option.strip()].append((file, number, [word.strip().strip('"') for word in value.split(",")]))
    found["domain"].sort(key=lambda one: len(one[2]) == 1)  # the default domain comes last
    for option, reader in _READERS.items():
        for file, number, words in found[option]:
            merge.record(file, number, reader, words)
