"""Tells whether a host has left its house, and what the house loses by that."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from kvhouse.files.model import House
from kvhouse.host.hosts import Options
from kvhouse.host.inheritance import Inheritance, inheritance_in, inheritances
from kvhouse.host.lineup import BROKER


def is_unlisted(record: Mapping[str, Any], host: str) -> bool:
    """Return True if the record of an apply names the hosts, and this is not among them. Pure."""
    return "hosts" in record and host not in record["hosts"]


def departure_warnings(house: House, record: Mapping[str, Any]) -> Iterator[str]:
    """Name the hosts of the last apply that the files lack, and the broker's options that go with them. Pure."""
    leaving = [host for host in record.get("hosts", ()) if host not in house.hosts]
    if not leaving or house.hosts.keys().isdisjoint(record["hosts"]):
        return
    for host in leaving:
        yield f"{host} leaves the house, and stops its agents; afterwards, run kv cluster remove {host}"
    for name, inherited in inheritances(house).items():
        host = house.hosts[name]
        kept = inherited.added_to(Options.of(house, host).servers[BROKER])
        before = inheritance_in(record, name) or Inheritance()
        if lost := sorted(before.options.keys() - kept.keys()):
            what = f"the broker on {name} loses the options that it has inherited ({', '.join(lost)})"
            way = f"to keep them, write them under {name}, and copy the files that they name to that host"
            yield f"{what}, which may lock devices out; {way}"
