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

    async def start_programs(self, folders: Sequence[str], files: Sequence[Path]) -> None:
        """Start the agents or servers of some folders anew, with the staged `files`."""
        services = [self.project.service_of(folder) for folder in folders]
        running = await self.running()
        await self._restart([service for service in services if service in running], files)
        await self.docker.start(services)

    async def start_node(self, files: Sequence[Path], *, is_replaced: bool) -> None:
        """Start all that is wanted. A running node restarts for staged `files`, and its agents keep running.

        If its container `is_replaced`, they stop first, while they can still send their ``fail_safe`` values.
        """
        running = await self.running()
        services = self.wanted(running)
        if NODE not in running:
            await self._restart([], files)
            await self.docker.start(services)
            return
        if is_replaced:
            await self._restart(services, files)
        elif files:
            await self._restart([NODE], files, "--no-recreate")
        await self.docker.start(services, "--no-recreate")

    async def replace(self, services: Sequence[str], files: Sequence[Path] = (), *options: str) -> None:
        """Stop some services in order, put the staged `files` in place, and start the services from their settings."""
        say(f"restarting {', '.join(services)}")
        moves = [["mv", str(staged(file)), str(file)] for file in files]
        start = command("up", "--detach", "--no-deps", *options, *services)
        await self.docker.run_job(command("stop", *services), *moves, start)

    async def _restart(self, services: Sequence[str], files: Sequence[Path], *options: str) -> None:
        if not services:
            for file in files:
                staged(file).replace(file)
            return
        if not await self.docker.show("up", "--no-start", "--no-recreate", "--no-deps", *services):  # gets the image
            raise ServiceError("Docker has no image for the new container, so nothing was stopped")
        await self.replace(services, files, *options)
