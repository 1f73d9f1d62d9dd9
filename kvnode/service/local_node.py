"""The one search for the node on this machine, for ``kv`` and for Python programs.

It prefers the user's own socket, then a service's, then the default port on loopback.
"""

from __future__ import annotations

import os
import socket
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Final

from kvnode.data.system.user_folders import node_socket, sandbox, socket_folder
from kvnode.data.text.host_port import split_host
from kvnode.service.errors import UNREACHABLE, USAGE, ServiceError

DEFAULT_ADDRESS: Final = "127.0.0.1:27590"
SERVICE_DIR: Final = "/run/kvnode"
CONFIGS: Final = "/etc/kvnode"
_PROBE_TIMEOUT_S: Final = 0.2


def socket_dirs(environ: Mapping[str, str]) -> list[Path]:
    """Return the folders for local node sockets: the user's first, then the service's, except in a sandbox."""
    own = socket_folder(environ)
    folders = [] if own is None else [own]
    if container := node_socket(environ):
        folders.append(container.parent)
    elif sandbox(environ) is None:
        folders.append(Path(SERVICE_DIR))
    return folders


def is_served(path: Path) -> bool:
    """Return whether the socket has a listener. A stale socket left by a killed node does not count.

    A socket that we may not use does count: connecting to it will say why.
    """
    if not hasattr(socket, "AF_UNIX"):
        return False
    with socket.socket(socket.AF_UNIX) as probe:
        probe.settimeout(_PROBE_TIMEOUT_S)
        try:
            probe.connect(str(path))
        except (ConnectionRefusedError, FileNotFoundError):
            return False
        except OSError:
            return True
    return True


def _sockets_in(directory: Path) -> list[Path]:
    try:
        return sorted(p for p in directory.iterdir() if p.suffix == ".sock")
    except OSError:
        return []


def local_sockets(dirs: Sequence[Path]) -> list[Path]:
    """Return the sockets of the nodes that are running on this machine."""
    return [path for directory in dirs for path in _sockets_in(directory) if is_served(path)]


def local_node(environ: Mapping[str, str]) -> str:
    """Return the address of this user's node. Raises ServiceError if there are several, or only another user's."""
    folders = socket_dirs(environ)
    served = local_sockets(folders)
    if sandbox(environ) is not None:  # the default port may be the real house's
        return _only(served or [folders[0] / "house.sock"])
    if socket_folder(environ) is None:
        _refuse_beside_simulation(environ, served)
    if not served and (container := node_socket(environ)):
        return f"unix:{container}"
    usable = [path for path in served if os.access(path, os.W_OK)]
    if served and not usable and not answers(DEFAULT_ADDRESS):
        raise ServiceError(_other_user_hint(served[0]), UNREACHABLE)
    if not served:
        from kvnode.service.house_sockets import house_socket_dirs

        houses = local_sockets(house_socket_dirs(environ))
        if houses and not answers(DEFAULT_ADDRESS):
            usable = houses
    own = [path for path in usable if path.parent == socket_folder(environ)]
    return _only(own or usable) if usable else DEFAULT_ADDRESS


def _refuse_beside_simulation(environ: Mapping[str, str], served: Sequence[Path]) -> None:
    """Raise ServiceError if a node has started after a simulation. It would get the simulation's commands."""
    from kvnode.service.house_sockets import simulation_socket_dirs

    simulations = local_sockets(simulation_socket_dirs(environ))
    if not simulations:
        return
    others = [f"unix:{path}" for path in served]
    if not others and answers(DEFAULT_ADDRESS):
        others = [DEFAULT_ADDRESS]
    if others:
        raise _several([*(f"unix:{path}" for path in simulations), *others])


def other_node(environ: Mapping[str, str]) -> str | None:
    """Return the address of a node that commands could reach in place of a new one, or None if there is none."""
    from kvnode.service.house_sockets import house_socket_dirs

    named = environ.get("KV_NODE")
    if named and (not named.startswith("unix:") or is_served(Path(named.removeprefix("unix:")))):
        return named
    folders = socket_dirs(environ)
    if sandbox(environ) is None:  # a session without a runtime folder may have started the house
        folders += house_socket_dirs({**environ, "XDG_RUNTIME_DIR": ""})
    if served := local_sockets(folders):
        return f"unix:{served[0]}"
    uses_default = not named and sandbox(environ) is None
    return DEFAULT_ADDRESS if uses_default and answers(DEFAULT_ADDRESS) else None


def _several(addresses: Sequence[str]) -> ServiceError:
    return ServiceError(f"several nodes run here; choose one with --node or KV_NODE: {', '.join(addresses)}", USAGE)


def _only(sockets: Sequence[Path]) -> str:
    if len(sockets) > 1:
        raise _several([f"unix:{path}" for path in sockets])
    return f"unix:{sockets[0]}"


def answers(address: str) -> bool:
    """Return True if a program accepts connections at a TCP address."""
    try:
        with socket.create_connection(split_host(address), _PROBE_TIMEOUT_S):
            return True
    except OSError:
        return False


def _other_user_hint(path: Path) -> str:
    """Suggest a command for a node that runs as another user, with a private socket and no loopback port."""
    from kvnode.service.whereabouts import sudo

    where = _listens_at(path.stem)
    other = f"kv --node {where}" if where else "kv --node with the address that it listens on"
    return f"the node {path.stem} runs as another user; use {other}, or {sudo()}"


def _listens_at(name: str) -> str:
    """Return the address that ``kv node install`` configured; empty if unknown."""
    from kvnode.data.system.small_files import read_text

    try:
        lines = read_text(Path(CONFIGS) / f"{name}.yaml").splitlines()
    except (OSError, ValueError):
        return ""
    addresses = (line.partition(":")[2].strip().strip("\"'") for line in lines if line.startswith("listen:"))
    address = next(addresses, "")
    return "" if address.startswith(("0.0.0.0", "[::]")) else address  # noqa: S104  # a wildcard cannot be dialled
