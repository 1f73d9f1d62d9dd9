"""``--compose DIR``: fills in a machine's ``.env``, and makes its data folder and the link by which ``kv`` finds it."""

from __future__ import annotations

import os
import platform
import shlex
from dataclasses import dataclass
from pathlib import Path

from kvnode.data.system.local_zone import local_zone
from kvnode.data.system.user_folders import COMPOSE_DIR, CONTAINERS_LINK, config_home
from kvnode.service import env_file, install
from kvnode.service.compose_project import has_compose_files, read_text, write_text
from kvnode.service.containers import read_settings, variables_of
from kvnode.service.errors import REFUSED, USAGE, ServiceError


@dataclass(frozen=True, slots=True)
class Setup:
    """A ``.env`` with its new `text`, the `link` to it, and the `variables` that lead a command to its containers.

    `changes` has only the new settings, for reports. The user's own may be secrets.
    """

    env: Path
    text: str
    changes: str
    link: Path
    variables: dict[str, str]

    @classmethod
    def plan(cls, folder: Path, name: str | None, data: str | None = None) -> Setup:
        """Plan the settings for the Compose files in a folder or a clone. Raises ServiceError.

        Those of an existing ``.env`` stay, unless the options `name` and `data` differ and no node uses them yet.
        """
        install.refuse_in_sandbox()
        env = _project_in(folder) / ".env"
        link = config_home({**os.environ, COMPOSE_DIR: ""}) / CONTAINERS_LINK
        if not env.exists() and link.exists():
            way = f"to move them, first copy .env and any compose.override.yml from there to {env.parent}"
            raise ServiceError(f"this machine's containers are set up in {link.resolve().parent}; {way}", REFUSED)
        text = read_text(env)
        own = env_file.settings_of(text, dict(os.environ))
        text = text or read_text(env.with_name("env.example"))
        changes = ""
        for key, value in _wanted(own, name, data).items():
            if own.get(key) != value:
                text = env_file.with_setting(text, key, value)
                changes = env_file.with_setting(changes, key, value)
        return cls(env, text, changes, link, variables_of(env, read_settings(text.lstrip("\ufeff"), os.environ)))

    def write(self) -> None:
        """Make the data folder, the file and the link. Raises OSError, ServiceError."""
        Path(self.variables[COMPOSE_DIR]).mkdir(mode=0o700, parents=True, exist_ok=True)
        write_text(self.env, self.text)
        self.link.parent.mkdir(parents=True, exist_ok=True)
        new = self.link.with_suffix(".new")
        new.unlink(missing_ok=True)
        new.symlink_to(self.env)
        new.replace(self.link)


def _project_in(folder: Path) -> Path:
    folder = Path(os.path.abspath(folder.expanduser()))
    project = next(filter(has_compose_files, (folder, folder / "compose/host")), None)
    if project is None:
        way = "name the folder that kvnode-VERSION-compose.tar.gz unpacks to, or a clone"
        raise ServiceError(f"--compose: {folder} lacks kvnode's compose.yml and common.yml; {way}", USAGE)
    if os.geteuid() == 0 and project.stat().st_uid != 0:
        raise ServiceError(f"--compose: {project} belongs to another user; run this command as its owner", REFUSED)
    if not os.access(project, os.W_OK):
        way = f"make it yours with sudo chown -R $USER: {shlex.quote(str(project))}"
        raise ServiceError(f"--compose: you may not write to {project}; {way}", REFUSED)
    return project


def _wanted(own: dict[str, str], name: str | None, data: str | None) -> dict[str, str]:
    """Return the settings for this machine and this user. `own` are those of an existing file."""
    folder = own.get("KV_DIR") or str(Path.home() / "kvdata")
    if data is not None and os.path.abspath(data) != os.path.abspath(folder):
        if own and _nodes_in(folder):
            raise ServiceError(f"--data would leave the store in {folder} behind; move it, and edit .env", REFUSED)
        folder = os.path.abspath(data)
    nodes = _nodes_in(folder)
    name = name or own.get("KV_NAME") or next(iter(nodes), platform.node().partition(".")[0])
    if nodes and name not in nodes:
        raise ServiceError(f"{folder} holds the node {nodes[0]}, not {name}; a machine has one node", USAGE)
    wanted = {"KV_NAME": name, "KV_DIR": folder}
    if not own.get("KV_OWNER") or (not nodes and own["KV_OWNER"].partition(":")[0] != str(os.geteuid())):
        wanted["KV_OWNER"] = f"{os.geteuid()}:{os.getegid()}"
    if not own:
        wanted["KV_ZONE"] = local_zone()
    return wanted


def _nodes_in(data: str) -> list[str]:
    return sorted(key.parent.name for key in Path(data).glob("kvnode/*/key.pem"))
