"""The order in which the programs of a host stop, however they were installed: rules, agents, servers, and the node.

A rule closes its valve when it stops, which takes the valve's agent. An agent sends its ``fail_safe`` values, which may
take the broker and the house's address. All of that passes through the node.

``kv up`` signals one stage after the other. Docker Engine signals all containers at once, and systemd orders only units
that also wait for each other at the start. So the programs keep the order themselves:

* Each listens on an abstract socket whose name has its stage. Containers see these, since they share the network.
* A program that is told to stop first connects to those of the higher stages, and waits until they hang up.
* They hang up when they have ended, or after :data:`SPREAD_S` if they are not told to stop too.

This is independent of the order of starting. A program that is stalled answers late, and is waited for up to a limit.
"""

from __future__ import annotations

import logging
import os
import re
import socket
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
"""``kv up`` sets this for programs that it signals at once."""
SPREAD_S: Final = 2.0
"""Programs that stop together get their signals within this time."""
STAGE_S: Final = 7.0
"""The longest wait for each higher stage. Docker and systemd kill a program after 30 s."""
MAX_WAITING: Final = 64
_STEPS: Final = 10
_SOCKETS: Final = Path("/proc/net/unix")


def _prefix() -> str | None:
    """Return the start of the socket names of all programs with this one's manager, or None if it has no manager."""
    for variable in (GROUP_VARIABLE, NODE_VARIABLE, "NOTIFY_SOCKET"):
        if manager := os.environ.get(variable):
            return f"kvnode-stop/{zlib.crc32(os.fsencode(manager)):08x}"
    return None


async def wait_for_turn(stage: Stage) -> None:
    """Wait until the programs of higher stages have ended, or turn out to keep running."""
    names = _sockets_above(stage)
    if not names:
        return
    with anyio.move_on_after((max(Stage) - stage) * STAGE_S) as limit:
        async with anyio.create_task_group() as tasks:
            for name in names:
                tasks.start_soon(_wait_for_hangup, name)
    if limit.cancelled_caught:
        log.warning("stopping now, although a program that may need this one has not ended")


def _sockets_above(stage: Stage) -> set[str]:
    prefix = _prefix()
    if prefix is None:
        return set()
    try:
        table = _SOCKETS.read_text(encoding="ascii", errors="replace")
    except OSError:
        return set()
    return {name for name, number in re.findall(rf"@({prefix}/(\d)/\w+)", table) if int(number) > stage}


async def _wait_for_hangup(name: str) -> None:
    with suppress(OSError), socket.socket(socket.AF_UNIX) as connection:
        connection.setblocking(False)
        connection.connect(f"\0{name}")
        await anyio.wait_readable(connection)


class Turn:
    """A program's place in the order."""

    def __init__(self, stage: Stage) -> None:
        self._stage: Final = stage
        self.is_stopping = False
        self._places: Final = anyio.Semaphore(MAX_WAITING)

    async def wait(self) -> None:
        """Note that this program is to stop, and wait until it may."""
        self.is_stopping = True
        await wait_for_turn(self._stage)

    @asynccontextmanager
    async def held(self) -> AsyncIterator[None]:
        """Make the lower stages wait for the end of the block, if they stop together with this program."""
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
            for _ in range(_STEPS):  # a stall of this process, which delays its signal too, counts as one step
                await anyio.sleep(SPREAD_S / _STEPS)
            if self.is_stopping:
                await anyio.sleep_forever()
        self._places.release()
