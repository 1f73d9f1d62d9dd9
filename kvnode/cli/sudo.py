"""``sudo kv`` on a machine whose containers belong to the user who has typed it.

The manual's commands begin with ``sudo``, which system services need. Containers do not, and root must neither leave
files in their owner's folders nor trust what it finds there. So the process becomes that user again, for good, before
it reads any of their files. Until then, it only looks at who owns them.
"""

from __future__ import annotations

import os
import pwd
import sys
from pathlib import Path
from typing import Final

import kvnode
from kvnode.data.system.user_folders import containers_link
from kvnode.service.errors import REFUSED

_SYSTEM_NODES: Final = (
    "etc/systemd/system/kvnode-*.service",
    "etc/systemd/system/kvhouse-*.service",
    "run/kvnode/*.sock",
)


def return_to_owner(compose_folder: str | None) -> None:
    """Become the user who has called sudo, if the command is about their containers.

    `compose_folder` is the value of the option ``--compose``. Only root may call this.
    """
    try:
        user = pwd.getpwuid(int(os.environ["SUDO_UID"]))
    except (KeyError, ValueError):
        return
    if user.pw_uid == 0:
        return
    if compose_folder is not None:
        places = [Path(os.path.abspath(compose_folder)), Path.home()]
    elif link := containers_link(os.environ):
        places = [link]
    elif not _has_system_services() and (link := containers_link(_at_home(user.pw_dir))):
        places = [link]
        os.environ.pop("XDG_CONFIG_HOME", None)
        os.environ["HOME"] = user.pw_dir
    else:
        return
    if all(map(_is_roots, places)):
        return
    os.initgroups(user.pw_name, user.pw_gid)
    os.setresgid(user.pw_gid, user.pw_gid, user.pw_gid)
    os.setresuid(user.pw_uid, user.pw_uid, user.pw_uid)
    os.environ.update(HOME=user.pw_dir, USER=user.pw_name, LOGNAME=user.pw_name)
    os.environ.pop("XDG_RUNTIME_DIR", None)
    if not all(os.access(file, os.R_OK) for file in (kvnode.__file__, os.__file__)):
        problem = f"the containers belong to {user.pw_name}, who cannot read this installation of kv"
        sys.stderr.write(f"kv: {problem}; run their own kv, without sudo\n")  # no further module could be loaded
        sys.exit(REFUSED)


def _at_home(home: str) -> dict[str, str]:
    return {**os.environ, "HOME": home, "XDG_CONFIG_HOME": ""}


def _has_system_services() -> bool:
    return any(any(Path("/").glob(pattern)) for pattern in _SYSTEM_NODES)


def _is_roots(path: Path) -> bool:
    """Return True if root owns a file and all folders above it, so that no user has put it there."""
    try:
        return all(part.lstat().st_uid == 0 for part in (path, *path.parents))
    except OSError:
        return False
