"""Devices in lease files and in the neighbour table. Pure."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from datetime import datetime
from typing import Any, Final

from kvagents.inv.fields import read_address, read_mac, read_name
from kvnode.client import ABSENT

Devices = dict[str, dict[str, Any]]
"""The attributes of ``inv.seen`` entries by MAC address."""
_ARP_COMPLETE: Final = 0x2
_KEA: Final = "address,"


def join_leases(texts: Mapping[str, str]) -> str:
    """Join Kea's files, given by suffix, in the order in which Kea loads them. dnsmasq has only the plain one."""
    current = texts.get("", "")
    if current and not current.startswith(_KEA):
        return current
    older = [texts.get(".completed") or texts.get(".2", ""), texts.get(".1", "")]
    return "\n".join([*(text for text in older if text.startswith(_KEA)), current])


def read_leases(text: str, now: float) -> Devices:
    """The current IPv4 leases of dnsmasq or Kea. Other lines, such as headings and DHCPv6 leases, are skipped."""
    by_address: dict[str, tuple[float, str, str]] = {}
    is_kea = text.startswith(_KEA)
    for line in text.splitlines():
        with suppress(ValueError):
            if is_kea:  # a journal: the last line for an address counts
                address, mac, _, lifetime, expiry, _, _, _, name, state, *_ = line.split(",")
                end = int(expiry) if int(lifetime) and state == "0" else 0.0
            else:
                expiry, mac, address, name, _ = line.split()
                end = int(expiry) or float("inf")
            by_address[str(read_address(address))] = end, mac, name
    found: Devices = {}
    for address, (end, mac, name) in sorted(by_address.items(), key=lambda item: item[1]):
        with suppress(ValueError):
            if end > now:
                device = found[read_mac(mac)] = {"address": address}
                device["name"] = read_name(name.partition(".")[0])  # if it is invalid, the device stays unnamed
    return found


def read_neighbours(text: str) -> Devices:
    """The resolved entries of ``/proc/net/arp``."""
    found: Devices = {}
    for line in sorted(text.splitlines()):
        with suppress(ValueError):
            address, _, flags, mac, *_ = line.split()
            if int(flags, 16) & _ARP_COMPLETE:
                found[read_mac(mac)] = {"address": str(read_address(address))}
    return found


class Sightings:
    """Decides what one agent writes below ``inv.seen``. If several agents see a device, the newest address wins."""

    def __init__(self, agent: str) -> None:
        self._agent = agent
        self._since: dict[tuple[str, str], datetime] = {}

    def writes(self, devices: Devices, tree: Mapping[str, Mapping[str, Any]], now: datetime) -> dict[str, Any]:
        """The entries to write or delete, by MAC address."""
        keys = [(mac, device["address"]) for mac, device in devices.items()]
        self._since = {key: self._since.get(key, now) for key in keys}
        out: dict[str, Any] = {
            mac: ABSENT for mac, old in tree.items() if old.get("by") == self._agent and mac not in devices
        }
        for (mac, _), since in self._since.items():
            old = tree.get(mac, {})
            is_outdated = old.get("by") != self._agent and isinstance(old.get("at"), datetime) and old["at"] >= since
            if not is_outdated and any(old.get(key) != value for key, value in devices[mac].items()):
                out[mac] = {**devices[mac], "by": self._agent, "at": since}
        return out
