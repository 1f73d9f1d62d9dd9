"""The launcher's side of a command: has a worker run it, passes signals on, and ends as the command does."""

import _signal  # type: ignore[import-not-found]  # it has no stubs
import _socket
import marshal
import os
import sys

from . import ACCEPTED
from .terminal import needs_job_control

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import NoReturn

PATIENCE_S = 2.0
"""A helper that has not answered after this time hangs."""
MOST_FILES = 250
"""Linux passes 253 descriptors in one message."""
INT_BYTES = 4
_STOPS = (_signal.SIGTSTP, _signal.SIGTTIN, _signal.SIGTTOU)
_TERMINATIONS = (_signal.SIGTERM, _signal.SIGHUP)
_FORWARDED = (_signal.SIGINT, *_TERMINATIONS, *_STOPS)
"""Any other signal that matters kills the launcher, and with it the worker."""
_FAILED = 70


class NoHelper(Exception):
    """No helper has answered at the socket."""


def delegate(socket_path: str) -> "NoReturn":
    """Have a worker run the command, and end this process.

    Raises NoHelper, or another exception if the command cannot be handed over. It has then not begun.
    """
    files = _open_files()
    folder = os.open(".", os.O_PATH)
    try:
        line = _socket.socket(_socket.AF_UNIX)
        try:
            worker = _Worker(_connect(line, socket_path))
            try:
                worker.begin(line, files, folder)
                worker.end_with(line)
            finally:
                if worker.has_begun:  # after an exception, the caller would run the command again
                    os._exit(_FAILED)
        finally:
            line.close()
    finally:
        os.close(folder)


def peer_of(line: _socket.socket) -> tuple[int, int]:
    """Return the process and the user at the other end of a socket."""
    credentials = line.getsockopt(_socket.SOL_SOCKET, _socket.SO_PEERCRED, 3 * INT_BYTES)
    pid, user, _ = memoryview(credentials).cast("I")
    return pid, user


def _open_files() -> list[int]:
    names = os.listdir("/proc/self/fd")
    if len(names) > MOST_FILES:
        raise OSError("too many open files to hand over")
    return [int(name) for name in names if os.path.lexists(f"/proc/self/fd/{name}")]  # the listing's own is gone


def _connect(line: _socket.socket, socket_path: str) -> int:
    """Return the process id of a new worker. Raises NoHelper or OSError."""
    line.settimeout(PATIENCE_S)
    try:
        line.connect(socket_path)
        _, user = peer_of(line)
        if user != os.geteuid():
            raise PermissionError(f"{socket_path} belongs to another user")
        greeting = line.recv(INT_BYTES)
    except TimeoutError:
        os.unlink(socket_path)  # spares the next command this wait
        raise NoHelper from None
    except (FileNotFoundError, ConnectionError):
        raise NoHelper from None
    if not greeting:
        raise NoHelper
    line.settimeout(None)
    return int.from_bytes(greeting)


class _Worker:
    """The process that runs our command."""

    def __init__(self, pid: int) -> None:
        self._pid = pid
        self._interrupted_by = 0
        self.has_begun = False

    def begin(self, line: _socket.socket, files: list[int], folder: int) -> None:
        """Send the request, and pass signals on from then on. Raises OSError if the command has not begun."""
        ignored = [number for number in _signal.valid_signals() if _signal.getsignal(number) == _signal.SIG_IGN]
        blocked = _signal.pthread_sigmask(_signal.SIG_BLOCK, _FORWARDED)  # until it is clear who runs the command
        try:
            request = marshal.dumps((sys.argv, dict(os.environb), files, ignored, blocked))
            descriptors = b"".join(fd.to_bytes(INT_BYTES, sys.byteorder) for fd in (folder, *files))
            line.sendmsg([len(request).to_bytes(INT_BYTES)], [(_socket.SOL_SOCKET, _socket.SCM_RIGHTS, descriptors)])
            line.sendall(request)
            if line.recv(1) != ACCEPTED:
                raise ConnectionResetError("the worker has not accepted the command")
            self.has_begun = True
            for number in _FORWARDED:
                if number not in ignored:
                    _signal.signal(number, self._suspend if number in _STOPS else self._interrupt)
        finally:
            _signal.pthread_sigmask(_signal.SIG_SETMASK, blocked)

    def end_with(self, line: _socket.socket) -> "NoReturn":
        """Wait for the worker's end, and end this process likewise."""
        code = _receive(line)
        if code:
            _receive(line)  # until it has ended, a thread of the worker might read what is typed for the shell
            os._exit(code[0])
        if self._interrupted_by:
            _signal.signal(self._interrupted_by, _signal.SIG_DFL)
            _signal.raise_signal(self._interrupted_by)
        try:
            os.write(2, b"kv: the process that ran this command was killed; a write may or may not have been applied\n")
        finally:
            os._exit(_FAILED)

    def _interrupt(self, number: int, _: object) -> None:
        self._interrupted_by = number
        self._send(number)
        if number in _TERMINATIONS:
            self._send(_signal.SIGCONT)

    def _suspend(self, number: int, _: object) -> None:
        """Stop both processes, until the shell continues this one."""
        self._send(_signal.SIGSTOP)
        _signal.signal(number, _signal.SIG_DFL)
        _signal.raise_signal(number)
        while self._interrupted_by not in _TERMINATIONS and needs_job_control():  # continued with bg
            _signal.raise_signal(_signal.SIGSTOP)
        _signal.signal(number, self._suspend)
        self._send(_signal.SIGCONT)

    def _send(self, number: int) -> None:
        try:
            os.kill(self._pid, number)
        except OSError:  # it has just ended
            return


def _receive(line: _socket.socket) -> bytes:
    """Return the worker's next byte, or nothing if it has ended."""
    try:
        return line.recv(1)
    except OSError:
        return b""
