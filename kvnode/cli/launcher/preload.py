"""Does the helper's imports once, so that no worker repeats them. A module that is missing here only costs time.

All of it must be the same for every caller: no module named here may read a variable or a user's file when it is
imported, or keep a random number.
"""

from __future__ import annotations

import tempfile
from importlib import import_module
from typing import Final

from kvnode.cli.main import COMMANDS
from kvnode.data.system import entry_points
from kvnode.security.certificates import dialler
from kvnode.security.keys import PrivateKey

from . import DATA_COMMANDS

_IMPORTED_ON_DEMAND: Final = (
    "anyio._backends._asyncio",
    "asyncclick.shell_completion",
    "encodings.idna",
    "encodings.utf_8_sig",
    "kvnode.cli.entries.watched",
    "kvnode.cli.arguments.pathcomplete",
    "kvnode.cli.arguments.shells",
    "kvnode.cli.checks.dependents",
    "kvnode.client.follow",
    "kvnode.client.points",
    "kvnode.client.reconnect",
    "kvnode.client.rows",
    "kvnode.client.saved_watch",
    "kvnode.client.trust",
    "kvnode.client.undeclared",
    "kvnode.model.literals",
    "kvnode.model.weeks",
    "kvnode.security.client_greeting",
)


def preload() -> None:
    """Import the data commands and all that they usually need."""
    for name in DATA_COMMANDS:
        COMMANDS[name].load()
    for name in _IMPORTED_ON_DEMAND:
        import_module(name)
    entry_points.on_module_path(entry_points.COMMANDS)
    throwaway = PrivateKey.parse(PrivateKey.generate().pem())
    dialler(throwaway)  # OpenSSL sets itself up at its first use
    tempfile.tempdir = None  # that has chosen a folder, but each caller has its own TMPDIR
