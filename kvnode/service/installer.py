"""The interface between the commands and whatever runs a machine's services: systemd, or Compose.

A service goes by the name of its unit in both.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, ClassVar, Literal, NamedTuple

from kvnode.data.system.entry_points import agent_entry
from kvnode.data.system.user_folders import SYSTEM_PLUGINS
from kvnode.service import install
from kvnode.service.errors import USAGE, ServiceError
from kvnode.service.install import InstallPlan, Places
from kvnode.service.installed_unit import InstalledUnit
from kvnode.service.needs import DeviceFile, Need
from kvnode.service.unit import AgentUnit
from kvnode.service.whereabouts import sudo


@dataclass(frozen=True, slots=True)
class Service:
    """A service to install.

    `words` are the arguments after ``kv``, without ``--data``. `by` is the command whose ``install`` creates it.
    `needs_data` means that it does not find its folder through ``$STATE_DIRECTORY``. `devices` are the classes of
    devices that it may open, and `device_files` those that it is known to need.
    """

    kind: str
    name: str
    words: Sequence[str]
    devices: Sequence[str] = ()
    by: str = "kv agent"
    needs_data: bool = False
    device_files: Sequence[DeviceFile] = ()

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
    def plan_node(self, name: str, config: Path, ports: Sequence[str], *, start: bool, restart: bool) -> InstallPlan:
        """Plan the service of a node with these serial ports. A running one is left alone, unless it must `restart`."""

    @abstractmethod
    def plan(self, service: Service, *, start: bool, hints: Sequence[str] = ()) -> InstallPlan:
        """Plan the service of an agent or a server. A running one restarts, with its new options and key."""

    @abstractmethod
    async def carry_out(self, plan: InstallPlan, *, start: bool, words: Sequence[str]) -> InstallPlan:
        """Write a plan's files and `start` its service. Returns it with what is left to do among its hints.

        `words` is the invoking command.
        """

    async def uninstall(self, unit: str, what: str, keep: Sequence[Path]) -> tuple[dict[str, Any], str]:
        """Like :meth:`remove`, with the steps that have to be awaited."""
        return self.remove(unit, what, keep)

    @abstractmethod
    def remove(self, unit: str, what: str, keep: Sequence[Path]) -> tuple[dict[str, Any], str]:
        """Stop and remove the service of `what`. Returns a report as data and as text, with the files to `keep`."""

    @abstractmethod
    def how_to_start(self) -> str | None:
        """Return the step that gets the node running, or None if it is started by hand."""

    @abstractmethod
    def how_to_add(self, kind: str, name: str) -> str:
        """Return the command that gets an agent running which is not installed."""

    def check_plugin(self, plugin: Path) -> None:  # noqa: B027  # most services run the Python of this command
        """Prepare a staged plug-in for the Python of the services, and refuse one that does not load there."""

    def provide_kind(self, service: Service) -> None:
        """Make sure that an agent's service can load its kind, before anything else is done for it."""
        entry = agent_entry(service.kind)
        file = getattr(entry, "file", None)
        if file is not None and not self.places.user and file.parent != SYSTEM_PLUGINS:
            way = sudo("plugins", "add", "--system", str(file))
            raise ServiceError(f"a system service cannot read {file}; first run {way}", USAGE)

    def agents_of(self, kind: str) -> list[InstalledUnit]:
        """Return the services that ``kv agent install`` has written for a kind."""
        services = (service for service in self.services() if not service.is_of_house)
        return [service for service in services if service.arguments()[:3] == ["agent", "run", kind]]

    async def restart_agents(self, kind: str) -> list[str]:
        """Restart those of :meth:`agents_of` that run, so that they load their code again. Returns their names."""
        names = [service.name for service in self.agents_of(kind)]
        if not names or not install.RUNNING.is_dir():
            return []
        install.run([self.places.systemctl("try-restart", *names)])
        return names

    def steps_left(self, folders: Sequence[str], *, start: bool) -> list[str]:
        """Return the steps with which the user starts services that other commands have just installed."""
        return []

    async def start_restored(self) -> list[str] | None:
        """Start a restored host, and return what is left to do. None means that it must be installed again."""
        return None

    def how_to_join(self, options: str) -> str:
        """Return the command that installs a node with these options on another machine of this sort."""
        return f"sudo kv node install {options}"

    def visible_needs(self, needs: Sequence[Need]) -> list[Need]:
        """Return the needs of a service that this command can check."""
        return list(needs)

    def mismatches(self) -> list[Mismatch]:
        """Return the differences between what is installed and what gets started."""
        return []

    def version_mismatch(self, status: Mapping[str, Any]) -> Mismatch | None:
        """Compare the version in the node's status with this command's, unless the node does so itself."""
        return None
