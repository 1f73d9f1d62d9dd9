"""Finds the sockets of a user's houses in a session without ``XDG_RUNTIME_DIR``, as in a container or after ``su``.

``kv up`` then keeps its socket in the user's state folder. A simulation has a scratch folder instead, and links to it
from the state folder for as long as it runs.
"""

from __future__ import annotations

import os
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Final

from kvnode.data.system.user_folders import PLUGINS, plugin_folders, socket_folder

_LINK_PREFIX: Final = "kvsimulation-"


def _state_home(environ: Mapping[str, str]) -> Path | None:
    """Return the user's state folder, or None if sockets are not kept there."""
    if socket_folder(environ) is not None:
        return None
    if state := environ.get("XDG_STATE_HOME"):
        return Path(state)
    if home := environ.get("HOME"):
        return Path(home, ".local/state")
    return None


def house_socket_dirs(environ: Mapping[str, str]) -> list[Path]:
    """Return the folders that may have the socket of a house or a simulation."""
    state = _state_home(environ)
    if state is None:
        return []
    return [state / "kvnode", *simulation_socket_dirs(environ)]


def simulation_socket_dirs(environ: Mapping[str, str]) -> list[Path]:
    """Return the folders that may have the socket of a simulation."""
    state = _state_home(environ)
    if state is None:
        return []
    folders = []
    try:
        links = sorted(state.glob(f"{_LINK_PREFIX}*"))
    except OSError:
        return []
    for link in links:
        with suppress(OSError):
            scratch = link.readlink()
            if scratch.lstat().st_uid == os.geteuid():  # another user can reuse the name of a killed simulation
                folders.append(scratch / "kvnode")
    return folders


@contextmanager
def simulation_link(scratch: Path, environ: Mapping[str, str]) -> Iterator[None]:
    """Let other commands find the simulation in `scratch`. Without a writable home, they need ``KV_NODE``.

    The simulation will take `scratch` for the user's state, so it also gets a link to their plug-ins.
    """
    for folder in plugin_folders(environ)[:1]:
        (scratch / PLUGINS).symlink_to(folder)
    state = _state_home(environ)
    with ExitStack() as stack:
        if state is not None:
            link = state / f"{_LINK_PREFIX}{scratch.name}"
            with suppress(OSError):
                state.mkdir(mode=0o700, parents=True, exist_ok=True)
                link.symlink_to(scratch)
                stack.callback(link.unlink, missing_ok=True)
        yield
