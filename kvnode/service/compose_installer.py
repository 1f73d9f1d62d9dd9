"""Installs services for the containers of ``compose/host``; see :mod:`kvnode.service.compose`."""

from __future__ import annotations

import os
import shlex
import stat
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from kvnode.data.system.kind_files import servers_of
from kvnode.data.system.versions import installed_version
from kvnode.service import compose, install
from kvnode.service.compose_containers import Containers, staged
from kvnode.service.compose_plugins import ContainerPlugins
from kvnode.service.compose_project import NODE, NotEditable, Project
from kvnode.service.compose_services import is_plugin
from kvnode.service.docker import command, say
from kvnode.service.errors import USAGE, ServiceError
from kvnode.service.install import InstallPlan, Places
from kvnode.service.installed_unit import InstalledUnit, typed
from kvnode.service.installer import Installer, Mismatch, Service
from kvnode.service.local_servers import DOCKER, StopGuard
from kvnode.service.needs import DeviceFile, Need, ProgramNeeds
from kvnode.service.systemd_installer import SystemdInstaller
from kvnode.service.unit import DEVICES, Unit

Devices = Mapping[str, Sequence[str]]
"""The paths of devices, by their class."""


def _file_of(places: Places, unit: str) -> Path:
    prefix, _, folder = unit.removesuffix(".service").partition("-")
    return (places.state if prefix == "kvnode" else places.agents) / folder / compose.COMMAND_FILE


def _without_devices(needs: Sequence[Need]) -> list[Need]:
    return [need for need in needs if not isinstance(need, DeviceFile)]


def _by_class(files: Sequence[DeviceFile]) -> dict[str, list[str]]:
    """Return the paths of some devices by their class. A pattern stands for all that match it now, if any do."""
    paths: dict[str, list[str]] = {}
    for file in dict.fromkeys(files):
        matches = file.matches() if "*" in file.path else []
        paths.setdefault(file.device_class, []).extend(matches or [file.path])
    return paths


def _device_hints(devices: Mapping[str, Devices]) -> list[str]:
    """Return a step for each device that the container cannot open, although it is passed if it exists."""
    hints = []
    for own in devices.values():
        for device_class, paths in own.items():
            for path in paths:
                if not os.path.exists(path):
                    if device_class != "serial":
                        hints.append(f"{path} does not exist; once it does, repeat the agent's install command")
                elif _is_closed(os.stat(path)):
                    group = DEVICES[device_class].group
                    way = f"give it to the group {group} with a udev rule, and repeat the install command"
                    hints.append(f"only root may open {path}; {way}")
    return hints


def _is_closed(device: os.stat_result) -> bool:
    is_for_group = device.st_gid != 0 and device.st_mode & stat.S_IWGRP
    return not (is_for_group or device.st_mode & stat.S_IWOTH or device.st_uid == os.geteuid())


@dataclass(frozen=True, slots=True)
class ContainerPlan(InstallPlan):
    """The plan for the container of an agent's or a server's `folder` or, without one, of the node."""

    folder: str = ""
    devices: Devices | None = None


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
    """Leaves each program's arguments in its folder, and starts its container.

    Without the Compose files or without Docker, it does what it can, and returns the other steps for the user.
    """

    shares_machine = False
    is_always_secured = True

    def __init__(self, places: Places) -> None:
        super().__init__(places)
        self._node = places.compose_node
        self.project = Project.linked(self._node)
        self.plugins = ContainerPlugins(places, self.project)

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
            way = "leave it out, and use kv cluster invite afterwards"
            raise ServiceError(f"a container does not take --invite; {way}", USAGE)

    def check_file(self, service: Service, option: str, file: str) -> None:
        """Refuse a file outside the folder that the container mounts."""
        folder = self.places.agents / service.folder
        if not Path(file).absolute().is_relative_to(folder):
            raise ServiceError(f"{option}: the container sees only {folder}: move {file} there", USAGE)

    def check_can_start(self) -> None:
        """Refuse nothing, since the user can start the containers later."""

    def plan_node(self, name: str, config: Path, ports: Sequence[str], *, start: bool, restart: bool) -> InstallPlan:
        """Plan the node's command. Writing it restarts the container."""
        arguments = ["node", "run", "--config", str(config.relative_to(self.places.state))]
        devices = _by_class([DeviceFile("serial", port) for port in ports])
        file = _file_of(self.places, Unit(name, ()).file_name)
        is_same = (compose.read_command(file.parent), compose.read_devices(file.parent)) == (arguments, devices)
        files = []
        if restart or not is_same or staged(file).exists():
            files.append((file, compose.command_text(arguments, devices)))
        return ContainerPlan(files, self._commands(start=start), devices=devices)

    def plan(self, service: Service, *, start: bool, hints: Sequence[str] = ()) -> InstallPlan:
        """Plan the command of an agent or a server."""
        devices = _by_class(service.device_files)
        command = (_file_of(self.places, service.unit), compose.command_text(service.words, devices))
        ordering = StopGuard(service.folder, servers_of(service.kind) if service.name else ()).how_to_install(DOCKER)
        return ContainerPlan([command], self._commands(start=start), [*hints, *ordering], service.folder, devices)

    def _commands(self, *, start: bool) -> list[list[str]]:
        return [compose.UP.split()] if start and self.project is not None else []

    async def carry_out(self, plan: InstallPlan, *, start: bool, words: Sequence[str]) -> InstallPlan:
        """Switch on the profile, pass the devices, write the command, and start the container.

        A program that has no key yet stays off. Its plan says how it gets one.
        """
        assert isinstance(plan, ContainerPlan)
        install.refuse_in_sandbox()
        if plan.folder and self.project is not None and not self._has_key(plan.folder):
            install.write(plan, self.places, words)
            return replace(plan, commands=[])
        devices = {plan.folder: plan.devices or {}}
        steps, has_new_devices = self._edit_files(devices)
        steps = steps or self._steps_before_start(start=start)
        if steps:
            install.write(plan, self.places, words)
            for file, _ in plan.files:
                staged(file).unlink(missing_ok=True)
            if has_new_devices and not plan.folder and self.nodes():
                steps[-1] = steps[-1].replace(compose.UP, f"docker compose stop && {compose.UP}")
            plan = replace(plan, commands=[])
        else:
            install.write(replace(plan, files=[(staged(file), text) for file, text in plan.files]), self.places, words)
            files = [file for file, _ in plan.files]
            if plan.folder:
                await self.containers().start_program(plan.folder, files)
            else:
                await self.containers().start_node(files, is_replaced=has_new_devices)
        return replace(plan, hints=[*plan.hints, *_device_hints(devices), *steps])

    def check_plugin(self, plugin: Path) -> None:
        """Try it in the image, once there is one."""
        if self.nodes():
            self.plugins.check_in_image(plugin)

    def provide_kind(self, service: Service) -> None:
        """Bring a plug-in into the containers."""
        self.plugins.provide(service.folder)

    async def restart_agents(self, kind: str) -> list[str]:
        """Replace their containers. Without Docker, touch their commands, which makes them restart by themselves."""
        folders = [folder for folder in self._folders() if folder.startswith(f"{kind}-")]
        if self.project is None or self.containers().docker.obstacle():
            for folder in folders:
                (self.places.agents / folder / compose.COMMAND_FILE).touch()
            return folders
        running = await self.containers().running()
        folders = [folder for folder in folders if self.project.service_of(folder) in running]
        for folder in folders:
            await self.containers().start_program(folder, [])
        return folders

    def steps_left(self, folders: Sequence[str], *, start: bool) -> list[str]:
        """Name the edits and the start, as far as those commands could not take these steps."""
        steps, _ = self._edit_files(self._devices_of(folders))
        return steps or self._steps_before_start(start=start)

    async def start_restored(self) -> list[str]:
        """Start the restored commands. The backup of another sort of host has none."""
        if not self.nodes():
            return ["kv node install --secure"]
        folders = list(filter(self._has_key, self._folders()))
        of_plugins = list(filter(is_plugin, folders))
        devices = self._devices_of(["", *(folder for folder in folders if folder not in of_plugins)])
        steps, _ = self._edit_files(devices)
        steps = steps or self._steps_before_start(start=True)
        if not steps:
            await Containers(self._linked_project(), list(filter(None, devices))).start_node([], is_replaced=True)
        waiting = of_plugins if steps else [folder for folder in of_plugins if not await self._start_plugin(folder)]
        commands = [
            InstalledContainer(self.places, f"kvagent-{folder}.service").install_command() for folder in waiting
        ]
        return [*_device_hints(devices), *steps, *commands]

    async def _start_plugin(self, folder: str) -> bool:
        """Start a restored agent of a plug-in. The rest of the machine must not depend on that, or on its libraries."""
        try:
            self.plugins.provide(folder)
            if self._edit_files(self._devices_of([folder]))[0]:
                return False
            await self.containers().start_program(folder, [])
        except ServiceError as error:
            say(f"{folder} does not run: {error}")
            return False
        return True

    def containers(self) -> Containers:
        """Return the containers of the project, which must be known."""
        return Containers(self._linked_project(), self._folders())

    def _linked_project(self) -> Project:
        assert self.project is not None
        return self.project

    def _has_key(self, folder: str) -> bool:
        return (self.places.agents / folder / "key.pem").exists()

    def _devices_of(self, folders: Sequence[str]) -> dict[str, Devices]:
        node = self.places.state / self._node
        return {folder: compose.read_devices(self.places.agents / folder if folder else node) for folder in folders}

    def _edit_files(self, devices: Mapping[str, Devices]) -> tuple[list[str], bool]:
        """Enable some folders with their devices. The node's has no name.

        Returns the user's steps if the files cannot be edited, and whether a device is new to a container.
        """
        if any(map(is_plugin, devices)):
            self.plugins.folder.make()
        if self.project is not None:
            try:
                is_new = False
                for folder, own in devices.items():
                    is_new |= self.project.pass_devices(self.project.enable(folder) if folder else NODE, own)
            except NotEditable as error:
                say(f"warning: cannot edit {error}")
            else:
                return [], is_new
        steps = [
            f"pass {path} to the container of {folder or 'the node'}, as in override.example.yml"
            for folder, own in devices.items()
            for paths in own.values()
            for path in paths
        ]
        return [*steps, compose.how_to_enable(self._node, list(filter(None, devices)))], False

    def _steps_before_start(self, *, start: bool) -> list[str]:
        """Return the steps with which the user starts the containers, unless this command does so."""
        obstacle = self.containers().docker.obstacle() if start else None
        if start and obstacle is None:
            return []
        return [*([obstacle] if obstacle else []), compose.in_project(compose.UP)]

    async def uninstall(self, unit: str, what: str, keep: Sequence[Path]) -> tuple[dict[str, Any], str]:
        """Remove the container, the profile, and last the command, so that an interrupted run can be repeated."""
        install.refuse_in_sandbox()
        file = _file_of(self.places, unit)
        if self.project is None or not file.exists():
            return self.remove(unit, what, keep)
        folder = "" if unit.startswith("kvnode-") else file.parent.name
        try:
            removal = ["--profile", "*", "down"]
            if folder:
                removal = ["rm", "--stop", "--force", self.project.service_of(folder)]
            docker = self.containers().docker
            obstacle = docker.obstacle()
            if obstacle is None and (not folder or removal[-1] in docker.containers()):
                say(f"stopping {folder or 'all containers'}")
                await docker.run_job(command(*removal))
            if folder:
                self.project.disable(folder)
        except NotEditable as error:
            say(f"warning: cannot edit {error}")
            return self.remove(unit, what, keep)
        data, text = install.remove_file(file, what, keep)
        self.plugins.drop_unused_packages(self._folders())
        if obstacle is not None:
            text += f"\nnext: {obstacle}\nnext: {compose.in_project(shlex.join(command(*removal)))}"
        return data, text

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
        return compose.in_project(compose.UP) if self.nodes() else compose.FIRST_STEP

    def how_to_add(self, kind: str, name: str) -> str:
        """Install the agent."""
        return typed(self.places, "agent", "install", kind, name)

    def how_to_join(self, options: str) -> str:
        """Expect the Compose files in the same place of the home folder."""
        if self.project is None:
            return f"kv node install {options}"
        folder = shlex.quote(str(self.project.folder))
        if self.project.folder.is_relative_to(Path.home()):
            folder = f"~/{shlex.quote(str(self.project.folder.relative_to(Path.home())))}"
        return f"kv node install {options} --compose {folder}"

    def visible_needs(self, needs: Sequence[Need]) -> list[Need]:
        """Leave out the devices, which may have other names and groups in the container."""
        return _without_devices(needs)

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
            if not self._is_enabled(folder):
                problem = f"{folder} is installed, but its profile is not in .env"
                remedy = compose.how_to_enable(self._node, [folder])
                if self.project is not None:
                    remedy = f"run {InstalledContainer(self.places, f'kvagent-{folder}.service').install_command()}"
                mismatches.append(Mismatch("warning", problem, remedy))
        return mismatches

    def _is_enabled(self, folder: str) -> bool:
        if self.project is not None:
            with suppress(NotEditable):
                return self.project.is_enabled(folder)
        return compose.profile_of(self._node, folder) in (None, *compose.enabled_profiles())

    def version_mismatch(self, status: Mapping[str, Any]) -> Mismatch | None:
        """Compare the versions, since ``kv`` and the image are upgraded separately."""
        running = status.get("software")
        if status.get("node") != self._node or running in (None, installed_version()):
            return None
        steps = f"after pulling or building an image, run docker compose stop && {compose.UP}"
        if self.project is not None:
            steps = (
                f"for the containers, put the new Compose files into {self.project.folder}, and run kv cluster upgrade"
            )
        problem = f"kv is version {installed_version()}, but the containers run {running}"
        return Mismatch("warning", problem, f"upgrade the older one; {steps}")


class DemoInstaller(SystemdInstaller):
    """Gives advice in the service ``admin`` of the demo, whose programs have their arguments in its Compose files."""

    def how_to_start(self) -> str:
        """Start all containers."""
        return "docker compose up --detach"

    def how_to_add(self, kind: str, name: str) -> str:
        """Start the profile of the kind."""
        return shlex.join(["docker", "compose", "--profile", kind, "up", "--build", "--detach"])

    async def start_restored(self) -> list[str]:
        """Leave it to the user to start all containers."""
        return [self.how_to_start()]
