"""The programs of a host, as typed descriptions. The supervisor holds them for good, so this module is light."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path as FilePath
from typing import Any, Final

import msgspec

from kvnode.data.system.private_files import replace_file
from kvnode.service.stages import Stage

NODE: Final = "node"
BROKER: Final = "broker"
ADDRESS: Final = "address"
PAGE: Final = "web"
WATCHER: Final = "watcher"
SHARED: Final = "house"
"""The name of the process that the node shares with other programs."""
LOG_OPTIONS: Final = ("log-level", "log-format")


@dataclass(frozen=True)
class Request:
    """The arguments of ``kv up``. `user` is False for a system service. `install` is True in the service too."""

    folder: FilePath
    host: str | None = None
    invitation: FilePath | None = None
    free_ports: bool = False
    simulate: bool = False
    install: bool = False
    user: bool = True


class Account(msgspec.Struct, frozen=True):
    """The user of a system service's process, with the groups of its devices."""

    user: str
    groups: tuple[str, ...] = ()


class Description(msgspec.Struct, frozen=True):
    """A program: an agent, or without `name` the node, the broker, the web server, or a helper."""

    kind: str
    name: str
    options: dict[str, Any]
    """Its options, as a house file names them."""
    is_shared: bool = False
    """True if it runs in the node's process."""
    is_simulated: bool = False
    secrets: int = 0
    """The time at which its secrets were changed, so that it is told to read them again."""
    code: str = ""
    """A text that changes with the code of a plug-in."""
    account: Account | None = None
    log_format: str = ""

    def can_become(self, wanted: Description | None) -> bool:
        """Return True if the running program can follow a new description without a restart.

        This is the only judge of that, for the supervisor, the shared process and ``kv plan``.
        """
        return wanted is not None and self._fixed_at_start() == wanted._fixed_at_start()

    def _fixed_at_start(self) -> Description:
        """Leave out the settings of its log and its secrets, which it reads again at SIGHUP."""
        options = {key: value for key, value in self.options.items() if key not in LOG_OPTIONS}
        return msgspec.structs.replace(self, options=options, secrets=0, log_format="")

    @property
    def stage(self) -> Stage:
        """Programs start in this order, and stop in the opposite one."""
        return Stage.of(self.kind, self.name)

    @property
    def folder(self) -> str:
        """The name of the folder of an agent or a server. The broker's is that of ``kv mqtt install``."""
        kind = "mqtt" if self.kind == BROKER else self.kind
        return f"{kind}-{self.name}" if self.name else kind

    @property
    def service(self) -> str:
        """The name that its service would have outside a house. The journal knows it by that name in a house too."""
        return f"kvnode-{self.options['name']}" if self.kind == NODE else f"kvagent-{self.folder}"


class Nightly(msgspec.Struct, frozen=True):
    """The folder of a host's nightly backups. `key` is the node's, which is as old as the host and on its disk."""

    folder: str
    is_default: bool
    key: str


class LoginFile(msgspec.Struct, frozen=True):
    """This host's copy of the file that an `option` of the broker on `owner` names, and the file for its checksum."""

    option: str
    owner: str
    file: str
    checksum: str


class Watched(msgspec.Struct, frozen=True):
    """The programs that a host's watcher reports on, with their processes."""

    host: str
    processes: dict[str, str]
    shared: list[str]
    is_one_of_several: bool = False
    logins: list[LoginFile] = []
    missing: dict[str, list[str]] = {}
    """The files that each program has to do without."""
    is_removed: bool = False
    """True if the host has stood down, because it was removed from the cluster."""


class Lineup(msgspec.Struct, frozen=True):
    """All programs of a host, by name. An agent's is ``KIND/NAME``."""

    host: str
    socket: str
    programs: dict[str, Description]
    listeners: dict[str, str] = {}
    """The first address of each server."""
    url: str = ""
    nightly: Nightly | None = None

    @property
    def file(self) -> FilePath:
        """The file from which the shared process reads this."""
        return lineup_file(self.socket)

    def only(self, *names: str) -> Lineup:
        """Return the lineup with only these programs."""
        return msgspec.structs.replace(self, programs={name: self.programs[name] for name in names})

    def save(self, file: FilePath | None = None) -> None:
        """Write it to its own file, or to another. Its readers may be other users. Raises OSError."""
        replace_file(file or self.file, msgspec.json.encode(self), mode=0o644, is_synced=file is not None)

    def shared(self) -> dict[str, Description]:
        """Return the programs that run in one process."""
        return {name: one for name, one in self.programs.items() if one.is_shared}

    def outdated_by(self, wanted: Lineup) -> set[str]:
        """Return the programs that must stop for the `wanted` ones to run. Those among them start again."""
        outdated = {name for name, old in self.programs.items() if not old.can_become(wanted.programs.get(name))}
        if not self.keeps_shared_process(wanted):
            outdated.update(self.shared())
        return outdated

    def keeps_shared_process(self, wanted: Lineup) -> bool:
        """Return False if the shared process needs another user or groups. Otherwise the node restarts within it."""
        return self.programs[NODE].account == wanted.programs[NODE].account

    def still_shared(self, light: Iterable[str]) -> list[str]:
        """Return those of the `light` agents that do not run in a process of their own. Moving one would restart it."""
        return [name for name in light if name not in self.programs or self.programs[name].is_shared]

    def process_of(self, name: str) -> str:
        """Return the name of the process that runs a program."""
        return SHARED if self.programs[name].is_shared else name


def lineup_file(socket: str | FilePath) -> FilePath:
    """Return the file with the lineup that runs beside a node's socket."""
    return FilePath(socket).with_suffix(".lineup.json")


def decoded(data: bytes) -> Lineup:
    """Parse a lineup's JSON."""
    return msgspec.json.decode(data, type=Lineup)


def read_lineup(file: FilePath) -> Lineup | None:
    """Return the lineup in a file, or None if there is no usable one."""
    try:
        return decoded(file.read_bytes())
    except (OSError, msgspec.DecodeError):
        return None
