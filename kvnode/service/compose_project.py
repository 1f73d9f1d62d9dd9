"""The folder of a machine's Compose files. ``kv`` edits ``.env`` and the override file there, as people do too.

It only ever adds to the override file. Each service that it adds has a profile, so ``.env`` alone says what runs.
"""

from __future__ import annotations

import os
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any, Final

from kvnode.data.system.private_files import rewrite
from kvnode.data.text import yaml_additions
from kvnode.data.text.yaml_text import YamlTextError
from kvnode.service import compose, compose_services, env_file
from kvnode.service.containers import PROFILES_VARIABLE, PROJECT_VARIABLE
from kvnode.service.errors import ServiceError

NODE: Final = "node"
BASE_SERVICES: Final = ("resolver", NODE, "backup")
"""The services that have no profile."""
_OVERRIDE_NAMES: Final = (
    "compose.override.yml",
    "compose.override.yaml",
    "docker-compose.override.yml",
    "docker-compose.override.yaml",
)
"""Compose reads the first one that exists."""


class NotEditable(ServiceError):
    """A file cannot be read or changed, so its edit is left to the user."""


def has_compose_files(folder: Path) -> bool:
    """Return True if a folder has the files of ``compose/host``."""
    return all(os.path.isfile(folder / name) for name in ("compose.yml", "common.yml"))


def read_text(file: Path) -> str:
    """Return a file's text with its own line endings, or nothing if it is missing. Raises NotEditable."""
    try:
        return file.read_bytes().decode(errors="surrogateescape")
    except FileNotFoundError:
        return ""
    except OSError as error:
        raise NotEditable(f"{file}: {error.strerror}") from None


def write_text(file: Path, text: str) -> None:
    """Replace a file atomically, if it differs. A link is followed. Raises NotEditable."""
    if text != read_text(file):
        try:
            rewrite(file.resolve(), text.encode(errors="surrogateescape"), keep_mode=True)
        except OSError as error:
            raise NotEditable(f"{file}: {error.strerror}") from None


class Project:
    """The Compose files in `folder`, for the machine of `node`. Methods raise NotEditable."""

    def __init__(self, folder: Path, node: str) -> None:
        self.folder: Final = folder
        self.env: Final = folder / ".env"
        overrides = [folder / name for name in _OVERRIDE_NAMES]
        self.override: Final = next(filter(os.path.exists, overrides), overrides[0])
        self._node: Final = node

    @classmethod
    def linked(cls, node: str) -> Project | None:
        """Return the machine's project, or None if this command cannot see it, as in the service admin."""
        folder = os.environ.get(PROJECT_VARIABLE)
        if folder and has_compose_files(Path(folder)) and os.path.exists(Path(folder, ".env")):
            return cls(Path(folder), node)
        return None

    def service_of(self, folder: str) -> str:
        """Return the name of the service that runs an agent's or a server's folder, or that would do so."""
        for name, settings in self._own_services().items():
            if str(settings.get("working_dir")).endswith(f"/kvagents/{folder}"):
                return name
        return compose.profile_of(self._node, folder) or folder

    def is_enabled(self, folder: str) -> bool:
        """Return True if ``docker compose up`` starts the container of a folder."""
        service = self.service_of(folder)
        profiles = [service]
        if not self._is_built_in(service) and service in (own := self._own_services()):
            profiles = own[service].get("profiles") or []
        return not profiles or not set(profiles).isdisjoint(compose.enabled_profiles())

    def has_own_image(self, folder: str) -> bool:
        """Return True if the override file gives the service of a folder an image of the user's."""
        return not self._own_services().get(self.service_of(folder), {}).keys().isdisjoint(("image", "build"))

    def enable(self, folder: str) -> str:
        """Switch on the profile of a folder, and return its service. That is added first, if it is missing."""
        with self._locked():
            service = self.service_of(folder)
            if not self._is_built_in(service):
                own = self._own_services().get(service, {})
                is_defined = "working_dir" in own
                if is_defined and (mounts := compose_services.plugin_mounts(folder)):
                    self._add({"services": {service: {"volumes": mounts}}})
                if is_defined and not own.get("profiles"):
                    return service
                settings = {} if is_defined else compose_services.further_agent(folder)
                self._add({"services": {service: {"profiles": [service], **settings}}})
            text = read_text(self.env)
            if service not in _profiles_in(text):
                self._write_profiles(env_file.with_item(text, env_file.PROFILES, service))
        return service

    def disable(self, folder: str) -> None:
        """Switch off the profile of a folder. A service that was added without one gets one."""
        with self._locked():
            service = self.service_of(folder)
            if not self._is_built_in(service) and service in self._own_services():
                self._add({"services": {service: {"profiles": [service]}}})
            text = read_text(self.env)
            if service in _profiles_in(text):
                self._write_profiles(env_file.without_profile(text, service))

    def pass_devices(self, service: str, devices: Mapping[str, Sequence[str]]) -> bool:
        """Pass devices to a service. Returns False if it had them all."""
        with self._locked():
            own = self._own_services().get(service, {})
            return self._add(compose_services.passing(service, own, devices))

    def _is_built_in(self, service: str) -> bool:
        return compose.folder_of(self._node, service) is not None

    def _own_services(self) -> dict[str, dict[str, Any]]:
        with self._parsing():
            services = yaml_additions.read(read_text(self.override)).get("services")
        if not isinstance(services, dict):
            return {}
        return {name: settings for name, settings in services.items() if isinstance(settings, dict)}

    def _add(self, additions: dict[str, Any]) -> bool:
        if not additions:
            return False
        old = read_text(self.override)
        with self._parsing():
            new = yaml_additions.with_additions(old, additions)
        write_text(self.override, new)
        text = read_text(self.env)
        files = env_file.settings_of(text, dict(os.environ)).get("COMPOSE_FILE")
        if files and self.override.name not in map(os.path.basename, files.split(os.pathsep)):
            write_text(self.env, env_file.with_item(text, "COMPOSE_FILE", self.override.name, os.pathsep))
        return new != old

    def _write_profiles(self, text: str) -> None:
        write_text(self.env, text)
        os.environ[PROFILES_VARIABLE] = ",".join(_profiles_in(text))

    @contextmanager
    def _parsing(self) -> Iterator[None]:
        try:
            yield
        except YamlTextError as error:
            raise NotEditable(f"{error.place(self.override)}: {error.problem}") from None
        except UnicodeError:
            raise NotEditable(f"{self.override} is not in UTF-8") from None

    @contextmanager
    def _locked(self) -> Iterator[None]:
        """Keep other commands from editing, so that two installs at once both get their profile."""
        import fcntl  # Windows lacks it, and other commands import this module

        descriptor = os.open(self.folder, os.O_RDONLY)
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX)
            yield
        finally:
            os.close(descriptor)


def _profiles_in(text: str) -> list[str]:
    return env_file.settings_of(text, dict(os.environ)).get(env_file.PROFILES, "").replace(",", " ").split()
