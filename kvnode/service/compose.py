"""The containers of ``compose/host/compose.yml``, as ``kv`` sees them.

An ``install`` command leaves a program's arguments in its folder, in place of a unit. The container that mounts the
folder runs them, and restarts when they are written again. That needs no access to Docker, so ``kv`` can always go this
far, and tell the user the remaining steps. This module words them.
"""

from __future__ import annotations

import json
import os
import platform
import re
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final

from kvnode.data.system.entry_points import AGENTS, installed
from kvnode.service.containers import PROFILES_VARIABLE, PROJECT_VARIABLE

PROGRAM_VARIABLE: Final = "KV_COMPOSE_PROGRAM"
"""The name of the folder whose program a container runs."""
DEMO_VARIABLE: Final = "KV_COMPOSE_DEMO"
"""Set in the service ``admin`` of the demo, whose agents have their arguments in its Compose files."""
COMMAND_FILE: Final = "command.json"
UP: Final = "docker compose up --detach --wait"
FIRST_STEP: Final = "kv node install --secure; on a further machine, with the line that kv cluster invite prints"

_SERVERS: Final = {"broker": "mqtt", "web": "web"}


def command_text(arguments: Sequence[str], devices: Mapping[str, Sequence[str]] | None = None) -> str:
    """Return the content of a :data:`COMMAND_FILE`. The container adds ``--data``.

    `devices` has the paths that the program opens, by their class. With them, a restore can pass them again.
    """
    return json.dumps({"arguments": list(arguments), **({"devices": devices} if devices else {})}) + "\n"


def read_command(folder: Path) -> list[str]:
    """Return the arguments of ``kv`` that are installed in a folder. A missing or damaged file has none."""
    try:
        return [str(word) for word in json.loads((folder / COMMAND_FILE).read_bytes())["arguments"]]
    except (OSError, ValueError, LookupError, TypeError):
        return []


def read_devices(folder: Path) -> dict[str, list[str]]:
    """Return the devices of the program that is installed in a folder."""
    try:
        devices = json.loads((folder / COMMAND_FILE).read_bytes())["devices"]
        return {device_class: list(map(str, paths)) for device_class, paths in devices.items()}
    except (OSError, ValueError, LookupError, TypeError, AttributeError):
        return {}


def folder_of(node: str, profile: str) -> str | None:
    """Return the folder that a profile runs on the machine of this node. Each built-in kind has a profile."""
    if profile in _SERVERS:
        return _SERVERS[profile]
    for entry in installed(AGENTS):
        if entry.name == profile and entry.module.startswith("kvagents."):
            return f"{profile}-{node if entry.load().is_named_after_host else 'house'}"
    return None


def profile_of(node: str, folder: str) -> str | None:
    """Return the profile that runs a folder, or None if it needs a service in the override file."""
    candidates = (*_SERVERS, folder.partition("-")[0])
    return next((profile for profile in candidates if folder_of(node, profile) == folder), None)


def enabled_profiles() -> list[str]:
    """Return the profiles that ``.env`` names."""
    return os.environ.get(PROFILES_VARIABLE, os.environ.get("COMPOSE_PROFILES", "")).replace(",", " ").split()


def in_project(step: str) -> str:
    """Add the folder of the Compose file to a step that is taken there, unless the user is in it."""
    project = os.environ.get(PROJECT_VARIABLE)
    with suppress(OSError):
        if project and not os.path.samefile(project, os.curdir):
            return f"{step} (in {project})"
    return step


def install_command(folder: str) -> str:
    """Return the command that installs the agent or the server of a folder."""
    kind, _, name = folder.partition("-")
    return f"kv agent install {kind} {name}" if name else f"kv {kind} install"


def how_to_enable(node: str, folders: Sequence[str]) -> str:
    """Return the step that starts the containers of some folders. Lines for the override file may follow it."""
    from kvnode.data.text.yaml_additions import block
    from kvnode.service.compose_services import further_agent

    profiles = {folder: profile_of(node, folder) for folder in folders}
    disabled = [profile for profile in profiles.values() if profile and profile not in enabled_profiles()]
    further = {folder: further_agent(folder) for folder in folders if profiles[folder] is None}
    edits = []
    if disabled:
        edits.append(f"add {','.join(disabled)} to COMPOSE_PROFILES in .env")
    if further:
        edits.append("put the lines below into compose.override.yml")
    step = in_project(", ".join([*edits, f"and run {UP}"]) if edits else UP)
    return f"{step}\n{block({'services': further})}".rstrip() if further else step


def how_to_disable(node: str, folder: str) -> str:
    """Return the step that removes the container of a folder. Without its profile, Compose would leave it running."""
    profile = profile_of(node, folder)
    if profile is None:
        return in_project(f"remove {folder} from compose.override.yml, and run {UP} --remove-orphans")
    removal = f"docker compose rm --stop --force {profile}"
    return in_project(f"remove {profile} from COMPOSE_PROFILES in .env, and run {removal}")


def host_name() -> str | None:
    """Return the machine's name, or None in a container that has only its own id for a name."""
    name = platform.node()
    return None if re.fullmatch("[0-9a-f]{12}", name) else name
