"""Finds the URL at which phones reach an ntfy server. Loopback, which may serve the agent, leads a phone to itself."""

from __future__ import annotations

from contextlib import suppress
from ipaddress import ip_address
from pathlib import Path as FilePath
from typing import Final

from kvagents.framework.toolbox.origins import Origin
from kvagents.notify.config import Ntfy
from kvnode.model.lan import lan_address

SOCKET_TABLES: Final = (FilePath("/proc/net/tcp"), FilePath("/proc/net/tcp6"))
_LISTENING: Final = "0A"


def server_for_phones(target: Ntfy, server: str) -> str | None:
    """Return the phones' form of the URL `server`, which has no topic. Return None if they cannot reach it."""
    if target.public_url:
        return target.public_url
    origin = Origin.of(server)
    if not _is_loopback(origin.host):
        return server
    if origin.scheme == "https" or not _listens_everywhere(origin.port):  # a certificate would not fit the address
        return None
    address = lan_address()
    return None if address is None else f"http://{address}:{origin.port}"


def _is_loopback(host: str) -> bool:
    try:
        address = ip_address(host)
    except ValueError:
        return host.rpartition(".")[2] == "localhost"
    return address.is_loopback or address.is_unspecified


def _listens_everywhere(port: int) -> bool:
    for table in SOCKET_TABLES:
        with suppress(OSError):
            for line in table.read_text(encoding="ascii").splitlines()[1:]:
                _, local, _, state, *_ = line.split()
                if state == _LISTENING and local.lstrip("0") == f":{port:04X}":
                    return True
    return False
