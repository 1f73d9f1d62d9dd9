"""The interface between the commands and whatever runs a machine's services: systemd, or Compose.

A service goes by the name of its unit in both.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, ClassVar, Literal, NamedTuple

from kvnode.service.install import InstallPlan, Places
from kvnode.service.installed_unit import InstalledUnit
from kvnode.service.needs import Need
from kvnode.service.unit import AgentUnit


@dataclass(frozen=True, slots=True)
class Service:
    """A service to install.

    `words` are the arguments after ``kv``, without ``--data``. `by` is the command whose ``install`` creates it.
    `needs_data` means that it does not find its folder through ``$STATE_DIRECTORY``.
    """

    kind: str
    name: str
    words: Sequence[str]
    devices: Sequence[str] = ()
    by: str = "kv agent"
    needs_data: bool = False

    @property
    def folder(self) -> str:
        """The name of its folder."""
        return AgentUnit(self.kind, self.name, ()).folder

    @property
    def unit(self) -> str:
        """The name of its unit."""
        return AgentUnit(self.kind, self.name, ()).file_name


class Mismatch(NamedTuple):
    """A difference between what is installed and what runs."""

    level: Literal["warning", "error"]
    problem: str
    remedy: str


class Installer(ABC):
    """Installs, lists and removes the services in `places`, and says how to start them. Methods raise ServiceError."""

    shares_machine: ClassVar[bool] = True
    """False if its services have other files and devices than this command, and cannot control the machine's."""
    is_always_secured: ClassVar[bool] = False
    """True if no node runs without a key."""
    kv: ClassVar[str] = "sudo kv"
    """The command that installs a node on another machine of this sort."""

    def __init__(self, places: Places) -> None:
        self.places = places

    @abstractmethod
    def services(self) -> list[InstalledUnit]:
        """Return the installed services in the order in which they are installed: nodes, servers, and agents."""

    def service(self, unit: str) -> InstalledUnit | None:
        """Return a service, if it is installed."""
        return next((service for service in self.services() if service.name == unit), None)

    def nodes(self) -> list[InstalledUnit]:
        """Return the installed nodes."""
        return [service for service in self.services() if service.node]

    @abstractmethod
    def node_name(self, wanted: str | None) -> str | None:
        """Return the name of the node that a command is about, if that is settled. Refuses one that it cannot have."""

    @abstractmethod
    def check_node(self, *, is_secured: bool, has_own_files: bool, invites: bool) -> None:
        """Refuse the options of ``kv node install`` that the service could not follow."""

    @abstractmethod
    def check_file(self, service: Service, option: str, file: str) -> None:
        """Refuse a file that the service could not read."""

    @abstractmethod
    def check_can_start(self) -> None:
        """Refuse to go on if a service that is installed now could not be started."""

    @abstractmethod
    def plan_node(self, name: str, config: Path, devices: Sequence[str], *, start: bool, restart: bool) -> InstallPlan:
        """Plan the service of a node. A running one is left alone, unless it has to `restart`."""

    @abstractmethod
    def plan(self, service: Service, *, start: bool, hints: Sequence[str] = ()) -> InstallPlan:
        """Plan the service of an agent or a server. A running one restarts, with its new options and key."""

    @abstractmethod
    def remove(self, unit: str, what: str, keep: Sequence[Path]) -> tuple[dict[str, Any], str]:
        """Stop and remove the service of `what`. Returns a report as data and as text, with the files to `keep`."""

    @abstractmethod
    def how_to_start(self) -> str | None:
        """Return the step that gets the node running, or None if it is started by hand."""

    @abstractmethod
    def how_to_add(self, kind: str, name: str) -> str:
        """Return the command that gets an agent running which is not installed."""

    def how_to_enable(self, folders: Sequence[str]) -> str | None:
        """Return the step that starts newly installed services, or None if installing has started them."""
        return None

    def steps_after_restore(self) -> list[str]:
        """Return the steps that start a restored host. There are none if its install commands must be repeated."""
        return []

    def visible_needs(self, needs: Sequence[Need]) -> list[Need]:
        """Return the needs of a service that this command can check."""
        return list(needs)

    def how_to_provide(self, program: str, needs: Sequence[Need]) -> list[str]:
        """Return what the user must do to give a program the other needs."""
        return []

    def mismatches(self) -> list[Mismatch]:
        """Return the differences between what is installed and what gets started."""
        return []

    def version_mismatch(self, status: Mapping[str, Any]) -> Mismatch | None:
        """Compare the version in the node's status with this command's, unless the node does so itself."""
        return None
