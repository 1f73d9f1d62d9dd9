"""Starts a helper where it will be of use: after the second command of a context, on a machine with memory to spare.

The file ``last`` in the helpers' folder names the context of the latest command that found no helper. Its lock passes
to a starting helper, so that only one starts at a time. The helper listens only when it is ready, so no command waits.
"""

from __future__ import annotations

import fcntl
import os
import socket
import subprocess
import time
from contextlib import suppress
from pathlib import Path
from typing import Final

from kvnode.data.system.memory import spare_bytes

from . import IDLE_S
from .context import Helper, control_groups, read

MOST_HELPERS: Final = 2
"""For each folder. The oldest makes way for a new one."""
LEAST_SPARE_BYTES: Final = 256 << 20
LISTENER_FD: Final = 0
LOCK_FD: Final = 1
"""Where a new helper finds its socket, and the lock."""
_MODULE: Final = "kvnode.cli.launcher.helper"


def start_if_repeated(helper: Helper) -> None:
    """Note a command that has found no helper, and start one if it is the second. Raises OSError."""
    if "KV_LOCK_TOKEN" in os.environ:  # kv lock ends all that its job has started, which would include others' workers
        return
    with open(f"{helper.folder}/last", "a+b", buffering=0) as last:
        fcntl.flock(last, fcntl.LOCK_EX | fcntl.LOCK_NB)
        name = os.fsencode(helper.socket_path)
        is_recent = time.time() - os.stat(last.name).st_mtime < IDLE_S
        is_repeated = is_recent and read(last.name) == name
        last.truncate(0)
        if not is_repeated:
            last.write(name)
        elif not _is_served(helper.socket_path) and spare_bytes() >= LEAST_SPARE_BYTES and has_neighbour():
            _make_room(helper)
            _spawn(helper, last.fileno())


def has_neighbour() -> bool:
    """Return True if a process other than helpers shares our control group, network and mounts.

    Without one, no further command will come, and a helper would only keep a login session or a namespace alive.
    """
    groups = control_groups("/proc/self")
    namespaces = _namespaces("self")
    others = [name for name in os.listdir("/proc") if name.isdigit() and int(name) != os.getpid()]
    for pid in reversed(others):  # the newest are the likeliest
        with suppress(OSError):  # it has ended
            if control_groups(f"/proc/{pid}") != groups:
                continue
            command = read(f"/proc/{pid}/cmdline")  # empty for zombies and the kernel's threads
            if command and _MODULE.encode() not in command.split(b"\0") and _namespaces(pid) in (namespaces, None):
                return True
    return False


def _namespaces(pid: str) -> list[str] | None:
    """Return None for a process that we may not inspect, such as the daemon of cron."""
    try:
        return [os.readlink(f"/proc/{pid}/ns/{name}") for name in ("net", "mnt")]
    except PermissionError:
        return None


def _is_served(socket_path: str) -> bool:
    with socket.socket(socket.AF_UNIX) as probe:
        probe.setblocking(False)
        return probe.connect_ex(socket_path) == 0


def _make_room(helper: Helper) -> None:
    """Remove our stale socket, and the oldest of the others. A helper ends when its socket is gone."""
    Path(helper.socket_path).unlink(missing_ok=True)
    sockets = sorted(Path(helper.folder).glob("*.sock"), key=os.path.getmtime, reverse=True)
    for path in sockets[MOST_HELPERS - 1 :]:
        path.unlink(missing_ok=True)


def _spawn(helper: Helper, lock_fd: int) -> None:
    """Start a new interpreter. A fork would keep this command's arguments and keys for as long as it lives."""
    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind(helper.socket_path)
        # It must hold nothing of the caller's: no pipe, no lock, and no folder that is about to be unmounted.
        process = subprocess.Popen(  # our own interpreter
            [*helper.interpreter, "-P", "-B", "-m", _MODULE],  # -B: the package may be about to be removed
            stdin=listener.fileno(),
            stdout=lock_fd,
            stderr=subprocess.DEVNULL,
            cwd="/",
            env=helper.variables,
            start_new_session=True,  # posix_spawn lacks this in the Pythons of conda and uv
        )
    process.returncode = 0  # it is meant to outlive us, so suppress the ResourceWarning
