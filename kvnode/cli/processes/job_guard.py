"""The process between ``kv lock`` and its command, which ends all of the command's processes before the lock ends.

kv cannot do that itself, since it may be killed or suspended. So the guard runs in a session of its own, and gets the
time until which the lock is held, after each renewal. It stops the job when that time passes, when kv closes the
connection, or when the command exits. As a subreaper, it inherits every process whose parent has gone, so neither a new
process group nor a new session escapes it. Without Linux, it finds only the command's process group.

It runs as a script, and imports only the standard library, in order to start quickly::

    python job_guard.py SOCKET_DESCRIPTOR GRACE_S COMMAND...

kv sends lines with a time of :func:`now`. The guard answers at its end with lines of a word and a number.
"""

from __future__ import annotations

import ctypes
import os
import select
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import suppress
from typing import Final, NamedTuple

EXITED: Final = "exited"
"""The command has ended by itself, with this return code."""
NOT_STARTED: Final = "not-started"
"""The command could not be started, with this errno."""
LAPSED: Final = "lapsed"
"""The job was stopped because the lock was not renewed."""
SURVIVES: Final = "survives"
"""The process with this id could not be ended."""

KILL_S: Final = 1.0
"""How long killed processes get to disappear. Those of another user, or stuck in the kernel, do not."""
_POLL_S: Final = 0.02
_LONGEST_SLEEP_S: Final = 0.25
"""A sleep does not count the time for which the machine is suspended, so the clock is read this often."""
_PR_SET_CHILD_SUBREAPER: Final = 36
_IS_LINUX: Final = sys.platform == "linux"


class Process(NamedTuple):
    """A process that has not been reaped."""

    pid: int
    parent: int
    session: int


def now() -> float:
    """Read a clock that all processes share, and that counts suspension."""
    return time.clock_gettime(getattr(time, "CLOCK_BOOTTIME", time.CLOCK_MONOTONIC))


def processes() -> Iterator[Process]:
    """List the processes of this machine, or none without Linux."""
    if not _IS_LINUX:
        return
    for name in filter(str.isdigit, os.listdir("/proc")):
        with suppress(OSError, ValueError), open(f"/proc/{name}/stat", "rb") as file:
            _state, parent, _group, session, *_ = file.read().rpartition(b")")[2].split()
            yield Process(int(name), int(parent), int(session))


def descendants(*ancestors: int) -> list[int]:
    """List the processes below these, parents first."""
    children: dict[int, list[int]] = {}
    for process in processes():
        children.setdefault(process.parent, []).append(process.pid)
    family = list(ancestors)
    for pid in family:
        family.extend(children.pop(pid, ()))
    return family[len(ancestors) :]


def send_signal(pids: list[int], number: signal.Signals) -> None:
    """Signal those of the processes that still exist, and that this user may signal."""
    for pid in pids:
        with suppress(ProcessLookupError, PermissionError):
            os.kill(pid, number)


class _Job:
    """A command and all the processes that it starts. Raises OSError."""

    def __init__(self, command: list[str]) -> None:
        if _IS_LINUX:
            ctypes.CDLL(None).prctl(_PR_SET_CHILD_SUBREAPER, ctypes.c_ulong(1), 0, 0, 0)
        self._command: Final = subprocess.Popen(command, process_group=0)

    @property
    def code(self) -> int | None:
        """The command's return code, once it has been reaped."""
        return self._command.returncode

    def reap(self) -> bool:
        """Collect the processes that have ended. Return True if there are others."""
        while True:
            try:
                pid, status = os.waitpid(-1, os.WNOHANG)
            except ChildProcessError:
                return False
            if not pid:
                return True
            if pid == self._command.pid:
                self._command.returncode = os.waitstatus_to_exitcode(status)

    def stop(self, grace_s: float) -> list[int]:
        """End all processes, by force after `grace_s`. Return those that remain."""
        force_at = now() + grace_s
        self._signal(signal.SIGTERM)
        self._signal(signal.SIGCONT)
        while self.reap() and now() < force_at:
            time.sleep(_POLL_S)
        self._signal(signal.SIGKILL)
        give_up_at = now() + KILL_S
        while self.reap():
            if now() >= give_up_at:
                return descendants(os.getpid())
            time.sleep(_POLL_S)
            self._signal(signal.SIGKILL)  # a process may have forked since the last listing
        return []

    def _signal(self, number: signal.Signals) -> None:
        if not _IS_LINUX:
            send_signal([-self._command.pid], number)
        elif self.reap():
            send_signal(descendants(os.getpid()), number)


class _Lease:
    """What kv has said about its lock."""

    def __init__(self, kv: socket.socket) -> None:
        self._kv: Final = kv
        self._unfinished_line = b""
        self.held_until = 0.0
        self.is_given_up = False

    def read(self) -> None:
        """Take in all that has arrived."""
        while not self.is_given_up and select.select([self._kv], [], [], 0)[0]:
            data = self._kv.recv(4096)
            self.is_given_up = not data
            *lines, self._unfinished_line = (self._unfinished_line + data).split(b"\n")
            if lines:
                self.held_until = float(lines[-1])

    def is_held(self) -> bool:
        """Return True if the job may go on."""
        self.read()
        return not self.is_given_up and now() < self.held_until


def _signals() -> int:
    """Return a descriptor that yields the number of each signal: a child's end, or a request to terminate."""
    reader, writer = os.pipe()
    os.set_blocking(writer, False)
    signal.set_wakeup_fd(writer, warn_on_full_buffer=False)
    signal.signal(signal.SIGCHLD, lambda *_: None)
    for number in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP):
        if signal.getsignal(number) is not signal.SIG_IGN:  # the command inherits what nohup has set
            signal.signal(number, lambda *_: None)
    return reader


def _guard(kv: socket.socket, grace_s: float, command: list[str]) -> list[tuple[str, int]]:
    """Run the command while the lock is held, and return the answer for kv."""
    lease = _Lease(kv)
    signals = _signals()
    if not lease.is_held():
        return [(LAPSED, 0)]
    try:
        job = _Job(command)
    except OSError as error:
        return [(NOT_STARTED, error.errno or 0)]
    has_lapsed = False
    try:
        while job.reap() and job.code is None:
            if not lease.is_held():
                has_lapsed = True
                break
            sleep_s = min(max(lease.held_until - now(), 0), _LONGEST_SLEEP_S)
            ready, _, _ = select.select([kv.fileno(), signals], [], [], sleep_s)
            if signals in ready and set(os.read(signals, 4096)) != {signal.SIGCHLD}:
                break
    finally:
        survivors = [(SURVIVES, pid) for pid in job.stop(grace_s)]
    if has_lapsed or job.code is None:
        return [*survivors, (LAPSED, 0)]
    return [*survivors, (EXITED, job.code)]


def _main(descriptor: str, grace_s: str, *command: str) -> None:
    with socket.socket(fileno=int(descriptor)) as kv:
        answer = _guard(kv, float(grace_s), list(command))
        with suppress(OSError):  # kv has been killed
            kv.sendall("".join(f"{word} {number}\n" for word, number in answer).encode())


if __name__ == "__main__":
    _main(*sys.argv[1:])
