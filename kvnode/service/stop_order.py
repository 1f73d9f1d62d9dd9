"""The order in which the programs of a host stop, however they were installed: rules, agents, servers, and the node.

A rule closes its valve when it stops, which takes the valve's agent. An agent sends its ``fail_safe`` values, which may
take the broker and the house's address. All of that passes through the node.

``kv up`` and Docker Engine signal all programs at once, and systemd orders only units that also wait for each other at
the start. So the programs keep the order themselves:

* Each listens on an abstract socket whose name has its stage. Containers see these, since they share the network.
* A program that is told to stop first connects to those of the higher stages, and waits until they hang up.
* They hang up when they have ended, or after :data:`SPREAD_S` if they are not told to stop too.

This is independent of the order of starting. A program that is stalled answers late, and is waited for up to a limit.

At a shutdown, the agents must also stop before other people's servers; see :mod:`kvnode.service.local_servers`. So
``python -m kvnode.service.stop_order`` gives them a *last call* on the same sockets. They stop, but their processes
stay until they are signalled, or their manager would start them again. Units on users' disks name this module.
"""

from __future__ import annotations

import logging
import os
import re
import signal
import socket
import struct
import sys
import zlib
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from pathlib import Path
from typing import Final

import anyio
from anyio.abc import TaskGroup

from kvnode.data.system.user_folders import NODE_VARIABLE
from kvnode.service.stages import Stage

log: Final = logging.getLogger(__name__)

GROUP_VARIABLE: Final = "KV_STOP_GROUP"
"""``kv up`` sets this for its programs."""
SPREAD_S: Final = 2.0
"""Programs that stop together get their signals within this time."""
STAGE_S: Final = 7.0
"""The longest wait for each higher stage. Docker and systemd kill a program after 30 s."""
LAST_CALL: Final = signal.SIGUSR2 if sys.platform != "win32" else signal.SIGTERM
"""A program sends itself this signal when it gets the last call."""
SHUTDOWN_S: Final = 600.0
"""After the last call, a machine that still runs is taken not to be shutting down."""
MAX_WAITING: Final = 64
_CALL: Final = b"!"
_CREDENTIALS: Final = struct.Struct("3I")
_NAMES: Final = "kvnode-stop"
_STEPS: Final = 10
_SOCKETS: Final = Path("/proc/net/unix")


def _prefix() -> str | None:
    """Return the start of the socket names of all programs with this one's manager, or None if it has no manager."""
    for variable in (GROUP_VARIABLE, NODE_VARIABLE, "NOTIFY_SOCKET"):
        if manager := os.environ.get(variable):
            return f"{_NAMES}/{zlib.crc32(os.fsencode(manager)):08x}"
    return None


async def wait_for_turn(stage: Stage) -> None:
    """Wait until the programs of higher stages have ended, or turn out to keep running."""
    if prefix := _prefix():
        await _wait_for_all(prefix, stage)


async def give_last_call() -> None:
    """Make all rules and agents of this machine stop, and wait for that."""
    await _wait_for_all(rf"{_NAMES}/\w+", Stage.SERVER, _CALL)


async def _wait_for_all(prefix: str, stage: Stage, message: bytes = b"") -> None:
    names = _sockets_above(prefix, stage)
    if not names:
        return
    with anyio.move_on_after((max(Stage) - stage) * STAGE_S) as limit:
        async with anyio.create_task_group() as tasks:
            for name in names:
                tasks.start_soon(_wait_for_hangup, name, message)
    if limit.cancelled_caught:
        log.warning("stopping now, although a program that may need this one has not ended")


def _sockets_above(prefix: str, stage: Stage) -> set[str]:
    try:
        table = _SOCKETS.read_text(encoding="ascii", errors="replace")
    except OSError:
        return set()
    return {name for name, number in re.findall(rf"@({prefix}/(\d)/\w+)", table) if int(number) > stage}


async def _wait_for_hangup(name: str, message: bytes) -> None:
    with suppress(OSError), socket.socket(socket.AF_UNIX) as connection:
        connection.setblocking(False)
        connection.connect(f"\0{name}")
        connection.send(message)
        await anyio.wait_readable(connection)


async def stay_if_called(number: int, signals: AsyncIterator[signal.Signals]) -> None:
    """If the signal `number` that has stopped a program was the last call, wait for one from its manager."""
    with anyio.move_on_after(SHUTDOWN_S):
        while number not in (signal.SIGTERM, signal.SIGINT):
            number = await anext(signals)


class Turn:
    """A program's place in the order."""

    def __init__(self, stage: Stage) -> None:
        self._stage: Final = stage
        self.is_stopping = False
        self._places: Final = anyio.Semaphore(MAX_WAITING)

    async def wait(self, number: int = signal.SIGTERM) -> None:
        """Note that the signal `number` stops this program, and wait until it may. SIGINT is meant for it alone."""
        self.is_stopping = True
        if number != signal.SIGINT:
            await wait_for_turn(self._stage)

    @asynccontextmanager
    async def held(self) -> AsyncIterator[None]:
        """Make the lower stages wait for the end of the block, if they stop together with this program.

        The process must handle :data:`LAST_CALL` meanwhile.
        """
        prefix = _prefix()
        if prefix is None:
            yield
            return
        with socket.socket(socket.AF_UNIX) as listener:
            listener.setblocking(False)
            async with anyio.create_task_group() as tasks:
                with suppress(OSError):  # only Linux has abstract sockets
                    listener.bind(f"\0{prefix}/{self._stage:d}/{os.urandom(8).hex()}")
                    listener.listen(MAX_WAITING)
                    tasks.start_soon(self._accept, listener, tasks)
                yield
                tasks.cancel_scope.cancel()

    async def _accept(self, listener: socket.socket, tasks: TaskGroup) -> None:
        with suppress(OSError):  # those who connect later wait for the end of the block, or for their limit
            while True:
                await self._places.acquire()
                await anyio.wait_readable(listener)
                connection, _ = listener.accept()
                tasks.start_soon(self._keep_waiting, connection)

    async def _keep_waiting(self, connection: socket.socket) -> None:
        with connection:
            async with anyio.create_task_group() as tasks:
                tasks.start_soon(_take_last_call, connection)
                for _ in range(_STEPS):  # a stall of this process, which delays its signal too, counts as one step
                    await anyio.sleep(SPREAD_S / _STEPS)
                if self.is_stopping:
                    await anyio.sleep_forever()
                tasks.cancel_scope.cancel()
        self._places.release()


async def _take_last_call(connection: socket.socket) -> None:
    """Any local user can connect, so only root and this program's own user are heeded."""
    with suppress(OSError):
        await anyio.wait_readable(connection)
        credentials = connection.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, _CREDENTIALS.size)
        _, user, _ = _CREDENTIALS.unpack(credentials)
        if connection.recv(len(_CALL)) == _CALL and user in (0, os.geteuid()):
            signal.raise_signal(LAST_CALL)


if __name__ == "__main__":
    anyio.run(give_last_call)
