"""The servers that URLs point to, and the option ``--allow``, which names those that an agent may contact."""

from __future__ import annotations

import re
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Final

from kvagents.framework.errors import shown
from kvagents.framework.kind import Option

_PORTS: Final = {"http": 80, "https": 443}


@dataclass(frozen=True, slots=True)
class Origin:
    """The server that a URL points to. As text it is HOST, or HOST:PORT if the port is not the default."""

    scheme: str
    host: str
    port: int

    @classmethod
    def of(cls, url: str) -> Origin:
        """Raises ValueError unless `url` is an HTTP or HTTPS URL without credentials."""
        import httpx2  # several MB, which an agent that contacts no server can spare

        try:
            parsed = httpx2.URL(url)
        except (httpx2.InvalidURL, UnicodeError):
            raise ValueError("the URL is not valid") from None
        host = parsed.raw_host.decode().lower()
        if parsed.scheme not in _PORTS or not host:
            raise ValueError("expected a URL that starts with https:// or http://")
        if parsed.userinfo:
            raise ValueError("user and password belong in the secrets file, not in the URL")
        port = _PORTS[parsed.scheme] if parsed.port is None else parsed.port
        if not re.fullmatch(r"[\w.:-]+", host) or not 0 < port < 65536:
            raise ValueError("the host or port of the URL is not valid")
        return cls(parsed.scheme, host, port)

    def __str__(self) -> str:
        host = f"[{self.host}]" if ":" in self.host else self.host
        return host if self.port == _PORTS[self.scheme] else f"{host}:{self.port}"


def parse_allowed(text: str) -> frozenset[tuple[str, int]]:
    """Parse ``--allow``: HOST (ports 80 and 443), HOST:PORT, ``*.DOMAIN`` or a URL, separated by commas."""
    allowed = set()
    for word in text.replace(",", " ").split():
        host = word.removeprefix("*.")
        try:
            origins = [Origin.of(host if "://" in host else f"{scheme}://{host}") for scheme in _PORTS]
        except ValueError:
            raise ValueError(f"expected HOST, HOST:PORT or *.DOMAIN, not {shown(word)}") from None
        allowed |= {(word.removesuffix(host) + origin.host, origin.port) for origin in origins}
    return frozenset(allowed)


def is_allowed(origin: Origin, allowed: Iterable[tuple[str, int]]) -> bool:
    """True if the result of :func:`parse_allowed` covers this server."""
    return any(
        port == origin.port and (origin.host.endswith(host[1:]) if host.startswith("*.") else host == origin.host)
        for host, port in allowed
    )


ALLOW: Final = Option(
    "allow",
    "HOST[:PORT]",
    "a host that the agent may contact, or *.DOMAIN; can be repeated (default: none)",
    parse_allowed,
    local=True,
    repeatable=True,
)
