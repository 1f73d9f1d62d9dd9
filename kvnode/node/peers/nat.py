"""Finds out whether this node is behind NAT. Pure.

A node that accepts a link states in its hello from which address the connection came. If the dialling node does not
announce that address, a router has translated it. Its record then says so, and other members do not take their failed
attempts to dial it for a fault.
"""

from __future__ import annotations

from collections.abc import Sequence
from ipaddress import IPv4Address, IPv6Address, ip_address
from typing import Final

from kvnode.core.messages import Hello
from kvnode.transport.address import parse_address

_SEEN_AT: Final = "seen-at="


def seen_at_feature(host: str) -> str:
    """Return the feature of a hello that reports the receiver's IP address."""
    return f"{_SEEN_AT}{host}"


class NatDetector:
    """The reports to a node that announces the `advertised` addresses, or else those that its links use."""

    def __init__(self, advertised: Sequence[str]) -> None:
        self._advertised: Final = {_ip_of(parse_address(text).host) for text in advertised}
        self._is_translated: Final[dict[str, bool]] = {}
        """The last result for each peer."""

    @property
    def is_behind(self) -> bool | None:
        """True if any peer sees a translated address, or None until one has reported."""
        return any(self._is_translated.values()) if self._is_translated else None

    def on_hello(self, hello: Hello, local_host: str) -> None:
        """Take the report in a hello, which came over a link from the address `local_host`."""
        reports = (text.removeprefix(_SEEN_AT) for text in hello.features if text.startswith(_SEEN_AT))
        seen_at = _ip_of(next(reports, ""))
        if seen_at is None:
            return
        announced = self._advertised or {_ip_of(local_host)}
        has_host_name = None in announced  # which is meant to be dialled, wherever it leads
        self._is_translated[hello.name] = not (has_host_name or seen_at in announced)


def _ip_of(host: str) -> IPv4Address | IPv6Address | None:
    try:
        address = ip_address(host.partition("%")[0])
    except ValueError:
        return None
    if isinstance(address, IPv6Address) and address.ipv4_mapped:
        return address.ipv4_mapped
    return address
