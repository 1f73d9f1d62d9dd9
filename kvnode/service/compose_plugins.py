"""Brings plug-ins into the containers of ``compose/host``. Those of their agents mount the folder of plug-ins.

The image has another Python than ``kv``. So the service ``admin`` installs a plug-in's libraries a second time, and
tries to load it, before any container depends on that. No image is built.
"""

from __future__ import annotations

import os
from collections.abc import Collection
from pathlib import Path
from typing import TYPE_CHECKING, Final

from kvnode.data.system.agent_files import OF_IMAGE, BadAgentFile, FileEntry, libraries_of, requirements_of
from kvnode.data.system.entry_points import agent_entry
from kvnode.service.compose_services import is_plugin
from kvnode.service.docker import Docker, command, say
from kvnode.service.errors import NOT_FOUND, REFUSED, ServiceError
from kvnode.service.plugin_check import run_check
from kvnode.service.plugin_folder import PluginFolder

if TYPE_CHECKING:
    from kvnode.service.compose_project import Project
    from kvnode.service.install import Places

_FOR_PIP: Final = ("PIP_INDEX_URL", "PIP_EXTRA_INDEX_URL", "PIP_TRUSTED_HOST", "https_proxy", "HTTPS_PROXY", "no_proxy")
"""These reach the container by name, since a value may hold a password."""


class ContainerPlugins:
    """The plug-ins of a machine's containers. Without a `project`, ``kv`` itself runs in the image.

    Methods raise ServiceError.
    """

    def __init__(self, places: Places, project: Project | None) -> None:
        self.folder: Final = PluginFolder.of(places)
        self._project: Final = project

    def check_in_image(self, plugin: Path) -> None:
        """Install the libraries of a plug-in for the image, and load it there. Raises BadAgentFile too."""
        if self._project is None:
            return
        if obstacle := Docker(self._project.folder).obstacle():
            if plugin.is_file() and self._lacks_libraries(plugin):
                raise ServiceError(f"the containers need this agent's libraries too; first {obstacle}", REFUSED)
            return
        say("trying the plug-in in the containers' image")
        variables = [f"--env={name}" for name in _FOR_PIP if name in os.environ]
        python = command(
            "--progress=quiet", "run", "--rm", "--no-deps", "-T", *variables, "--entrypoint=python3", "admin"
        )
        verdict = run_check(python, self.folder.path, plugin, cwd=self._project.folder)
        if verdict.problem:
            raise BadAgentFile(f"in the containers' image: {verdict.problem}")

    def _lacks_libraries(self, plugin: Path) -> bool:
        requirements = requirements_of(plugin)
        for_any_python = libraries_of(self.folder.path, requirements).parent
        return bool(requirements) and not any(for_any_python.glob(f"*{OF_IMAGE}"))

    def provide(self, folder: str) -> None:
        """Make sure that the container of an agent's folder can load its kind, if that is a plug-in."""
        if not is_plugin(folder):
            return
        kind = folder.partition("-")[0]
        entry = agent_entry(kind)
        if entry is None or entry.dist is None:
            raise ServiceError(f"this machine lacks the plug-in for {kind}; add it with kv plugins add", NOT_FOUND)
        if isinstance(entry, FileEntry):
            self.folder.add_file(entry.file, self.check_in_image)
        elif self._project is not None and not self._project.has_own_image(folder):
            try:
                self.folder.add_package(entry.dist, self.check_in_image)
            except BadAgentFile as error:
                raise ServiceError(f"{entry.dist.name}: {error}; nothing was changed") from None

    def drop_unused_packages(self, folders: Collection[str]) -> None:
        """Delete the copies of the packages that the agents in these folders do not need."""
        entries = [agent_entry(folder.partition("-")[0]) for folder in folders if is_plugin(folder)]
        packages = [entry.dist for entry in entries if entry is not None and entry.dist is not None]
        if self._project is not None and len(packages) == len(entries):  # or else a copy may be all that is left
            self.folder.keep_only_packages({package.name for package in packages})

    def prepare_for_new_image(self) -> list[str]:
        """Install the libraries of all plug-ins for the image that the files name now. Returns what does not load."""
        problems = []
        for plugin in self.folder.plugins():
            try:
                self.check_in_image(plugin)
            except BadAgentFile as error:
                problems.append(f"{plugin.name}: {error}")
        return problems
