"""The helper: waits at its socket, and forks a worker for each launcher of its own context. It reads no request."""

from __future__ import annotations

import gc
import os
import select
import signal
import socket
import stat
import sys
import time
from collections.abc import Iterable
from contextlib import suppress
from typing import Final

from . import IDLE_S
from .context import context_of, read
from .delegation import peer_of
from .preload import preload
from .starting import LISTENER_FD, LOCK_FD, has_neighbour
from .worker import work

LOOK_S: Final = 2.0
"""How often a helper checks whether it should end."""
_IGNORED_BY_PYTHON: Final = frozenset((signal.SIGPIPE, signal.SIGXFSZ))

_Stamp = tuple[int, int, int]
"""A file's inode, its size, and the time of its last change."""


class Code:
    """The files from which a process has loaded its code, as they were then. Raises OSError if one is gone."""

    def __init__(self, paths: Iterable[str]) -> None:
        self._stamps = {os.fsencode(path): _stamp(path) for path in paths}

    def is_older_than(self, start_ns: int) -> bool:
        """Return False if a file has changed since `start_ns`, and so may differ from what was loaded."""
        now_ns = time.time_ns()  # a later time stems from a wrong clock
        return not any(start_ns <= changed_ns <= now_ns for _, _, changed_ns in self._stamps.values())

    def is_current(self) -> bool:
        """Return True if no file has been changed, replaced or removed."""
        try:
            return all(_stamp(path) == stamp for path, stamp in self._stamps.items())
        except OSError:
            return False


def _stamp(path: str | bytes) -> _Stamp:
    status = os.stat(path)
    # No installer can set ctime. But it also changes with each further link, which uv makes for other environments.
    is_linked = status.st_nlink > 1 and stat.S_ISREG(status.st_mode)
    return status.st_ino, status.st_size, status.st_mtime_ns if is_linked else status.st_ctime_ns


def loaded_files() -> set[str]:
    """Return Python, its modules, its shared libraries, and the folders in which a new package would appear."""
    paths = {sys.executable, *filter(os.path.exists, sys.path)}
    for module in list(sys.modules.values()):
        if path := getattr(module, "__dict__", {}).get("__file__"):
            paths.add(path)
    for mapping in os.fsdecode(read("/proc/self/maps")).splitlines():
        _, access, _, _, _, *names = mapping.split(maxsplit=5)
        if "x" in access:
            paths.update(name for name in names if os.path.isabs(name) and os.path.exists(name))
    return paths


def serve(listener: socket.socket, code: Code, *, idle_s: float) -> None:
    """Fork workers until there is a reason to end. The workers finish their commands without us."""
    path = listener.getsockname()
    own_socket = Code([path])
    context = context_of(os.getpid())
    used_at = looked_at = time.monotonic()
    while True:
        has_caller, _, _ = select.select([listener], [], [], min(LOOK_S, idle_s))
        if not own_socket.is_current():
            return
        if not code.is_current():
            break
        now = time.monotonic()
        if has_caller:
            line, _ = listener.accept()
            with line, suppress(OSError):  # without an answer, the launcher runs the command
                pid, user = peer_of(line)
                if user == os.geteuid() and context_of(pid) == context:
                    used_at = looked_at = now
                    _fork_worker(listener, line)
        if now - used_at >= idle_s:
            break
        if now - looked_at >= LOOK_S:
            looked_at = now
            if not has_neighbour():
                break
    os.unlink(path)


def _fork_worker(listener: socket.socket, line: socket.socket) -> None:
    if os.fork() != 0:
        return
    try:
        listener.close()
        work(line)
    finally:
        os._exit(0)


def _reap_workers(*_: object) -> None:
    with suppress(ChildProcessError):
        while os.waitpid(-1, os.WNOHANG) != (0, 0):
            pass


def _reset_signals() -> None:
    """Undo what the first command's caller has ignored or blocked. Each worker gets that from its own launcher."""
    for number in signal.valid_signals() - _IGNORED_BY_PYTHON:
        if signal.getsignal(number) == signal.SIG_IGN:
            signal.signal(number, signal.SIG_DFL)
    signal.signal(signal.SIGINT, signal.SIG_DFL)
    signal.pthread_sigmask(signal.SIG_SETMASK, ())


def main() -> None:
    """Do the imports, and then serve at the socket that the launcher has bound."""
    _reset_signals()
    gc.disable()
    listener = socket.socket(fileno=LISTENER_FD)
    start_ns = os.stat(listener.getsockname()).st_ctime_ns
    preload()
    code = Code(loaded_files())
    if not code.is_older_than(start_ns):
        return
    gc.freeze()  # a collection in a worker would copy every page
    signal.signal(signal.SIGCHLD, _reap_workers)
    listener.listen(socket.SOMAXCONN)
    os.dup2(sys.stderr.fileno(), LOCK_FD)  # releases the lock
    serve(listener, code, idle_s=IDLE_S)


if __name__ == "__main__":
    main()
