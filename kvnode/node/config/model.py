"""The data model of a node's configuration, which :mod:`.load` reads and validates."""

from __future__ import annotations

import os
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final, Literal, NamedTuple

from kvnode.data.system.user_folders import socket_folder
from kvnode.transport.address import DEFAULT_PORT, Address, parse_address, parse_peer

Compress = Literal["auto", "always", "never"]
"""The values accepted for the obsolete `compress` setting."""

SERVICE_SOCKET_DIR: Final = Path("/run/kvnode")
EACH_AGENT: Final = "*"
"""The user of a socket that exists once for each agent. It stands for the user's name in the path, too."""


@dataclass(frozen=True, slots=True)
class LogConfig:
    """Logging settings."""

    level: Literal["debug", "info", "warning", "error"] = "info"
    format: Literal["auto", "text", "json"] = "auto"


@dataclass(frozen=True, slots=True)
class LimitsConfig:
    """A node's limits; see the schema for their meaning."""

    max_value_bytes: int = 1 << 20
    max_batch_changes: int = 10_000
    max_skew_ms: int = 60_000
    max_connections: int = 1_024
    max_history_bytes: int = 1 << 30
    max_memory_bytes: int = 0
    max_lazy_ms: int = 30_000


class UserSocket(NamedTuple):
    """A Unix socket for one user of a secured cluster. Any process that can open it acts as that user."""

    user: str
    mode: int
    path: Path

    @classmethod
    def parse(cls, text: str) -> UserSocket:
        """Parse USER=PATH or USER:MODE=PATH."""
        who, _, path = text.partition("=")
        user, _, mode = who.partition(":")
        return cls(user, int(mode or "600", 8), Path(path))


@dataclass(frozen=True, slots=True)
class NodeConfig:
    """A node's settings as written. The properties return them in parsed form.

    The fields mirror ``schema/node.schema.json``, which documents them. A test checks that the defaults match.
    """

    name: str
    data: str = ""
    store: Literal["sqlite", "memory"] = "sqlite"
    compress: Compress = "auto"
    """Has no effect, and is accepted for compatibility."""
    listen: str = f"127.0.0.1:{DEFAULT_PORT}"
    peers: tuple[str, ...] = ()
    advertise: tuple[str, ...] = ()
    discover: bool = True
    mdns: bool | Literal["auto"] = "auto"
    insecure: bool = False
    socket: str = "auto"
    sockets: tuple[str, ...] = ()
    http: str = "none"
    cluster: str = "kvnode"
    backend: Literal["asyncio", "trio"] = "asyncio"
    log: LogConfig = field(default_factory=LogConfig)
    limits: LimitsConfig = field(default_factory=LimitsConfig)
    view: tuple[str, ...] = ()
    metered: bool = False

    @property
    def data_dir(self) -> Path | None:
        """The folder of the store; None for a store in memory."""
        return None if self.store == "memory" else Path(self.data)

    @property
    def encrypted(self) -> bool:
        """True if links to this node are encrypted, because it has a key from joining a secured cluster."""
        return self.data_dir is not None and any((self.data_dir / name).exists() for name in ("key.pem", "invitation"))

    @property
    def listen_address(self) -> Address:
        """The address for peers and clients."""
        return parse_address(self.listen)

    @property
    def peer_addresses(self) -> tuple[Address, ...]:
        """The addresses of the configured peers."""
        return tuple(parse_peer(text) for text in self.peers)

    @property
    def http_address(self) -> Address | None:
        """The address for health and metrics, or None if disabled."""
        return None if self.http == "none" else parse_address(self.http)

    @property
    def socket_path(self) -> Path | None:
        """The Unix socket for local clients, if any. Reads the environment."""
        if self.socket == "none":
            return None
        if self.socket != "auto":
            return Path(self.socket)
        folder = socket_folder(os.environ) or SERVICE_SOCKET_DIR
        return folder / f"{self.name}.sock"

    @property
    def user_sockets(self) -> tuple[UserSocket, ...]:
        """The additional per-user Unix sockets."""
        return tuple(UserSocket.parse(text) for text in self.sockets)
