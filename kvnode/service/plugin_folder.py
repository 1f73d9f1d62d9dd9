"""Writes a folder of plug-ins, whose layout is in :mod:`kvnode.data.system.agent_files`.

A plug-in is first *staged* in a hidden folder, and checked there by each Python that will load it. Only then does a
rename put it in place. Last, all that no plug-in uses is deleted, so a failure leaves nothing behind.
"""

from __future__ import annotations

import os
import re
import shutil
import sys
import tempfile
from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager, suppress
from importlib.util import find_spec
from pathlib import Path
from typing import TYPE_CHECKING, Final

from kvnode.data.system import agent_files
from kvnode.data.system.agent_files import LIBRARIES, PACKAGES, REQUIREMENTS, BadAgentFile, FileEntry
from kvnode.data.system.entry_points import AGENTS, KIND_NAME, installed
from kvnode.data.system.private_files import replace_file
from kvnode.data.system.user_folders import PLUGINS, SYSTEM_PLUGINS
from kvnode.service.docker import say
from kvnode.service.errors import REFUSED, USAGE, ServiceError
from kvnode.service.plugin_check import run_check

if TYPE_CHECKING:
    from importlib.metadata import Distribution

    from kvnode.service.install import Places

Check = Callable[[Path], None]
"""A further check of a staged plug-in. It raises BadAgentFile or ServiceError."""

_STAGE_PREFIX: Final = ".new-"


class PluginFolder:
    """A folder of plug-ins. It goes with its last one, unless it `is_mounted`.

    Methods raise ServiceError and OSError.
    """

    def __init__(self, path: Path, *, is_mounted: bool = False) -> None:
        self.path: Final = path
        self._is_mounted: Final = is_mounted
        self._file_mode: Final = 0o644 if path == SYSTEM_PLUGINS else 0o600

    @classmethod
    def of(cls, places: Places) -> PluginFolder:
        """Return the folder beside those of the agents."""
        return cls(places.agents.with_name(PLUGINS), is_mounted=bool(places.compose_node))

    def make(self) -> None:
        """Create the folder, so that services can read it as other users."""
        if not self.path.is_dir():
            self.path.mkdir(parents=True, exist_ok=True)
            self.path.chmod(0o755)

    def plugins(self) -> list[Path]:
        """Return the agents' files, and the copies of packages."""
        return sorted([*self.path.glob("*.py"), *self.path.glob(f"{PACKAGES}/*")])

    def add_file(self, file: Path, check_further: Check) -> str:
        """Add an agent's file, or replace the one of the same kind. Returns that kind."""
        data = file.read_bytes()
        try:
            source = agent_files.source_of(data)
            agent_files.compiled(source, file)
            agent_files.header_of(source)
            with self._staging() as stage:
                staged = stage / "agent.py"
                staged.write_bytes(data)
                kind, problem = run_check([sys.executable], self.path, staged)
                if problem:
                    raise BadAgentFile(problem)
                _check_kind(kind)
                check_further(staged)
                replace_file(self.path / f"{kind}.py", data, mode=self._file_mode)
        except BadAgentFile as error:
            raise ServiceError(f"{file}: {error}; nothing was changed", USAGE) from None
        return kind

    def restore_file(self, name: str, data: bytes) -> None:
        """Write a file of a backup, without running it. It goes beside a file that has another content."""
        self.make()
        file = self.path / name
        if file.exists() and file.read_bytes() != data:
            file = self.path / f"{name}.from-backup"
            say(f"{name} differs from the backup's, and stays; that one is now {file}")
        replace_file(file, data, mode=self._file_mode)

    def lacking_libraries(self) -> list[Path]:
        """Return the agents' files for which pip has not run yet, as after a restore."""
        files = []
        for file in sorted(self.path.glob("*.py")):
            with suppress(BadAgentFile):  # loading it says so
                requirements = agent_files.requirements_of(file)
                if requirements and not agent_files.libraries_of(self.path, requirements).is_dir():
                    files.append(file)
        return files

    def add_package(self, package: Distribution, check: Check) -> None:
        """Copy an installed package, or replace its copy."""
        target = self.path / PACKAGES / package.name
        with self._staging() as stage:
            staged = stage / package.name
            _copy_package(package, staged)
            check(staged)
            target.parent.mkdir(exist_ok=True)
            if target.exists():
                target.rename(stage / ".old")
            staged.rename(target)

    def keep_only_packages(self, names: Collection[str]) -> None:
        """Delete the copies of all other packages."""
        for copy in self.path.glob(f"{PACKAGES}/*"):
            if copy.name not in names:
                self.remove(copy)

    def remove(self, plugin: Path) -> None:
        """Delete a plug-in, with its libraries."""
        with self._staging() as stage:
            plugin.rename(stage / plugin.name)

    @contextmanager
    def _staging(self) -> Iterator[Path]:
        """Keep other commands from writing, yield an empty folder, and clean up afterwards."""
        import fcntl  # Windows lacks it, and other commands import this module

        with suppress(PermissionError):
            self.make()
        if not os.access(self.path, os.W_OK):
            raise ServiceError(f"cannot write to {self.path}; run this command with sudo", REFUSED)
        descriptor = os.open(self.path, os.O_RDONLY)
        umask = os.umask(0o022)  # services run as other users
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX)
            self.make()  # the last holder of the lock may have deleted it
            try:
                yield Path(tempfile.mkdtemp(prefix=_STAGE_PREFIX, dir=self.path))
            finally:
                self._delete_unused()
        finally:
            os.umask(umask)
            os.close(descriptor)

    def _delete_unused(self) -> None:
        used = set()
        for plugin in self.plugins():
            with suppress(BadAgentFile, OSError):  # it has been edited in place, and does not load anyway
                used.add(agent_files.libraries_of(self.path, agent_files.requirements_of(plugin)).parent)
        for folder in [*self.path.glob(f"{_STAGE_PREFIX}*"), *self.path.glob(f"{LIBRARIES}/*")]:
            if folder not in used:
                shutil.rmtree(folder, ignore_errors=True)
        for folder in (self.path / LIBRARIES, self.path / PACKAGES, self.path):
            if folder != self.path or not self._is_mounted:
                with suppress(OSError):  # it is not empty
                    folder.rmdir()


def _check_kind(kind: str) -> None:
    if not re.fullmatch(KIND_NAME, kind):
        raise BadAgentFile(f"{kind!r} cannot be a kind: use up to 30 lowercase letters, digits and _, a letter first")
    for entry in installed(AGENTS):
        if entry.name == kind and not isinstance(entry, FileEntry):
            owner = entry.dist.name if entry.dist else entry.module
            raise BadAgentFile(f"the package {owner} has an agent {kind!r} already; choose another kind")


def _copy_package(package: Distribution, target: Path) -> None:
    """Copy the files that pip has installed. Of an editable package, that is only a pointer to its source."""
    for file in package.files or ():
        source = Path(str(file.locate()))
        if ".." not in file.parts and "__pycache__" not in file.parts and source.is_file():
            (target / file).parent.mkdir(parents=True, exist_ok=True)
            shutil.copyfile(source, target / file)
    for name in {entry.module.partition(".")[0] for entry in package.entry_points.select(group=AGENTS)}:
        spec = find_spec(name)
        if spec is None or any(target.glob(name)) or any(target.glob(f"{name}.*")):
            continue
        for folder in spec.submodule_search_locations or ():
            shutil.copytree(folder, target / name, ignore=shutil.ignore_patterns("__pycache__"), dirs_exist_ok=True)
        if spec.origin and not spec.submodule_search_locations:
            shutil.copy(spec.origin, target)
    requirements = agent_files.without_kvnode(package.requires or ())
    (target / REQUIREMENTS).write_text("".join(f"{line}\n" for line in requirements), "utf-8")
