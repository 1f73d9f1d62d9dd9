"""The helper behind the console script ``kv``, seen from outside: for benchmarks and tests that start and end one."""

from __future__ import annotations

import os
import select
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final

from kvnode.cli.launcher.delegation import peer_of
from kvnode.testing.processes import pidfd_of

KV: Final = str(Path(sys.executable).with_name("kv"))
PATIENCE_S: Final = 60.0
_TICK_MS: Final = 1000 / os.sysconf("SC_CLK_TCK")


def listening(folder: Path) -> list[int]:
    """Return the process ids of the helpers that are ready at a socket below `folder`."""
    pids = []
    for path in folder.glob("**/kvnode-helper-*/*.sock"):
        with socket.socket(socket.AF_UNIX) as line, suppress(ConnectionRefusedError, FileNotFoundError):
            line.connect(str(path))
            pids.append(peer_of(line)[0])
    return pids


@contextmanager
def warm_helper(variables: Mapping[str, str], folder: Path) -> Iterator[int]:
    """Start the helper for these variables as a user does, by repeating a command. Its socket is below `folder`."""
    deadline = time.monotonic() + PATIENCE_S
    while not (pids := listening(folder)):
        if time.monotonic() > deadline:
            raise TimeoutError("no helper has started")
        subprocess.run([KV, "get", "--help"], env=variables, stdout=subprocess.DEVNULL, check=True)
    try:
        yield pids[0]
    finally:
        end(pids[0])


def end(pid: int) -> None:
    """Kill a process that is not our child, and wait for its end."""
    with suppress(ProcessLookupError), pidfd_of(pid) as process:
        os.kill(pid, signal.SIGKILL)
        select.select([process], [], [], PATIENCE_S)


def workers_of(helper: int) -> list[int]:
    """Return the process ids of a helper's children."""
    return [int(word) for word in Path(f"/proc/{helper}/task/{helper}/children").read_text().split()]


def used_ms(helper: int) -> float:
    """Return the CPU time of a helper and all its workers, once they have ended. It is exact to a few ticks."""
    if not os.path.exists(f"/proc/{helper}"):
        raise RuntimeError("the helper has ended; has its code changed?")
    while workers_of(helper):
        time.sleep(0.005)
    fields = Path(f"/proc/{helper}/stat").read_text().rpartition(")")[2].split()
    return sum(map(int, fields[11:15])) * _TICK_MS
