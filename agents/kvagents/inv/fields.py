"""Names and attributes of inventory entries. They end up in configuration files, so they are checked strictly."""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Callable
from contextlib import suppress
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network, ip_address, ip_network
from typing import Any, Final, NamedTuple

from kvagents.framework import shown
from kvnode.core.path import Path, PathError

Address = IPv4Address | IPv6Address
Prefix = IPv4Network | IPv6Network

INV: Final = Path(("inv",))
VLANS, NETS, HOSTS, ADDRESSES, SEEN = (INV / (part,) for part in ("vlan", "net", "host", "address", "seen"))
MAX_NUMBER: Final = 2**63 - 1
MAX_VLAN: Final = 4094
_LABEL: Final = r"[A-Za-z0-9](?:[A-Za-z0-9_-]{0,61}[A-Za-z0-9])?"


class InventoryError(ValueError):
    """A value or change that the inventory cannot accept."""


class Port(NamedTuple):
    """A port of a host."""

    host: str
    name: str

    def __str__(self) -> str:
        return f"{self.host}.{self.name}"

    @property
    def path(self) -> Path:
        """The path of its entry."""
        return HOSTS / tuple(self)

    @property
    def reference(self) -> str:
        """The form that other entries use: its path below ``inv.host``."""
        return str(Path(tuple(self)))


def _matching(pattern: str, expected: str) -> Callable[[Any], str]:
    compiled = re.compile(pattern, re.DOTALL)

    def read(value: Any) -> str:
        if not isinstance(value, str) or not compiled.fullmatch(value):
            raise InventoryError(f"{shown(value)} is not {expected}")
        return value

    return read


read_name: Final = _matching(_LABEL, "a valid name; use up to 63 ASCII letters, digits and hyphens")
read_port_name: Final = _matching(r"\w[\w ./:+#()-]{0,63}", "a port name, such as eth0 or Gi1/0/3")
read_domain: Final = _matching(rf"(?!.{{190}}){_LABEL}(\.{_LABEL})*", "a domain, such as house.example")
read_text: Final = _matching(".*", "text")


def slug(text: str) -> str:
    """Turn a name from another tool into a valid one: ``Küche AP`` becomes ``kuche-ap``."""
    label = re.sub(r"[^\w-]+", "-", unicodedata.normalize("NFKC", text).casefold()).strip("-_")
    plain = "".join(one for one in unicodedata.normalize("NFD", label) if not unicodedata.combining(one))
    if not plain.isascii():  # dropping the letters of other scripts would merge different names
        with suppress(UnicodeError):
            plain = label.encode("idna").decode()
    return read_name(plain or text)


def read_mac(value: Any) -> str:
    """Normalize a MAC address written with colons, hyphens, dots or no separators."""
    text = value.strip().lower() if isinstance(value, str) else ""
    octets = re.split("[:-]", text)
    digits = "".join(one.zfill(2) for one in octets if one) if len(octets) == 6 else re.sub("[.-]", "", text)
    if not re.fullmatch("[0-9a-f]{12}", digits):
        raise InventoryError(f"{shown(value)} is not a MAC address, such as 02:00:00:00:00:07")
    return bytes.fromhex(digits).hex(":")


def read_port(value: Any) -> Port:
    """Read ``HOST.PORT``. The port's name may be written plainly or with the escapes of a path."""
    parts = list(value) if isinstance(value, Path) else read_text(value).split(".", 1)
    if isinstance(value, str) and ":" in value:
        with suppress(PathError):
            parts = list(Path.parse(value))
    if len(parts) != 2:
        raise InventoryError(f"{shown(value)} is not a port; write HOST.PORT, such as printer.eth0")
    return Port(str(parts[0]), read_port_name(parts[1]))


def read_address(text: str) -> Address:
    """Read an IP address."""
    try:
        return ip_address(text)
    except ValueError:
        raise InventoryError(f"{shown(text)} is not an IP address") from None


def read_prefix(value: Any) -> Prefix:
    """Read a prefix in CIDR notation."""
    with suppress(ValueError):
        if isinstance(value, str) and "/" in value and "%" not in value:
            return ip_network(value, strict=False)
    raise InventoryError(f"{shown(value)} is not a prefix, such as 192.0.2.0/24")


def read_number(value: Any, low: int = 0, high: int = MAX_NUMBER) -> int:
    """Check a whole number."""
    if type(value) is not int or not low <= value <= high:
        raise InventoryError(f"{shown(value)} is not a number from {low} to {high}")
    return value


def _list_of(read: Callable[[Any], Any]) -> Callable[[Any], list[Any]]:
    return lambda value: list(dict.fromkeys(map(read, value if isinstance(value, list) else [value])))


def _read_pool(value: Any) -> range:
    if not isinstance(value, list) or len(value) != 2 or read_number(value[0]) > read_number(value[1]):
        raise InventoryError(f"{shown(value)} is not a range from first to last number, such as [100, 199]")
    return range(value[0], value[1] + 1)


ATTRIBUTES: Final[dict[str, dict[str, Callable[[Any], Any]]]] = {
    "vlan": {"id": lambda value: read_number(value, 1, MAX_VLAN), "wlan": read_text},
    "net": {
        "prefixes": _list_of(read_prefix),
        "vlan": read_name,
        "dhcp": _read_pool,
        "gateway": read_number,
        "domain": read_domain,
        "dns": _list_of(lambda value: read_address(read_text(value))),
    },
    "host": {"area": read_text, "groups": _list_of(read_name), "aliases": _list_of(read_name)},
    "port": {
        "mac": read_mac,
        "to": read_port,
        "through": read_port_name,
        "native": read_name,
        "tagged": _list_of(read_name),
    },
    "address": {"port": read_port},
}
"""The reader of each attribute, by kind of entry. Other attributes are kept but have no meaning."""
