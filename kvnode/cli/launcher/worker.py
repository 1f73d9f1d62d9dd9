"""The worker's side of a command: takes the launcher's place, runs the command, and reports its exit code."""

from __future__ import annotations

import fcntl
import io
import marshal
import os
import select
import signal
import socket
import sys
import time
from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress
from typing import Final

from kvnode.cli.process import run_command

from . import ACCEPTED
from .delegation import INT_BYTES, MOST_FILES

_FLUSH_FAILED: Final = 120
"""Python's exit code if it cannot write the rest of the output."""


def work(line: socket.socket) -> None:
    """Serve the launcher at the other end. The caller must then end this process, also after an exception."""
    line.sendall(os.getpid().to_bytes(INT_BYTES))
    size, descriptors, _, _ = socket.recv_fds(line, INT_BYTES, 1 + MOST_FILES)
    request = line.recv(int.from_bytes(size), socket.MSG_WAITALL)
    arguments, variables, numbers, ignored, blocked = marshal.loads(request)  # noqa: S302  # the sender has our rights
    folder, *files = descriptors

    sys.argv[:] = arguments
    os.fchdir(folder)
    os.close(folder)
    line_fd = _take_files(line.detach(), files, numbers)
    _reopen_streams()
    _take_variables(variables)
    _take_signals(ignored, blocked)
    _end_with_launcher(line_fd)
    os.write(line_fd, ACCEPTED)

    code = run_command()
    try:
        sys.stdout.flush()
        sys.stderr.flush()
    except OSError:
        code = _FLUSH_FAILED
    for number in numbers:  # a pipe or a lock must be free when the launcher ends
        with suppress(OSError):
            os.close(number)
    os.write(line_fd, bytes([code & 0xFF]))


def _take_files(line_fd: int, files: Sequence[int], numbers: Sequence[int]) -> int:
    """Give each file the number that it has in the launcher, as ``/dev/fd/63`` needs. Return the line's new number."""
    first_free = max(numbers) + 1

    def out_of_the_way(fd: int) -> int:
        moved = fcntl.fcntl(fd, fcntl.F_DUPFD_CLOEXEC, first_free)
        os.close(fd)
        return moved

    moved_line = out_of_the_way(line_fd)
    moved_files = [out_of_the_way(fd) for fd in files]
    for fd, number in zip(moved_files, numbers, strict=True):
        os.dup2(fd, number)
        os.close(fd)
    return moved_line


def _reopen_streams() -> None:
    """Open the standard streams as Python does at its start. Each remembers what kind of file it has."""
    for fd, name in enumerate(("stdin", "stdout", "stderr")):
        old = getattr(sys, name)
        is_unbuffered = old.write_through and fd != 0
        binary = open(fd, "wb" if fd else "rb", buffering=0 if is_unbuffered else -1, closefd=False)  # noqa: SIM115  # for good
        is_by_line = not old.write_through and (name == "stderr" or os.isatty(fd))
        stream = io.TextIOWrapper(binary, old.encoding, old.errors, "\n", is_by_line, old.write_through)
        setattr(sys, name, stream)
        setattr(sys, f"__{name}__", stream)


def _take_variables(variables: Mapping[bytes, bytes]) -> None:
    os.environb.clear()
    os.environb.update(variables)
    time.tzset()  # /etc/localtime may have changed
    sys.dont_write_bytecode = bool(os.environ.get("PYTHONDONTWRITEBYTECODE"))


def _take_signals(ignored: Collection[int], blocked: Collection[int]) -> None:
    signal.signal(signal.SIGCHLD, signal.SIG_DFL)
    for number in ignored:
        signal.signal(number, signal.SIG_IGN)
    signal.pthread_sigmask(signal.SIG_SETMASK, blocked)


def _end_with_launcher(line_fd: int) -> None:
    """Have the kernel kill this process, even a stopped one, when the line is closed. Raises OSError if it is."""
    fcntl.fcntl(line_fd, fcntl.F_SETOWN, os.getpid())
    fcntl.fcntl(line_fd, fcntl.F_SETSIG, signal.SIGKILL)
    fcntl.fcntl(line_fd, fcntl.F_SETFL, os.O_ASYNC)
    hangups = select.poll()
    hangups.register(line_fd, select.POLLHUP)
    if hangups.poll(0):
        raise ConnectionResetError("the launcher has ended")
