"""A network of its own, so that nothing reaches this machine's."""

from __future__ import annotations

import ctypes
import subprocess
import threading
from collections.abc import Iterator
from contextlib import contextmanager

CLONE_NEWNET = 0x40000000


@contextmanager
def only_loopback() -> Iterator[None]:
    """This thread, and all that it starts, has a network with loopback only until the block ends. Takes root."""
    libc = ctypes.CDLL(None, use_errno=True)
    with open(f"/proc/self/task/{threading.get_native_id()}/ns/net") as before:
        if libc.unshare(CLONE_NEWNET):
            raise OSError(ctypes.get_errno(), "cannot make a network namespace")
        try:
            for command in ("link set lo up", "route add 224.0.0.0/4 dev lo src 127.0.0.1"):
                subprocess.run(["ip", *command.split()], check=True)
            yield
        finally:
            if libc.setns(before.fileno(), CLONE_NEWNET):
                raise OSError(ctypes.get_errno(), "cannot go back to the network of before")
