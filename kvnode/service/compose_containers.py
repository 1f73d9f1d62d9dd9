"""Starts and replaces the containers that run what is installed. Services of the user's own are left alone.

A container ends by itself when its command changes, and a second signal would cut its orderly stop short. So a new
command is first *staged* beside the old one, and takes its place only once the container has stopped.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from pathlib import Path
from typing import Final

from kvnode.service.compose_project import BASE_SERVICES, NODE, Project
from kvnode.service.docker import Docker, command, say
from kvnode.service.errors import ServiceError

_KEEP: Final = "--no-recreate"
"""Keeps ``up`` from replacing the node under its agents. ``--no-deps`` would do that too, but in Compose 2.26 it
changes the hash of a new container's settings, and the user's next ``up`` would replace that container."""


def staged(file: Path) -> Path:
    """Return the place of a file's next content."""
    return file.with_name(f"{file.name}.new")


class Containers:
    """The containers of a project, with those of the installed `folders`. Methods raise ServiceError."""

    def __init__(self, project: Project, folders: Sequence[str]) -> None:
        self.project: Final = project
        self.docker: Final = Docker(project.folder)
        self._folders: Final = folders

    async def running(self) -> set[str]:
        """Return the services that run, once no other command is changing that."""
        await self.docker.wait_for_job()
        return {service for service, container in self.docker.containers().items() if container.is_running}

    def wanted(self, running: Collection[str]) -> list[str]:
        """Return the services that are to run: the node's, and the installed ones that are enabled or `running`."""
        services = list(BASE_SERVICES)
        for folder in self._folders:
            service = self.project.service_of(folder)
            if service in running or self.project.is_enabled(folder):
                services.append(service)
        return services

    async def start_program(self, folder: str, files: Sequence[Path]) -> None:
        """Give the agent or the server of a folder a new container, with the staged `files`."""
        service = self.project.service_of(folder)
        await self.docker.wait_for_job()
        start = ("up", "--detach", _KEEP, service)
        if service in self.docker.containers():
            await self._restart([service], files, command("rm", "--force", service), command(*start))
        else:
            _put_in_place(files)
            if not await self.docker.show(*start):
                raise ServiceError(f"Docker has not started {service}; its own message is above")
        await self.docker.start([service], _KEEP, "--no-deps")

    async def start_node(self, files: Sequence[Path], *, is_replaced: bool) -> None:
        """Start all that is wanted. A running node restarts for staged `files`, and its agents keep running.

        If its container `is_replaced`, they stop first, while they can still send their ``fail_safe`` values.
        """
        running = await self.running()
        services = self.wanted(running)
        if NODE not in running:
            _put_in_place(files)
            await self.docker.start(services)
            return
        if is_replaced:
            await self.replace(services, files)
        elif files:
            await self._restart([NODE], files, command("up", "--detach", _KEEP, NODE))
        await self.docker.start(services, _KEEP)

    async def replace(self, services: Sequence[str], files: Sequence[Path] = ()) -> None:
        """Stop some services in order, and start them with their present image and settings, and the staged `files`."""
        await self._restart(services, files, command("up", "--detach", *services))

    async def _restart(self, services: Sequence[str], files: Sequence[Path], *starting: Sequence[str]) -> None:
        if not await self.docker.show("up", "--no-start", _KEEP, *services):  # this gets the image, too
            raise ServiceError("Docker cannot make the containers, so nothing was stopped; its own message is above")
        say(f"restarting {', '.join(services)}")
        moves = [["mv", str(staged(file)), str(file)] for file in files]
        await self.docker.run_job(command("stop", *services), *moves, *starting)


def _put_in_place(files: Sequence[Path]) -> None:
    for file in files:
        staged(file).replace(file)
