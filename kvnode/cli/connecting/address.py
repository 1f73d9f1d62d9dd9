"""Chooses the node for ``kv``: the one that the user names, or else the one on this machine."""

from __future__ import annotations

import os
from collections.abc import Mapping, Sequence
from pathlib import Path

from kvnode.cli.errors import CliError, Exit, usage
from kvnode.data.system.user_folders import SANDBOX, sandbox
from kvnode.service.errors import ServiceError
from kvnode.service.local_node import DEFAULT_ADDRESS as DEFAULT_ADDRESS
from kvnode.service.local_node import SERVICE_DIR as SERVICE_DIR
from kvnode.service.local_node import answers as answers
from kvnode.service.local_node import is_served as is_served
from kvnode.service.local_node import local_node, local_sockets, socket_dirs


def sockets_here(given: Sequence[str], environ: Mapping[str, str] = os.environ) -> list[str]:
    """Return this machine's sockets that are served: those `given`, ``KV_NODE``, and the usual ones."""
    named = [text for text in (*given, environ.get("KV_NODE", "")) if text.startswith("unix:")]
    served = [text for text in named if is_served(Path(text.removeprefix("unix:")))]
    return list(dict.fromkeys([*served, *(f"unix:{path}" for path in local_sockets(socket_dirs(environ)))]))


def node_address(given: str | None, environ: Mapping[str, str] = os.environ) -> str:
    """Return the given address, else ``KV_NODE``, else the default.

    Raises CliError if the choice is ambiguous, or no local node is accessible to this user.
    """
    try:
        return given or node_variable(environ) or local_node(environ)
    except ServiceError as error:
        raise CliError(str(error), Exit(error.exit_code)) from None


def node_variable(environ: Mapping[str, str] = os.environ) -> str | None:
    """Return ``KV_NODE``. Raises CliError if it leads out of the sandbox."""
    address = environ.get("KV_NODE")
    folder = sandbox(environ)
    if address and folder is not None:
        file = Path(address.removeprefix("unix:")).resolve()
        if not address.startswith("unix:") or not file.is_relative_to(folder.resolve()):
            raise usage(f"KV_NODE is {address}, which is outside {SANDBOX}; unset one of the two")
    return address
