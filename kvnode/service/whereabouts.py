"""Locates this program: how to run it with sudo, and whether another user's service can read it."""

from __future__ import annotations

import os
import shlex
import shutil
import stat
import sys
from collections.abc import Iterable
from pathlib import Path
from typing import Final

import kvnode
from kvnode.data.system.user_folders import NODE_VARIABLE
from kvnode.service.compose import in_project

SECURE_PATH: Final = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
"""sudo's search path (``secure_path``). It does not include virtual environments."""
TEMPORARY: Final = (Path("/tmp"), Path("/var/tmp"))  # noqa: S108  # nothing is written there
"""A service gets private, empty versions of these directories (``PrivateTmp=``)."""


def sudo(*words: str) -> str:
    """Return a sudo command line for this program, in a form that sudo can find. Containers need no sudo."""
    if os.environ.get(NODE_VARIABLE):
        return shlex.join(["kv", *words])
    if shutil.which("kv", path=SECURE_PATH):
        return shlex.join(["sudo", "kv", *words])
    program = Path(sys.executable).with_name("kv")
    start = [str(program)] if program.exists() else [sys.executable, "-m", "kvnode"]
    return shlex.join(["sudo", *start, *words])


def how_to_read_logs() -> str:
    """Return the advice that leads to the messages of this host's programs."""
    if os.environ.get(NODE_VARIABLE):
        return in_project("see docker compose ps --all, and docker compose logs")
    return "see the messages of kv up, or journalctl -u 'kv*'"


def code() -> list[Path]:
    """Return the paths needed to run this program: the interpreter, its libraries, and kvnode."""
    found = (sys.executable, os.path.realpath(sys.executable), sys.prefix, sys.base_prefix, *kvnode.__path__)
    return [Path(path) for path in dict.fromkeys(found)]


def source() -> str:
    """Return this program's source for pip: the checkout it runs from, or else its name."""
    checkout = Path(kvnode.__path__[0]).parent
    return str(checkout) if (checkout / "pyproject.toml").exists() else "kvnode"


def barrier(paths: Iterable[Path]) -> str:
    """Explain why a service with its own user cannot read one of these paths; empty if it can."""
    for path in paths:
        for way in dict.fromkeys((path.absolute(), path.resolve())):
            if any(way.is_relative_to(folder) for folder in TEMPORARY):
                return f"{way} is a temporary file, which services cannot see"
            for place in (*reversed(way.parents), way):
                mode = place.stat().st_mode
                if not mode & (stat.S_IXOTH if stat.S_ISDIR(mode) else stat.S_IROTH):
                    return f"{place} is not accessible to other users"
    return ""
