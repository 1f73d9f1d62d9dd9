"""One host: its folders and sockets, the settings that its own files give it, and the programs that follow."""

from __future__ import annotations

import os
import platform
from collections.abc import Collection, Mapping
from dataclasses import dataclass
from pathlib import Path as FilePath
from typing import Any, Final

import msgspec

from kvhouse.files.model import Host, House
from kvhouse.host.inheritance import LISTENERS, WILDCARDS, Inheritance, inheritances
from kvhouse.host.lineup import ADDRESS, BROKER, NODE, PAGE, Description, Lineup, Request
from kvhouse.host.option_names import FILES, normalised
from kvhouse.host.view import view_of
from kvnode.cli.connecting.address import SERVICE_DIR
from kvnode.cli.errors import usage
from kvnode.client import Address, parse_address
from kvnode.core.path import ROOT, Path
from kvnode.data.system.user_folders import socket_folder
from kvnode.data.text.host_port import join_host
from kvnode.data.text.spelling import did_you_mean
from kvnode.model.applied import digest
from kvnode.node.config.model import EACH_AGENT
from kvnode.service.install import PROGRAMS_SUFFIX, Places
from kvnode.service.unit import HOUSE_RUNTIME

PORTS: Final = {"node": 27590, "broker": 1883, "web": 27580}
SERVER_USERS: Final = {"broker": "house-broker", "web": "house-web", ADDRESS: "house-address"}
LOOPBACK: Final = "127.0.0.1"
FOR_OTHER_HOSTS: Final = f"[::]:{PORTS[NODE]}"
SOCKET: Final = "node.sock"
SOCKETS: Final = "sockets"
SETTINGS_SUFFIX: Final = ".host.json"
PROGRAMS: Final = "programs"
BROKER_LISTENERS: Final = tuple(LISTENERS)


def saved_settings(request: Request, name: str | None) -> Settings | None:
    """Return the last usable settings of the named host, or else of the sole one, or else of this machine."""
    by_host = {}
    for file in Places.of(request.user, os.environ).configs.glob(f"*{SETTINGS_SUFFIX}"):
        settings = Settings.read(file)
        if settings is not None and settings.folder == str(request.folder.absolute()):
            by_host[settings.name] = settings
    if name is None and len(by_host) == 1:
        return next(iter(by_host.values()))
    return by_host.get(name or platform.node().partition(".")[0])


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
        places = Places.of(user, environ)
        return cls(name, places, socket_folder(environ) if places.user else None)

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

    @property
    def settings(self) -> FilePath:
        """The file with the host's last usable :class:`Settings`."""
        return self.places.configs / f"{self.name}{SETTINGS_SUFFIX}"

    @property
    def last_lineup(self) -> FilePath:
        """The file with the programs that its service last ran."""
        return self.places.configs / f"{self.name}{PROGRAMS_SUFFIX}"

    @property
    def backups(self) -> FilePath:
        """The usual folder of the nightly backups."""
        return self.places.agents.with_name("kvbackups")

    def socket_of(self, user: str) -> FilePath:
        """Return the socket through which a program acts as `user`. A system service has a folder for each."""
        if self.places.user:
            return self.data / SOCKETS / f"{user}.sock"
        return HOUSE_RUNTIME / SOCKETS / user / SOCKET

    def folder_of(self, kind: str, name: str = "") -> FilePath:
        """Return the folder of an agent, or without `name` of a server."""
        return self.places.agents / (f"{kind}-{name}" if name else kind)


class Options(msgspec.Struct, frozen=True):
    """The options that the files give one host's programs, by program name. They travel with an apply."""

    servers: dict[str, dict[str, Any]]
    agents: dict[str, dict[str, Any]]
    address: str = ""
    backup: str | bool = True

    @classmethod
    def of(cls, house: House, host: Host) -> Options:
        """Take a host's options from the files, and fill in the addresses."""
        servers = {name: normalised(item.value if (item := host.servers.get(name)) else None) for name in PORTS}
        for name, port in PORTS.items():
            is_shared = name == NODE and len(house.hosts) > 1
            where = "[::]" if is_shared else WILDCARDS[0] if house.address and name != NODE else LOOPBACK
            servers[name].setdefault("listen", f"{where}:{port}")
        if view := view_of(host):
            servers[NODE]["view"] = view
        agents = {name_of(root): normalised(item and item.value) for root, item in host.agents.items()}
        return cls(servers, agents, house.address if host.may_lead else "", house.backup)

    def value(self) -> dict[str, Any]:
        """Return them as plain data, with those of the agents that have any."""
        with_options = {name: own for name, own in self.agents.items() if own}
        value: dict[str, Any] = msgspec.json.decode(
            msgspec.json.encode(msgspec.structs.replace(self, agents=with_options))
        )
        return value

    def digest(self) -> str:
        """Return a hash by which a change shows."""
        return digest(ROOT, self.value())


class Settings(msgspec.Struct, frozen=True):
    """The options that a host's own files give its programs, and those that have come with an apply since.

    An agent that opens devices or runs programs starts only if it is among `agents`, which never come from the tree.
    """

    folder: str
    name: str
    servers: dict[str, dict[str, Any]]
    agents: dict[str, dict[str, Any]]
    format: int = 1
    address: str = ""
    """The house's own address, if this host may hold it."""
    founder: str = ""
    """The one of several hosts that starts without an invitation."""
    is_invited: bool = False
    backup: str | bool = True
    applied: Options | None = None
    """Options from the files of another host, which are newer than this host's own."""
    own_digest: str = ""
    applied_digest: str = ""
    """The digests of the options in its own files, and in the last apply that it has seen."""
    inherited: Inheritance | None = None
    applied_inherited: Inheritance | None = None
    """The options that its broker takes from other hosts, by its own files and by the last apply."""
    former_folder: str = ""
    """Another folder from which the host ran before, until the files in `folder` are found to be the applied ones."""
    had_other_hosts: bool = False
    """True if its node has listened for other hosts by default. It goes on doing so as the only host, because one that
    was off when it left must be able to learn of that."""

    @classmethod
    def of(cls, house: House, host: Host, folder: FilePath) -> Settings:
        """Take a host's settings from the files."""
        own, folder = Options.of(house, host), folder.absolute()
        founders = [one.name for one in house.hosts.values() if not one.has_peer]
        return cls(
            str(folder),
            host.name,
            _located(own.servers, folder),
            _located(own.agents, folder),
            address=own.address,
            founder=founders[0] if founders and len(house.hosts) > 1 else "",
            backup=own.backup,
            own_digest=own.digest(),
            inherited=inheritances(house)[host.name] if len(house.hosts) > 1 else None,
        )

    def after(self, saved: Settings | None) -> Settings:
        """Return these settings from the files, joined with the `saved` ones. Of two options, the newer counts."""
        if saved is None:
            return self
        applied = saved.applied if saved.own_digest == self.own_digest else None
        agents = saved.agents | self.agents
        return msgspec.structs.replace(
            self,
            agents=agents,
            applied=applied,
            applied_digest=saved.applied_digest,
            applied_inherited=saved.applied_inherited,
        )

    def still_listening(self, saved: Settings | None, host: Host) -> Settings:
        """Return the settings with `had_other_hosts`, unless the files say where the node of this `host` listens."""
        item = host.servers.get(NODE)
        if saved is None or "listen" in normalised(item and item.value):
            return self
        was_listening = saved.is_one_of_several and saved.in_force().servers[NODE]["listen"] == FOR_OTHER_HOSTS
        is_alone = self.inherited is None
        return msgspec.structs.replace(self, had_other_hosts=is_alone and (saved.had_other_hosts or was_listening))

    @property
    def is_one_of_several(self) -> bool:
        """True if the house has other hosts."""
        return (self.applied_inherited or self.inherited) is not None

    @property
    def inheritance(self) -> Inheritance:
        """The options that its broker takes from other hosts."""
        return self.applied_inherited or self.inherited or Inheritance()

    def in_force(self) -> Settings:
        """Return the settings with the applied and the inherited options."""
        settings = self._as_applied()
        if self.had_other_hosts and settings.servers[NODE]["listen"] == f"{LOOPBACK}:{PORTS[NODE]}":
            node = settings.servers[NODE] | {"listen": FOR_OTHER_HOSTS}
            settings = msgspec.structs.replace(settings, servers=settings.servers | {NODE: node})
        return settings.with_broker(self.inheritance.added_to(settings.servers[BROKER]))

    def with_broker(self, options: Mapping[str, Any]) -> Settings:
        """Return the settings with these options for the broker."""
        return msgspec.structs.replace(self, servers=self.servers | _located({BROKER: options}, FilePath(self.folder)))

    def _as_applied(self) -> Settings:
        """Return the settings with the `applied` options. The folder of an agent's programs stays the host's own."""
        if self.applied is None:
            return self
        servers, agents = (_located(own, FilePath(self.folder)) for own in (self.applied.servers, self.applied.agents))
        if self.is_invited and self.peers:
            servers[NODE].setdefault("peer", self.peers)
        for name in agents.keys() | self.agents.keys():
            agents.setdefault(name, {}).pop(PROGRAMS, None)
            if PROGRAMS in self.agents.get(name, {}):
                agents[name][PROGRAMS] = self.agents[name][PROGRAMS]
        address, backup = self.applied.address, self.applied.backup
        return msgspec.structs.replace(
            self, servers=servers, agents=agents, address=address, backup=backup, applied=None
        )

    @classmethod
    def read(cls, file: FilePath) -> Settings | None:
        """Return the settings that a host has saved, or None if the file cannot be used."""
        try:
            return msgspec.json.decode(file.read_bytes(), type=cls)
        except (OSError, msgspec.DecodeError):
            return None

    @property
    def peers(self) -> list[str]:
        """The addresses that the node dials first."""
        given = self.servers[NODE].get("peer") or []
        return [given] if isinstance(given, str) else list(map(str, given))

    @property
    def has_peer(self) -> bool:
        """True if the host joins a cluster, rather than founding one."""
        return self.is_invited or bool(self.peers)

    def at(self, listeners: Mapping[str, str]) -> Settings:
        """Return the settings with each server on one address only, and without the house's."""
        servers = {
            name: {key: value for key, value in own.items() if key not in (*BROKER_LISTENERS, "http")}
            | {"listen": listeners[name]}
            for name, own in self.servers.items()
        }
        return msgspec.structs.replace(self, servers=servers, address="")

    def listener(self, server: str) -> Address:
        """Return the first address of a server. Raises AddressError."""
        listen = self.servers[server]["listen"]
        return parse_address(str(listen[0] if isinstance(listen, list) and listen else listen), PORTS[server])


def _located(options: Mapping[str, Mapping[str, Any]], folder: FilePath) -> dict[str, dict[str, Any]]:
    """Return the options of some programs, with the full path of each file."""
    return {
        name: {key: str(folder / str(value)) if key in FILES and value else value for key, value in own.items()}
        for name, own in options.items()
    }


def name_of(root: Path) -> str:
    """Return an agent's name, such as ``knx/house``."""
    return f"{root[1]}/{root[2]}"


def root_of(name: str) -> Path:
    """Return the root of an agent's entries."""
    return Path(("agent", *name.split("/", 1)))


def user_of_program(program: Description) -> str:
    """Return the user that an agent or a server acts as."""
    return f"{program.kind}-{program.name}" if program.name else SERVER_USERS[program.kind]


def lineup(
    settings: Settings, layout: Layout, agents: Collection[str], shared: Collection[str] = (), *, simulate: bool = False
) -> Lineup:
    """Describe the node, the servers and these agents. The `shared` ones join the node and the broker. Pure."""
    programs = {name: Description(name, "", dict(settings.servers[name]), name != PAGE) for name in PORTS}
    if settings.address:
        programs[ADDRESS] = Description(ADDRESS, "", {"address": settings.address})
        for name in ("broker", "web"):
            programs[name].options.setdefault("address", settings.address)
    for name in sorted(agents):
        kind, _, own = name.partition("/")
        programs[name] = Description(kind, own, dict(settings.agents.get(name, {})), name in shared, simulate)
    for program in (one for one in programs.values() if one.kind != NODE):
        socket = layout.socket if simulate else layout.socket_of(user_of_program(program))
        program.options.update(node=f"unix:{socket}", data=str(layout.places.agents / program.folder))
    node, broker = programs[NODE].options, programs["broker"].options
    node.update(name=settings.name, data=str(layout.data), socket=str(layout.socket))
    if layout.places.user and not simulate:  # the server runs as the key's owner anyway; a system service does not
        programs["web"].options.setdefault("admin-key", str(layout.places.configs / "admin"))
    if not simulate:
        mode = "600" if layout.places.user else "666"  # its folder admits only the program's group
        given = node.get("user-socket", [])
        users = SERVER_USERS["broker"], SERVER_USERS[ADDRESS], EACH_AGENT
        own_sockets = [f"{user}:{mode}={layout.socket_of(user)}" for user in users]
        node["user-socket"] = [*(given if isinstance(given, list) else [given]), *own_sockets]
        if not broker.get("insecure"):
            broker["cluster-users"] = True
    listeners = {name: str(settings.listener(name)) for name in PORTS}
    return Lineup(settings.name, str(layout.socket), programs, listeners, _url(settings))


def local(listener: str) -> tuple[str, int]:
    """Return the host and port at which this machine reaches one of its own servers."""
    address = parse_address(listener)
    return LOOPBACK if address.host in WILDCARDS else address.host, address.port


def _url(settings: Settings) -> str:
    address = settings.listener("web")
    scheme = "http" if address.is_loopback and "certfile" not in settings.servers["web"] else "https"
    name = (settings.address or platform.node()) if address.host in WILDCARDS else address.host
    return f"{scheme}://{join_host(name, address.port)}/"
