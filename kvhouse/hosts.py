"""The programs of one host: their command lines, folders, sockets and addresses."""

from __future__ import annotations

import platform
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from pathlib import Path as FilePath
from typing import Any, Final

from kvhouse.compiling import Host, House
from kvhouse.errors import Invalid
from kvhouse.grants import SERVER_USERS, user_of
from kvhouse.options import FILES, words_of
from kvnode.cli.address import SERVICE_DIR
from kvnode.cli.errors import usage
from kvnode.client import Address, AddressError, parse_address
from kvnode.core.path import Path
from kvnode.data.host_port import join_host
from kvnode.data.spelling import did_you_mean
from kvnode.service.install import Places

PORTS: Final = {"node": 27590, "broker": 1883, "web": 27580}
LOOPBACK: Final = "127.0.0.1"
WILDCARDS: Final = ("0.0.0.0", "::")  # noqa: S104  # only compared
MOUNTED: Final = FilePath("/run/kvnode-socket")
"""Where a system service sees the folder of its own socket."""
SOCKET: Final = "node.sock"
SOCKETS: Final = "sockets"
_BROKER_LISTENERS: Final = ("listen", "tls-listen", "websocket", "tls-websocket")


def choose_host(house: House, name: str | None) -> Host:
    """Return the named host, or else the sole one, or else the one with this machine's name. Raises CliError."""
    if name is None and len(house.hosts) == 1:
        return next(iter(house.hosts.values()))
    name = name or platform.node().partition(".")[0]
    if name not in house.hosts:
        hint = did_you_mean(name, house.hosts) or f"; choose one with --host: {', '.join(house.hosts)}"
        raise usage(f"the house has no host {name!r}{hint}")
    return house.hosts[name]


@dataclass(frozen=True)
class Layout:
    """Where a host keeps its files. They are the places of ``kv node install`` and ``kv agent install``."""

    name: str
    places: Places
    runtime: FilePath | None = None
    """The user's folder for sockets, if there is one."""

    @classmethod
    def of(cls, name: str, environ: Mapping[str, str], *, user: bool = True) -> Layout:
        """Return the layout for the current user, or for the system."""
        runtime = environ.get("XDG_RUNTIME_DIR") if user else None
        return cls(name, Places.of(user, environ), FilePath(runtime, "kvnode") if runtime else None)

    @property
    def data(self) -> FilePath:
        """The node's folder."""
        return self.places.state / self.name

    @property
    def socket(self) -> FilePath:
        """The node's socket for ``kv``."""
        if not self.places.user:
            return FilePath(SERVICE_DIR, f"{self.name}.sock")
        return (self.runtime or self.places.state) / f"{self.name}.sock"

    def socket_of(self, user: str) -> FilePath:
        """Return the socket through which a program acts as `user`. Each has a folder, which a service can mount."""
        if self.places.user:
            return self.data / SOCKETS / f"{user}.sock"
        return self.data / SOCKETS / user / SOCKET

    def folder_of(self, kind: str, name: str = "") -> FilePath:
        """Return the folder of an agent, or without `name` of a server."""
        return self.places.agents / (f"{kind}-{name}" if name else kind)


@dataclass(frozen=True)
class Service:
    """A program beside the node: its arguments to ``kv``, and its user. A server has no `name`."""

    kind: str
    name: str
    user: str
    words: list[str]


@dataclass
class Lineup:
    """All programs of a host. `listeners` has the first address of each server."""

    node: list[str] = field(default_factory=list)
    servers: dict[str, Service] = field(default_factory=dict)
    agents: dict[Path, Service] = field(default_factory=dict)
    listeners: dict[str, Address] = field(default_factory=dict)
    url: str = ""
    has_serial_peer: bool = False

    @property
    def services(self) -> list[Service]:
        """The servers and agents."""
        return [*self.servers.values(), *self.agents.values()]

    def up_line(self, name: str) -> str:
        """Return the line that says that the host is up."""
        return f"kvnode {name} up: node {self.listeners['node']} broker {self.listeners['broker']} web {self.url}"


def lineup(
    house: House,
    host: Host,
    folder: FilePath,
    layout: Layout,
    *,
    free_port: Callable[[], int] | None = None,
    is_secured: bool = True,
) -> Lineup:
    """Work out a host's programs. With `free_port`, the servers listen on such ports of loopback. Raises Invalid."""
    found, options = Lineup(), {name: _options(host.servers.get(name), folder) for name in PORTS}
    for name, port in PORTS.items():
        own = options[name]
        if free_port is not None:
            for key in (*_BROKER_LISTENERS, "http"):
                own.pop(key, None)
            own["listen"] = f"{LOOPBACK}:{free_port()}"
        is_shared = name == "node" and len(house.hosts) > 1
        own.setdefault("listen", f"[::]:{port}" if is_shared else f"{LOOPBACK}:{port}")
        first = own["listen"][0] if isinstance(own["listen"], list) and own["listen"] else own["listen"]
        try:
            found.listeners[name] = parse_address(str(first), port)
        except AddressError as error:
            raise Invalid([host.servers[name].place_of("listen").says(str(error))]) from None
    if is_secured and not (options["broker"].get("insecure") or options["broker"].get("users")):
        options["broker"]["cluster-users"] = True

    def service(kind: str, name: str, user: str, command: list[str], own: Mapping[str, Any]) -> Service:
        socket = layout.socket_of(user) if layout.places.user else MOUNTED / SOCKET
        fixed = {"node": f"unix:{socket if is_secured else layout.socket}", "data": layout.folder_of(kind, name)}
        return Service(kind, name, user, [*command, *words_of({**own, **fixed})])

    found.servers["broker"] = service("mqtt", "", SERVER_USERS["broker"], ["mqtt", "serve"], options["broker"])
    found.servers["web"] = service("web", "", SERVER_USERS["web"], ["web"], options["web"])
    for root, item in sorted(host.agents.items(), key=lambda pair: pair[0].key):
        kind, name = str(root[1]), str(root[2])
        found.agents[root] = service(kind, name, user_of(root), ["agent", "run", kind, name], _options(item, folder))
    mode = "600" if layout.places.user else "666"  # only root can reach the folder, and mounts it for one service
    sockets = [f"{one.user}:{mode}={layout.socket_of(one.user)}" for one in found.services if is_secured]
    fixed = {"name": host.name, "data": layout.data, "socket": layout.socket}
    found.node = ["node", "run", *words_of(options["node"] | fixed), *words_of({"user-socket": sockets})]
    found.has_serial_peer = any(word.startswith("--peer=serial:") for word in found.node)
    found.url = _url(found.listeners["web"], has_certificate="certfile" in options["web"])
    return found


def _options(item: Any, folder: FilePath) -> dict[str, Any]:
    given = {key.replace("_", "-"): value for key, value in ((item and item.value) or {}).items()}
    return given | {key: folder.absolute() / str(given[key]) for key in FILES if given.get(key)}


def _url(address: Address, *, has_certificate: bool) -> str:
    scheme = "http" if address.is_loopback and not has_certificate else "https"
    return f"{scheme}://{join_host(platform.node() if address.host in WILDCARDS else address.host, address.port)}/"
