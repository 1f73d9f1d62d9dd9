"""Runs the command of ``kv lock`` under its guard; see :mod:`.job_guard`."""

from __future__ import annotations

import os
import signal
import socket
import subprocess
import sys
from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Final

import anyio
import anyio.to_thread

from kvnode.cli.errors import complain
from kvnode.cli.processes import job_guard
from kvnode.client import LockLost
from kvnode.client.locks import LockEvents
from kvnode.core.path import Path
from kvnode.data.clock import SYSTEM

SPARE_S: Final = 5.0
"""How much longer than it should need the guard is awaited."""
_GUARD: Final = (sys.executable, "-I", "-S", job_guard.__file__)


class LockedJob(LockEvents):
    """A command to run under the lock at `path`. Its processes get `grace_s` to end before they are killed."""

    def __init__(self, path: Path, program: Sequence[str], grace_s: float) -> None:
        self._path: Final = path
        self._program: Final = program
        self._grace_s: Final = grace_s
        self._held_until = 0.0
        """By the guard's clock."""
        self._to_guard: socket.socket | None = None

    def waiting(self, reason: str) -> None:
        """See :class:`LockEvents`."""
        complain(f"{reason}; waiting")

    def contender(self, node: str) -> None:
        """See :class:`LockEvents`."""
        complain(
            f"warning: {self._path} is also used through another node, {node}, so two jobs can run at once; "
            "give all contenders the same --node"
        )

    def renewed(self, held_until: float) -> None:
        """See :class:`LockEvents`."""
        self._held_until = job_guard.now() + held_until - SYSTEM.steady()
        self._tell_guard()

    def _tell_guard(self) -> None:
        if self._to_guard is not None:
            with suppress(OSError):  # the guard has ended
                self._to_guard.send(f"{self._held_until}\n".encode(), socket.MSG_DONTWAIT)

    async def run(self, variables: Mapping[str, str]) -> int:
        """Run the command, and return its code once all its processes have ended. Raises LockLost, OSError."""
        ours, theirs = socket.socketpair()
        with ours:
            self._to_guard = ours
            self._tell_guard()
            with theirs:
                guard = subprocess.Popen(  # noqa: ASYNC220  # a cancelled anyio process would be killed
                    [*_GUARD, str(theirs.fileno()), str(self._grace_s), *self._program],
                    env={**os.environ, **variables},
                    pass_fds=[theirs.fileno()],
                    start_new_session=True,
                )
            try:
                await anyio.to_thread.run_sync(guard.wait, abandon_on_cancel=True)
            finally:
                answer = await self._end(guard, ours)
        if job_guard.NOT_STARTED in answer:
            errno = answer[job_guard.NOT_STARTED]
            raise OSError(errno, os.strerror(errno), self._program[0])
        if job_guard.LAPSED in answer:
            raise LockLost("lock_lost", f"lost the lock {self._path}: it was not renewed in time")
        return answer.get(job_guard.EXITED, -signal.SIGKILL)

    async def _end(self, guard: subprocess.Popen[bytes], connection: socket.socket) -> dict[str, int]:
        """Have the guard stop the job, and return its answer."""
        with suppress(OSError):
            connection.shutdown(socket.SHUT_WR)
        with anyio.move_on_after(self._grace_s + job_guard.KILL_S + SPARE_S, shield=True):
            await anyio.to_thread.run_sync(guard.wait, abandon_on_cancel=True)
        if guard.returncode != 0:
            _kill_session(guard.pid)
            return {}
        answer = {}
        with connection.makefile() as lines, suppress(ConnectionResetError):  # it has left a renewal unread
            for word, number in map(str.split, lines):
                answer[word] = int(number)
                if word == job_guard.SURVIVES:
                    complain(f"warning: the job's process {number} cannot be stopped, and runs on without the lock")
        return answer


def _kill_session(session: int) -> None:
    """Kill what can still be found of a job whose guard has been killed, or hangs."""
    members = [process.pid for process in job_guard.processes() if process.session == session]
    job_guard.send_signal([*members, *job_guard.descendants(*members)], signal.SIGKILL)
