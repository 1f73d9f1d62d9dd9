"""Parses and formats ``HOST``, ``HOST:PORT`` and ``[IPv6]:PORT``. Pure.

The address of a node may also be a socket or a serial port; :mod:`kvnode.transport.address` parses those.
"""

from __future__ import annotations

import re
from typing import Final

_ADDRESS: Final = re.compile(r"(?:\[([^\s/\[\]]+)\]|([^\s/\[\]:]+))(?::([0-9]{1,5}))?")


def split_host(text: str, default_port: int | None = None) -> tuple[str, int]:
    """Parse an address to connect to. Without `default_port`, the port is required. Raises ValueError."""
    if found := _ADDRESS.fullmatch(text):
        port = int(found[3]) if found[3] else default_port
        if port is not None and 0 < port < 65536:
            return found[1] or found[2], port
    raise ValueError(f"expected {'HOST, ' if default_port else ''}HOST:PORT or [IPV6]:PORT, not {text!r}")


def join_host(host: str, port: int) -> str:
    """Format a host and a port. An IPv6 address is put in brackets."""
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"


def names_host(name: str, host: str) -> bool:
    """Return True if `name` is the name of a host, or its first label, in any case."""
    return name.lower() in (host.lower(), host.lower().partition(".")[0])
