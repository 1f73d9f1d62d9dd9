"""Installs services for the containers of ``compose/host``; see :mod:`kvnode.service.compose`."""

from __future__ import annotations

import shlex
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from kvnode.data.system.kind_files import servers_of
from kvnode.data.system.versions import installed_version
from kvnode.service import compose, install
from kvnode.service.errors import USAGE, ServiceError
from kvnode.service.install import InstallPlan, Places
from kvnode.service.installed_unit import InstalledUnit, typed
from kvnode.service.installer import Installer, Mismatch, Service
from kvnode.service.local_servers import how_to_outlast
from kvnode.service.needs import DeviceFile, Need, ProgramNeeds
from kvnode.service.systemd_installer import SystemdInstaller
from kvnode.service.unit import Unit


def _file_of(places: Places, unit: str) -> Path:
    prefix, _, folder = unit.removesuffix(".service").partition("-")
    return (places.state if prefix == "kvnode" else places.agents) / folder / compose.COMMAND_FILE


def _without_devices(needs: Sequence[Need]) -> list[Need]:
    return [need for need in needs if not isinstance(need, DeviceFile)]


class InstalledContainer(InstalledUnit):
    """The program of a container, under the name that its unit would have."""

    def __init__(self, places: Places, name: str) -> None:
        self.places = places
        self.name = name
        self.lines = []
        self.folder = _file_of(places, name).parent

    def arguments(self) -> list[str]:
        """Return the arguments of its ``kv``."""
        return compose.read_command(self.folder)

    def install_words(self) -> list[str]:
        """Return the arguments of the ``kv`` command that has installed it."""
        if self.node:
            return ["node", "install", "--name", self.node, "--secure"]
        return [word for word in super().install_words() if word != "--user"]

    def install_command(self) -> str:
        """Return the command that installs it anew, and says how to start it."""
        return typed(self.places, *self.install_words())

    def program(self, label: str, needs: Sequence[Need], folder: Path) -> ProgramNeeds:
        """Describe its program, without the devices, which only its own container sees."""
        return super().program(label, _without_devices(needs), folder)


class ComposeInstaller(Installer):
    """Leaves each program's arguments in its folder, and tells the user how to start its container."""

    shares_machine = False
    is_always_secured = True
    kv = "kv"

    def __init__(self, places: Places) -> None:
        super().__init__(places)
        self._node = places.compose_node

    def services(self) -> list[InstalledUnit]:
        """Read the commands in the folders."""
        names = [f"kvnode-{self._node}", *(f"kvagent-{folder}" for folder in self._folders())]
        containers = (InstalledContainer(self.places, f"{name}.service") for name in names)
        return [container for container in containers if container.arguments()]

    def _folders(self) -> list[str]:
        """Return the folders of the installed servers, and then those of the agents."""
        names = [folder.name for folder in self.places.agents.glob("*") if compose.read_command(folder)]
        return sorted(names, key=lambda name: ("-" in name, name))

    def node_name(self, wanted: str | None) -> str:
        """Return the name in ``.env``, and refuse any other."""
        if wanted not in (None, self._node):
            way = compose.in_project("set KV_NAME in .env")
            raise ServiceError(f"this machine's node is {self._node}; to call it {wanted}, {way}", USAGE)
        return self._node

    def check_node(self, *, is_secured: bool, has_own_files: bool, invites: bool) -> None:
        """Refuse an open node, files in other places, and what needs a running node."""
        if has_own_files:
            where = "its files are in the KV_DIR of .env"
            raise ServiceError(f"a container takes neither --config nor --data; {where}", USAGE)
        if not is_secured:
            raise ServiceError(f"a node in a container is always secured; install it with {compose.FIRST_STEP}", USAGE)
        if invites:
            way = "leave it out, and use kv cluster invite once the container is up"
            raise ServiceError(f"--invite needs a started node; {way}", USAGE)

    def check_file(self, service: Service, option: str, file: str) -> None:
        """Refuse a file outside the folder that the container mounts."""
        folder = self.places.agents / service.folder
        if not Path(file).absolute().is_relative_to(folder):
            raise ServiceError(f"{option}: the container sees only {folder}: move {file} there", USAGE)

    def check_can_start(self) -> None:
        """Refuse nothing, since the user starts the containers."""

    def plan_node(self, name: str, config: Path, devices: Sequence[str], *, start: bool, restart: bool) -> InstallPlan:
        """Plan the node's command. Writing it restarts the container."""
        arguments = ["node", "run", "--config", str(config.relative_to(self.places.state))]
        file = _file_of(self.places, Unit(name, ()).file_name)
        files = []
        if restart or compose.read_command(file.parent) != arguments:
            files.append((file, compose.command_text(arguments)))
        passing = ["pass the serial port to the service node, as in override.example.yml"] if devices else []
        return InstallPlan(files, [], [*passing, self.how_to_enable([])])

    def plan(self, service: Service, *, start: bool, hints: Sequence[str] = ()) -> InstallPlan:
        """Plan the command of an agent or a server."""
        command = (_file_of(self.places, service.unit), compose.command_text(service.words))
        ordering = how_to_outlast(servers_of(service.kind) if service.name else (), "docker")
        return InstallPlan([command], [], [*hints, *ordering, self.how_to_enable([service.folder])])

    def remove(self, unit: str, what: str, keep: Sequence[Path]) -> tuple[dict[str, Any], str]:
        """Remove the command, which ends the program, and say how to remove the container."""
        install.refuse_in_sandbox()
        file = _file_of(self.places, unit)
        data, text = install.remove_file(file, what, keep)
        if unit.startswith("kvnode-"):
            step = compose.in_project("docker compose --profile '*' down")
        else:
            step = compose.how_to_disable(self._node, file.parent.name)
        return data, f"{text}\nnext: {step}"

    def how_to_start(self) -> str:
        """Start the containers, or first install the node."""
        return self.how_to_enable([]) if self.nodes() else compose.FIRST_STEP

    def how_to_add(self, kind: str, name: str) -> str:
        """Install the agent."""
        return typed(self.places, "agent", "install", kind, name)

    def how_to_enable(self, folders: Sequence[str]) -> str:
        """Name the profiles that ``.env`` lacks, and the command that starts them."""
        return compose.how_to_enable(self._node, folders)

    def steps_after_restore(self) -> list[str]:
        """Start the restored commands. The backup of another sort of host has none."""
        if self.nodes():
            return [self.how_to_enable(self._folders())]
        return ["kv node install --secure"]

    def visible_needs(self, needs: Sequence[Need]) -> list[Need]:
        """Leave out the devices, which may have other names and groups in the container."""
        return _without_devices(needs)

    def how_to_provide(self, program: str, needs: Sequence[Need]) -> list[str]:
        """Name the devices to pass to the container."""
        paths = dict.fromkeys(need.path for need in needs if isinstance(need, DeviceFile) and need.path)
        return [f"pass {path} to the container of {program}, as in override.example.yml" for path in paths]

    def mismatches(self) -> list[Mismatch]:
        """Compare the installed commands with the profiles in ``.env``."""
        folders = self._folders()
        enabled = compose.enabled_profiles()
        mismatches = []
        for profile in enabled:
            folder = compose.folder_of(self._node, profile)
            if folder is not None and folder not in folders:
                problem = f"the profile {profile} is in .env, but {folder} is not installed"
                remedy = f"run {compose.install_command(folder)}; or {compose.how_to_disable(self._node, folder)}"
                mismatches.append(Mismatch("error", problem, remedy))
        for folder in folders:
            if compose.profile_of(self._node, folder) not in (None, *enabled):
                problem = f"{folder} is installed, but its profile is not in .env"
                mismatches.append(Mismatch("warning", problem, self.how_to_enable([folder])))
        return mismatches

    def version_mismatch(self, status: Mapping[str, Any]) -> Mismatch | None:
        """Compare the versions, since ``kv`` and the image are upgraded separately."""
        running = status.get("software")
        if status.get("node") != self._node or running in (None, installed_version()):
            return None
        steps = f"upgrade the older one; after pulling or building an image, run docker compose stop && {compose.UP}"
        problem = f"kv is version {installed_version()}, but the containers run {running}"
        return Mismatch("warning", problem, compose.in_project(steps))


class DemoInstaller(SystemdInstaller):
    """Gives advice in the service ``admin`` of the demo, whose programs have their arguments in its Compose files."""

    def how_to_start(self) -> str:
        """Start all containers."""
        return "docker compose up --detach"

    def how_to_add(self, kind: str, name: str) -> str:
        """Start the profile of the kind."""
        return shlex.join(["docker", "compose", "--profile", kind, "up", "--build", "--detach"])

    def steps_after_restore(self) -> list[str]:
        """Start all containers."""
        return [self.how_to_start()]
