"""Runs real nodes as subprocesses on free loopback ports, for tests that kill, pause and restart them.

The interface is synchronous, because such tests read best as scripts.
"""

from __future__ import annotations

import os
import select
import signal
import subprocess
import sys
import time
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import BinaryIO, Final, Self

import kvnode
from kvnode.cli.launcher import SWITCH
from kvnode.cli.processes.ports import free_port as free_port  # the example agent's tests import it from here
from kvnode.data.system.user_folders import COMPOSE_DIR

_PIDFD_OPEN: Final = 434
"""The number of that system call on Linux."""
START_TIMEOUT_S: Final = 60.0
STOP_TIMEOUT_S: Final = 60.0
COMMAND_TIMEOUT_S: Final = 60.0


class ProcessError(Exception):
    """A node failed to start or stop, or a command failed. The message includes its log or error output."""


def environment(more: Mapping[str, str] | None = None) -> dict[str, str]:
    """Return this process's environment without kvnode's settings, except ``KV_HELPER``, and with `more`."""
    env = {key: value for key, value in os.environ.items() if not key.startswith(("KVNODE_", "KV_"))}
    if SWITCH in os.environ:
        env[SWITCH] = os.environ[SWITCH]
    env[COMPOSE_DIR] = ""
    root = str(Path(kvnode.__file__).parent.parent)
    env["PYTHONPATH"] = os.pathsep.join(filter(None, [root, env.get("PYTHONPATH", "")]))
    return env | (dict(more) if more else {})


def run_kv(
    *args: str, check: bool = True, input: str | None = None, env: Mapping[str, str] | None = None
) -> subprocess.CompletedProcess[str]:
    """Run ``kv`` and wait for it to exit. With `check`, raise ProcessError for a non-zero exit code."""
    done = subprocess.run(
        [sys.executable, "-m", "kvnode", *args],
        env=environment(env),
        input=input,
        capture_output=True,
        text=True,
        timeout=COMMAND_TIMEOUT_S,
        check=False,
    )
    if check and done.returncode:
        raise ProcessError(f"kv {' '.join(args)} ended with {done.returncode}: {done.stderr.strip()}")
    return done


class NodeProcess:
    """A node with its store and log in `folder`. As a context manager, it is started on entry and killed on exit.

    `peers` lists addresses to dial, and `args` further options for ``kv node run``. The port is kept across restarts.
    To run in another network namespace, pass its `listen` address, a `wrapper` command that enters it, and a Unix
    `socket` for clients.
    """

    def __init__(
        self,
        name: str,
        folder: Path,
        *,
        peers: Sequence[str] = (),
        port: int | None = None,
        listen: str = "",
        socket: Path | None = None,
        wrapper: Sequence[str] = (),
        args: Sequence[str] = (),
        env: Mapping[str, str] | None = None,
        start_timeout_s: float = START_TIMEOUT_S,
    ) -> None:
        self.name: Final = name
        self.data: Final = folder / name
        self.log: Final = folder / f"{name}.log"
        self.port: Final = int(listen.rpartition(":")[2]) if listen else free_port() if port is None else port
        self.listen: Final = listen or f"127.0.0.1:{self.port}"
        self.socket: Final = socket
        self.wrapper: Final = tuple(wrapper)
        self.peers = tuple(peers)
        self.args = tuple(args)
        self.env = dict(env or {})
        self.start_timeout_s: Final = start_timeout_s
        self._process: subprocess.Popen[bytes] | None = None

    @property
    def address(self) -> str:
        """The address for clients."""
        return f"unix:{self.socket}" if self.socket else self.listen

    @property
    def pid(self) -> int:
        """The process id. Raises ProcessError if the node is not running."""
        return self._running().pid

    @property
    def is_running(self) -> bool:
        """True if the process is running."""
        return self._process is not None and self._process.poll() is None

    def __enter__(self) -> Self:
        self.start()
        return self

    def __exit__(self, *exception: object) -> None:
        self.kill()

    # -- life ------------------------------------------------------------------------------------------------

    def start(self) -> str:
        """Start the node, wait until it is ready, and return its first line of output. Raises ProcessError."""
        if self.is_running:
            raise ProcessError(f"{self.name} is already running")
        with self.log.open("ab") as log:
            self._process = subprocess.Popen(
                self.command(), env=environment(self.env), stdout=subprocess.PIPE, stderr=log, stdin=subprocess.DEVNULL
            )
        try:
            return self._await_line(self._process)
        except BaseException:
            self.kill()
            raise

    def command(self) -> list[str]:
        """Return the command line."""
        peers = [word for peer in self.peers for word in ("--peer", peer)]
        local = str(self.socket) if self.socket else "none"
        own = ["--name", self.name, "--data", str(self.data), "--listen", self.listen, "--socket", local]
        return [*self.wrapper, sys.executable, "-m", "kvnode", "node", "run", *own, *peers, *self.args]

    def _await_line(self, process: subprocess.Popen[bytes]) -> str:
        assert process.stdout is not None
        until = time.monotonic() + self.start_timeout_s
        output = select.poll()  # select() takes no more than 1 024 descriptors, and benchmarks have many
        output.register(process.stdout, select.POLLIN)
        line = b""
        while not line.endswith(b"\n"):
            ready = output.poll(max(until - time.monotonic(), 0) * 1000)
            piece = os.read(process.stdout.fileno(), 4096) if ready else b""
            if not piece:
                state = "did not get ready in time" if not ready else "ended before it was ready"
                raise ProcessError(f"{self.name} {state}; its log:\n{self.read_log()}")
            line += piece
        return line.decode().strip()

    def kill(self) -> None:
        """Send SIGKILL and wait for the exit. Do nothing if the node is not running."""
        if self._process is not None:
            self._process.kill()
            self._process.wait(STOP_TIMEOUT_S)
            self._close(self._process)

    def terminate(self, number: int = signal.SIGTERM) -> int:
        """Stop the node gracefully and return its exit code. Raises ProcessError on a timeout."""
        process = self._running()
        process.send_signal(number)
        try:
            code = process.wait(STOP_TIMEOUT_S)
        except subprocess.TimeoutExpired:
            raise ProcessError(f"{self.name} did not end in time; its log:\n{self.read_log()}") from None
        self._close(process)
        return code

    def pause(self) -> None:
        """Suspend the node with SIGSTOP, to simulate a hung machine."""
        self._running().send_signal(signal.SIGSTOP)

    def resume(self) -> None:
        """Resume the node with SIGCONT."""
        self._running().send_signal(signal.SIGCONT)

    def read_log(self) -> str:
        """Return the log of all runs of this node."""
        return self.log.read_text(errors="replace") if self.log.exists() else ""

    def _running(self) -> subprocess.Popen[bytes]:
        if self._process is None or self._process.poll() is not None:
            raise ProcessError(f"{self.name} is not running; its log:\n{self.read_log()}")
        return self._process

    def _close(self, process: subprocess.Popen[bytes]) -> None:
        if process.stdout is not None:
            process.stdout.close()
        self._process = None

    # -- talking to it ---------------------------------------------------------------------------------------

    def kv(self, *args: str, check: bool = True, input: str | None = None) -> subprocess.CompletedProcess[str]:
        """Run ``kv`` against this node, see :func:`run_kv`."""
        return run_kv(*args, "--node", self.address, check=check, input=input)

    def dump(self) -> str:
        """Return the canonical dump, which is identical for equal stores."""
        return self.kv("dump", "--format", "jsonl").stdout


def pidfd_of(pid: int) -> BinaryIO:
    """Open a file that becomes readable when a process exits. Python from conda lacks ``os.pidfd_open``."""
    import ctypes

    descriptor = ctypes.CDLL(None, use_errno=True).syscall(_PIDFD_OPEN, pid, 0)
    if descriptor < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return open(descriptor, "rb", buffering=0)
