"""The programs of a host, as typed descriptions. The supervisor holds them for good, so this module is light."""

from __future__ import annotations

from dataclasses import dataclass
from pathlib import Path as FilePath
from typing import Any, Final

import msgspec

from kvnode.service.stages import Stage

NODE: Final = "node"
BROKER: Final = "broker"
ADDRESS: Final = "address"
WATCHER: Final = "watcher"
SHARED: Final = "house"
"""The name of the process that programs share with ``--compact``."""


@dataclass(frozen=True)
class Request:
    """The arguments of ``kv up``. `user` is False for system services."""

    folder: FilePath
    host: str | None = None
    invitation: FilePath | None = None
    free_ports: bool = False
    compact: bool = False
    simulate: bool = False
    install: bool = False
    user: bool = True


class Description(msgspec.Struct, frozen=True):
    """A program: an agent, or without `name` the node, the broker, the web server, or a helper."""

    kind: str
    name: str
    options: dict[str, Any]
    """Its options, as a house file names them."""
    is_shared: bool = False
    """True if it runs in the shared process: the node's with ``--compact``, and otherwise the broker's."""
    is_simulated: bool = False
    secrets: int = 0
    """The time at which its secrets were changed, so that new ones make another description."""

    @property
    def stage(self) -> Stage:
        """Programs start in this order, and stop in the opposite one."""
        return Stage.of(self.kind, self.name)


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
    """The programs that a host's watcher reports on, with their processes and, under systemd, their units."""

    host: str
    processes: dict[str, str]
    shared: list[str]
    nightly: Nightly | None = None
    units: dict[str, str] = {}
    systemctl: list[str] = []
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
    listeners: dict[str, str]
    """The first address of each server."""
    url: str
    file: str
    """The file from which a shared process reads this."""

    def shared(self) -> dict[str, Description]:
        """Return the programs that run in one process."""
        return {name: one for name, one in self.programs.items() if one.is_shared}

    def process_of(self, name: str) -> str:
        """Return the name of the process that runs a program."""
        if not self.programs[name].is_shared:
            return name
        return SHARED if self.programs[NODE].is_shared else BROKER


def decoded(data: bytes) -> Lineup:
    """Parse a lineup's JSON."""
    return msgspec.json.decode(data, type=Lineup)
