"""``kv cluster upgrade`` on a machine with containers: back up, pull or build, stop in order, start, and check."""

from __future__ import annotations

import os
import re
import sys
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any, Final

import anyio

from kvnode.cli.connecting.address import is_served
from kvnode.cli.console import Console
from kvnode.cli.errors import CliError, Exit, complain
from kvnode.client import KvError
from kvnode.data.system.user_folders import node_socket
from kvnode.service import compose
from kvnode.service.compose_installer import ComposeInstaller
from kvnode.service.compose_project import NODE
from kvnode.service.docker import HEALTHY_S, Container, command
from kvnode.service.errors import ServiceError
from kvnode.service.install import Places

KEPT_BACKUPS: Final = 3
NODE_START_S: Final = 60.0
RELINK_S: Final = 60.0
POLL_S: Final = 0.2


def own_containers(console: Console, names: Sequence[str]) -> ComposeInstaller | None:
    """Return the installer of this machine's containers, unless it has none or the command is about other nodes."""
    places = Places.chosen(None)
    own = f"unix:{places.state}/{places.compose_node}.sock"
    address = console.node or os.environ.get("KV_NODE") or own
    if not places.compose_node or address != own or set(names) - {places.compose_node}:
        return None
    return ComposeInstaller(places)


def steps_by_hand(installer: ComposeInstaller) -> list[str]:
    """Return the steps of an upgrade, if this command cannot use Docker."""
    obstacle = None if installer.project is None else installer.containers().docker.obstacle()
    if installer.project is not None and obstacle is None:
        return []
    lines = f"docker compose pull && docker compose build && docker compose stop && {compose.UP}"
    return [*([obstacle] if obstacle else []), "make a backup with kv backup FILE", compose.in_project(lines)]


def is_node_running() -> bool:
    """Return True if the node's container serves its socket. Within a container, that is taken for granted."""
    socket = node_socket(os.environ)
    return socket is None or is_served(socket)


class ContainerUpgrade:
    """One run of the command. Nothing is stopped before the backup and the new image are there."""

    def __init__(self, console: Console, installer: ComposeInstaller, *, force: bool, wait_s: float) -> None:
        self._console: Final = console
        self._installer: Final = installer
        self._containers: Final = installer.containers()
        self._docker: Final = self._containers.docker
        self._node: Final = installer.places.compose_node
        self._backups: Final = installer.places.agents.with_name("kvbackups")
        self._force: Final = force
        self._wait_s: Final = wait_s

    async def run(self, *, dry_run: bool) -> dict[str, Any]:
        """Return the node's row of the report. Raises CliError, ServiceError."""
        if not self._installer.nodes():
            raise CliError(f"no node is installed; run {compose.FIRST_STEP}", Exit.NOT_FOUND)
        services = self._containers.wanted(await self._containers.running())
        settings = self._docker.services()
        services = [service for service in services if service in settings]
        if not dry_run:
            await self._revive_node()
        before = await self._status()
        row = {"node": self._node, "before": before.get("software"), "after": None, "state": "planned"}
        if dry_run:
            return row
        backup = await self._back_up() if before else None
        old = self._docker.containers()
        image = settings[NODE]["image"]
        with self._keeping(old.get(NODE), image):
            await self._fetch_images(services, settings)
            self._undo_idle_build(old.get(NODE), image)
            self._prepare_plugins()
            way_back = self._way_back(old.get(NODE), image, backup)
        wait_s = min(self._wait_s, HEALTHY_S)
        if not self._force and self._are_current(services, settings, old):
            if backup is not None:
                backup.unlink()
                complain("the containers are current, so that backup is deleted again")
            await self._docker.start(services, wait_s=wait_s)
            return row | {"after": await self._check(before), "state": "current"}
        try:
            await self._containers.replace(services)
            await self._docker.start(services, wait_s=wait_s)
            version = await self._check(before)
        finally:
            complain(way_back)
        for file in sorted(self._backups.glob(f"{self._node}-before-upgrade-*.tar"))[:-KEPT_BACKUPS]:
            file.unlink()
        return row | {"after": version, "state": "restarted"}

    async def _status(self) -> Mapping[str, Any]:
        if is_node_running():
            with suppress(KvError):
                async with self._console.client() as client:
                    return await client.status()
        return {}

    async def _revive_node(self) -> None:
        """Start a stopped node's container as it is, since a backup needs the node. Raises CliError."""
        if not is_node_running() and NODE in self._docker.containers() and not self._force:
            complain("starting the node for its backup")
            await self._docker.show("start", "resolver", NODE)
            with anyio.move_on_after(min(self._wait_s, NODE_START_S)):
                while not is_node_running():  # noqa: ASYNC110  # there is no event
                    await anyio.sleep(POLL_S)
        if not self._force and not await self._status():
            way = f"{compose.in_project('see docker compose logs node')}, or add --force to go on without one"
            raise CliError(f"the node does not answer, so there is no backup; {way}", Exit.UNREACHABLE)

    async def _back_up(self) -> Path:
        file = self._backups / f"{self._node}-before-upgrade-{time.strftime('%Y%m%d-%H%M%S')}.tar"
        complain(f"backing up to {file}")
        self._backups.mkdir(mode=0o700, exist_ok=True)
        words = ["backup", str(file), "--force", "--no-recovery-code", "--timeout=60"]
        done = await anyio.run_process([sys.executable, "-P", "-m", "kvnode", *words], check=False, stderr=None)
        if done.returncode:
            raise CliError("the backup has failed; nothing was stopped")
        return file

    async def _fetch_images(self, services: Sequence[str], settings: Mapping[str, Mapping[str, Any]]) -> None:
        built = [service for service in services if "build" in settings[service]]
        if built and not await self._docker.show("build", *built):
            raise CliError("the image cannot be built; nothing was stopped")
        if not await self._docker.show("pull", "--ignore-buildable", *services):
            raise CliError("the image cannot be pulled; nothing was stopped")

    @contextmanager
    def _keeping(self, old: Container | None, image: str) -> Iterator[None]:
        """Give the node's `old` image a second name during the block, in which a new one may take its name.

        The containerd image store deletes an image with its last name, even if containers run it. If the block
        fails, the old image gets its name back.
        """
        spare = _with_tag(image, "during-upgrade")
        if old is None or old.image != image or not self._tag(old.image_id, spare):
            yield
            return
        try:
            yield
        except BaseException:
            self._discard_new(old, image)
            raise
        finally:
            with suppress(ServiceError):
                self._docker.ask("docker", "image", "rm", spare)

    def _undo_idle_build(self, old: Container | None, image: str) -> None:
        """Discard the new image if it has the same content as the `old` one.

        In the containerd image store, each build has a new ID. It would restart all containers, and push the real
        previous version out of its tag.
        """
        if old is None or old.image != image:
            return
        with suppress(ServiceError):  # the old image has been removed
            inspect = ("docker", "image", "inspect", "--format={{json .RootFS}} {{json .Config}}")
            if self._docker.ask(*inspect, old.image_id) == self._docker.ask(*inspect, image):
                self._discard_new(old, image)

    def _discard_new(self, old: Container, image: str) -> None:
        """Give the `old` image its name back, and delete the one that has taken it."""
        with suppress(ServiceError):
            new_id = self._image_id(image)
            if new_id != old.image_id and self._tag(old.image_id, image):
                self._docker.ask("docker", "image", "rm", new_id)

    def _tag(self, image: str, name: str) -> bool:
        """Give an image a further name. Returns False if the image is gone."""
        try:
            self._docker.ask("docker", "tag", image, name)
        except ServiceError:
            return False
        return True

    def _prepare_plugins(self) -> None:
        problems = self._installer.plugins.prepare_for_new_image()
        if problems and not self._force:
            raise CliError(f"{problems[0]}; nothing was stopped; mend or remove that plug-in, or add --force")
        for problem in problems:
            complain(f"warning: {problem}")

    def _image_id(self, image: str) -> str:
        return self._docker.ask("docker", "image", "inspect", "--format={{.Id}}", image).strip()

    def _are_current(
        self, services: Sequence[str], settings: Mapping[str, Mapping[str, Any]], containers: Mapping[str, Container]
    ) -> bool:
        """Return True if each container has the image and the settings that the files name now."""
        lines = self._docker.ask(*command("config", "--hash", "*")).splitlines()
        hashes = dict(line.split() for line in lines)
        image_ids = {image: self._image_id(image) for image in {settings[service]["image"] for service in services}}
        for service in containers.keys() & services:
            container = containers[service]
            if container.image_id != image_ids[settings[service]["image"]]:
                return False
            if service in hashes and container.settings != hashes[service]:  # one without its profile has none
                return False
        return True

    def _way_back(self, old: Container | None, image: str, backup: Path | None) -> str:
        """Say how to return to the node's `old` image. If the new `image` has taken its name, it gets another."""
        lines = [] if backup is None else [f"the backup from before is {backup}"]
        if old is not None and old.image_id != self._image_id(image):
            previous = _with_tag(image, "previous") if old.image == image else old.image
            if previous == old.image or self._tag(old.image_id, previous):
                way = f"set KV_IMAGE={previous} in {self._containers.project.env}, and run kv cluster upgrade --force"
                lines.append(f"to go back, {way}")
        return "\n".join(lines)

    async def _check(self, before: Mapping[str, Any]) -> str | None:
        """Wait until the node has its links again, name what is left to upgrade, and return the node's version."""
        with anyio.move_on_after(min(self._wait_s, RELINK_S)):
            while _linked(before) - _linked(await self._status()):  # noqa: ASYNC110  # only during an upgrade
                await anyio.sleep(POLL_S)
        status = await self._status()
        if not status:
            way = compose.in_project("see docker compose logs node")
            raise CliError(f"the node does not answer; {way}", Exit.UNREACHABLE)
        if missing := _linked(before) - _linked(status):
            problem = f"{self._node} runs, but is not linked to {', '.join(sorted(missing))} again"
            raise CliError(f"{problem}; see kv doctor", Exit.UNREACHABLE)
        if mismatch := self._installer.version_mismatch(status):
            complain(f"warning: {mismatch.problem}; check KV_IMAGE and the Compose files, or install the matching kv")
        version: str | None = status.get("software")
        for peer in status["peers"]:
            if peer.get("software") not in (None, version):
                way = f"upgrade it there or, if it has no containers, with kv cluster upgrade {peer['name']}"
                complain(f"{peer['name']} runs version {peer['software']}; {way}")
        return version


def _with_tag(image: str, tag: str) -> str:
    return f"{re.sub(r':[^/]*$', '', image)}:{tag}"


def _linked(status: Mapping[str, Any]) -> set[str]:
    return {peer["name"] for peer in status.get("peers", ()) if peer["state"] == "linked"}
