"""Asks ``kv up`` to bring its host up to date.

Its supervisor listens on a socket beside the node's. It takes each connection as a request for a round of the steward,
reads nothing from it, and closes it when that round has ended.
"""

from __future__ import annotations

import os
import socket
from contextlib import suppress
from pathlib import Path
from typing import Final

from kvnode.service.local_node import socket_dirs

SUFFIX: Final = ".wake"
ROUND_S: Final = 120.0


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
    for folder in socket_dirs(os.environ):
        with suppress(OSError):
            for file in folder.glob(f"*{SUFFIX}"):
                wake_house(file, wait_s=ROUND_S)
