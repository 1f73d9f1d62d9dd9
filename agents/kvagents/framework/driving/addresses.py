"""Notices that an output has been given another device, and that a device has lost its output. Pure.

A record describes one device: what it was sent, and what it has reported. If the owner corrects the address, the new
device's first reading differs from that, and would count as a manual change. So a record has a checksum of its
address, which also reveals an edit that was made while the agent was down.
"""

from __future__ import annotations

import zlib
from collections.abc import Iterable, Sequence
from typing import Any, Final, NamedTuple

from kvagents.framework.planning.attributes import Output
from kvnode.core.path import Path
from kvnode.model.sources import Source

_KEY: Final = "addresses"


class _Devices(NamedTuple):
    """The devices of a plan. One without an address is known by its `names`: its entry and its command path."""

    by_entry: dict[Path, str]
    addresses: set[str]
    names: set[Path]


class Addresses:
    """The checksums of an agent's addresses, by command path. Several outputs may share one."""

    def __init__(self) -> None:
        self._planned: dict[Path, dict[Path, int]] = {}
        self._recorded: Final[dict[Path, list[int]]] = {}
        self._replaced: Final[set[Path]] = set()
        """The entries that have yet to start with their new device."""
        self._devices = _Devices({}, set(), set())
        self._former = self._devices

    def plan(self, addresses: Sequence[tuple[Output, str]], sources: Iterable[Source] = ()) -> None:
        """Set the addresses of a new configuration, whose points have these `sources`."""
        by_entry = {output.path: address for output, address in addresses if address}
        names = {name for source in sources if source.set is not None for name in (source.set, source.config)}
        self._former = self._devices
        self._devices = _Devices(by_entry, set(by_entry.values()), names)
        self._planned = {}
        for output, address in addresses:
            if address:
                self._planned.setdefault(output.src, {})[output.path] = zlib.crc32(address.encode())

    def is_dropped(self, output: Output) -> bool:
        """Return True if no output of the present plan has the device that this one has had."""
        if (address := self._former.by_entry.get(output.path)) is not None:
            return address not in self._devices.addresses
        return output.src in self._former.names and self._devices.names.isdisjoint((output.src, output.path))

    def recall(self, src: Path, record: dict[str, Any]) -> None:
        """Take the addresses from the record of an earlier run."""
        if isinstance(record.get(_KEY), list):
            self._recorded.setdefault(src, record[_KEY])

    def start(self, output: Output) -> bool:
        """Note that an output starts at its planned address. Return True if its record is that of another device."""
        planned = self._planned.get(output.src, {})
        if recorded := self._recorded.get(output.src):
            self._replaced.update(entry for entry, checksum in planned.items() if checksum not in recorded)
        self._recorded[output.src] = sorted(planned.values())
        is_replaced = output.path in self._replaced
        self._replaced.discard(output.path)
        return is_replaced

    def forget(self, src: Path) -> None:
        """Note that a record has been deleted."""
        self._recorded.pop(src, None)

    def value(self, src: Path) -> dict[str, Any]:
        """Return the keys of a record."""
        return {_KEY: self._recorded[src]} if self._recorded.get(src) else {}
