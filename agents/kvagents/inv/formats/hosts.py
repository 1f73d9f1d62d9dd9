"""The format of ``/etc/hosts``."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping

from kvagents.inv.fields import Address, InventoryError, read_address
from kvagents.inv.formats.merge import Merge
from kvagents.inv.model import Inventory


def dns_records(inventory: Inventory) -> Iterator[tuple[Address, list[str]]]:
    """Each address with its names. The first name answers reverse lookups."""
    for name, net in inventory.nets.items():
        for number, port in inventory.assigned[name].items():
            if host := inventory.hosts.get(port.host):
                labels = list(dict.fromkeys((port.host, *host.aliases)))
                names = [*(f"{label}.{net.domain}" for label in labels if net.domain), *labels]
                yield from ((address, names) for address in net.addresses(number))


def write(inventory: Inventory) -> str:
    """One line per address."""
    return "".join(f"{address} {' '.join(names)}\n" for address, names in dns_records(inventory))


def lines(files: Mapping[str, str]) -> Iterator[tuple[str, int, str]]:
    """File, number and text of each line that is not blank or a comment."""
    for file, text in files.items():
        for number, line in enumerate(re.split(r"\r\n?|\n", text), 1):
            if content := line.partition("#")[0].strip():
                yield file, number, content


def _is_special(text: str) -> bool:
    try:
        address = read_address(text)
    except InventoryError:
        return False
    return address.is_loopback or address.is_multicast or address.is_reserved or address.is_unspecified


def read(merge: Merge, files: Mapping[str, str]) -> None:
    """Import hosts files, except for the loopback and multicast lines that every machine has."""
    for file, number, line in lines(files):
        words = line.split()
        if not _is_special(words[0]):
            merge.record(file, number, _device, words)


def _device(merge: Merge, words: list[str]) -> None:
    address, names = read_address(words[0]), words[1:]
    if not names:
        raise InventoryError(f"{address} has no name")
    merge.device(names, address)
