"""Locates a user's settings, data and sockets: in the XDG base directories, or all in the folder ``KV_SANDBOX``."""

from __future__ import annotations

import os
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import Final

SANDBOX: Final = "KV_SANDBOX"
NODE_VARIABLE: Final = "KV_COMPOSE_NODE"
"""The name of the machine's node. Every container has this variable."""
CONTAINERS_LINK: Final = "kvnode/containers.env"
COMPOSE_DIR: Final = "KV_COMPOSE_DIR"
"""The data folder of this machine's containers. If it is set but empty, ``kv`` does not look for them."""
PLUGINS: Final = "kvplugins"
SYSTEM_PLUGINS: Final = Path("/var/lib", PLUGINS)


def sandbox(environ: Mapping[str, str]) -> Path | None:
    """Return the folder that keeps an experiment apart from the real house, if one is set."""
    folder = environ.get(SANDBOX)
    return Path(folder).expanduser().absolute() if folder else None


def config_home(environ: Mapping[str, str]) -> Path:
    """Return the base folder of settings and keys."""
    if environ.get(COMPOSE_DIR) and not sandbox(environ):
        return Path(environ[COMPOSE_DIR], "config")
    return _chosen(environ, "XDG_CONFIG_HOME") or _home(environ) / ".config"


def own_key_folder(environ: Mapping[str, str]) -> Path:
    """Return the folder of the key with which this user's commands and scripts log in over the network."""
    return config_home(environ) / "kvnode" / "me"


def state_home(environ: Mapping[str, str]) -> Path:
    """Return the base folder of data."""
    return _chosen(environ, COMPOSE_DIR) or _chosen(environ, "XDG_STATE_HOME") or _home(environ) / ".local/state"


def plugin_folders(environ: Mapping[str, str]) -> list[Path]:
    """Return the folders of plug-ins that exist: a sandbox's or the containers', the user's, and the system's.

    Another user's folder is left out, so that ``sudo`` never runs code which that user can write.
    """
    homes = (state_home(environ), state_home({**environ, SANDBOX: "", COMPOSE_DIR: ""}))
    owners = (0, os.geteuid()) if hasattr(os, "geteuid") else (0,)
    folders = []
    for folder in dict.fromkeys([*(home / PLUGINS for home in homes), SYSTEM_PLUGINS]):
        with suppress(OSError):
            if folder.stat().st_uid in owners:
                folders.append(folder)
    return folders


def is_in_container(environ: Mapping[str, str]) -> bool:
    """Return True in a container of ``compose/host``, and False for the machine's own ``kv``."""
    return bool(environ.get(NODE_VARIABLE)) and not environ.get(COMPOSE_DIR)


def socket_folder(environ: Mapping[str, str]) -> Path | None:
    """Return the folder of the nodes' sockets, or None if the session has no runtime folder."""
    runtime = _chosen(environ, "XDG_RUNTIME_DIR")
    return None if runtime is None else runtime / "kvnode"


def containers_link(environ: Mapping[str, str]) -> Path | None:
    """Return the link to the ``.env`` of this user's containers, unless `environ` has chosen a place already."""
    if COMPOSE_DIR in environ or NODE_VARIABLE in environ or sandbox(environ):
        return None
    link = config_home(environ) / CONTAINERS_LINK
    return link if os.path.islink(link) else None


def node_socket(environ: Mapping[str, str]) -> Path | None:
    """Return the socket of the node's container, if `environ` leads to one."""
    folder = environ.get(COMPOSE_DIR)
    node = environ.get(NODE_VARIABLE)
    if not folder or not node or sandbox(environ):
        return None
    return Path(folder, "kvnode", f"{node}.sock")


def _chosen(environ: Mapping[str, str], variable: str) -> Path | None:
    folder = sandbox(environ) or environ.get(variable)
    return Path(folder) if folder else None


def _home(environ: Mapping[str, str]) -> Path:
    try:
        return Path(environ.get("HOME") or Path.home())
    except RuntimeError:  # a user id without an account, as in containers
        return Path("/nonexistent")


def has_own_key(environ: Mapping[str, str]) -> bool:
    """Return True if the user has a key in :func:`own_key_folder`."""
    return (own_key_folder(environ) / "key.pem").exists()
