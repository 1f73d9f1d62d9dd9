"""Asks ``kv up`` to bring its host up to date.

Its supervisor listens on a socket beside the node's. It takes each connection as a request for a round of the steward,
reads nothing from it, and closes it when that round has ended.
"""

from __future__ import annotations

import os
import socket
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Final

from kvnode.service.house_sockets import house_socket_dirs
from kvnode.service.local_node import socket_dirs

SUFFIX: Final = ".wake"
ROUND_S: Final = 120.0
MAX_CALLERS: Final = 16


@contextmanager
def door() -> Iterator[socket.socket]:
    """Provide the supervisor's socket, and remove its file afterwards."""
    with socket.socket(socket.AF_UNIX) as listener:
        listener.setblocking(False)
        try:
            yield listener
        finally:
            with suppress(OSError):
                os.unlink(listener.getsockname())


def listen(listener: socket.socket, node_socket: str) -> None:
    """Open the :func:`door` to root, and to the owner of the folder of the node's socket. Raises OSError."""
    file = Path(node_socket).with_suffix(SUFFIX)
    file.unlink(missing_ok=True)
    umask = os.umask(0o077)
    try:
        listener.bind(str(file))
    finally:
        os.umask(umask)
    if os.geteuid() == 0:
        os.lchown(file, file.parent.stat().st_uid, -1)
    listener.listen(MAX_CALLERS)


@contextmanager
def callers(listener: socket.socket) -> Iterator[None]:
    """Let those who have called so far wait for the end of the block."""
    with ExitStack() as lines:
        with suppress(OSError):
            for _ in range(MAX_CALLERS):
                lines.enter_context(listener.accept()[0])
        yield


def wake_house(node_socket: str | Path, *, wait_s: float = 0.0) -> bool:
    """Wake the house of a node, and wait for its round. Returns False if it cannot be reached, or takes longer."""
    try:
        with socket.socket(socket.AF_UNIX) as line:
            line.settimeout(wait_s)
            line.connect(str(Path(node_socket).with_suffix(SUFFIX)))
            if wait_s:
                line.recv(1)
    except OSError:
        return False
    return True


def wake_houses() -> None:
    """Have each house on this host that the caller may control run its steward, and wait for that."""
    for folder in (*socket_dirs(os.environ), *house_socket_dirs(os.environ)):
        with suppress(OSError):
            for file in folder.glob(f"*{SUFFIX}"):
                wake_house(file, wait_s=ROUND_S)
