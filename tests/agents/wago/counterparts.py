"""The simulated controller: on loopback in a thread, or in memory with a cable that can be pulled."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import anyio
from anyio.abc import ByteStream, TaskGroup, TaskStatus
from anyio.from_thread import BlockingPortal, start_blocking_portal
from anyio.streams.stapled import StapledObjectStream

from kvagents.wago.simulated.daemon import Bit, Daemon
from kvagents.wago.simulated.server import DaemonServer


class Listening:
    """A controller on a port of its own."""

    def __init__(self, portal: BlockingPortal) -> None:
        self._portal = portal
        self.daemon = Daemon()
        self._server = portal.call(DaemonServer, self.daemon)
        self._port = 0
        self.start()
        self.host = f"127.0.0.1:{self._port}"

    def start(self) -> None:
        self._task, (self._scope, self._port) = self._portal.start_task(self._listen)

    def stop(self) -> None:
        """Returns when the port is closed."""
        self._portal.call(self._scope.cancel)
        self._task.result()

    async def _listen(self, *, task_status: TaskStatus[tuple[anyio.CancelScope, int]]) -> None:
        async with anyio.create_task_group() as tasks:
            port = await tasks.start(self._server.listen, "127.0.0.1", self._port)
            task_status.started((tasks.cancel_scope, port))

    def power_on(self, levels: dict[Bit, bool]) -> None:
        """Restart the controller, with these levels at its inputs."""
        self.stop()
        self.daemon = self._server.daemon = Daemon()
        self.daemon.levels.update(levels)
        self.start()

    def set(self, bit: Bit, level: bool) -> None:
        self._portal.call(self._server.set, bit, level)


@contextmanager
def listening() -> Iterator[Listening]:
    with start_blocking_portal() as portal:
        controller = Listening(portal)
        yield controller
        controller.stop()


class Cable(ByteStream):
    """The client's end of a connection. Once it is pulled, nothing passes, not even the close."""

    def __init__(self) -> None:
        up, down = (anyio.create_memory_object_stream[bytes](100_000) for _ in range(2))
        self.near, self.far = StapledObjectStream(up[0], down[1]), StapledObjectStream(down[0], up[1])
        self.is_pulled = False

    async def send(self, item: bytes) -> None:
        if not self.is_pulled:
            await self.near.send(item)

    async def receive(self, max_bytes: int = 0) -> bytes:
        while True:
            data = await self.near.receive()
            if not self.is_pulled:
                return data

    async def aclose(self) -> None:
        if not self.is_pulled:
            await self.near.aclose()

    send_eof = aclose


class Rack(DaemonServer):
    """A controller for virtual time; `dial` replaces the client's."""

    def __init__(self, tasks: TaskGroup) -> None:
        super().__init__(Daemon())
        self._tasks = tasks
        self._cables: list[Cable] = []
        self.is_plugged = True
        tasks.start_soon(self.run_timers)

    async def dial(self, host: str, timeout_s: float) -> Any:
        if not self.is_plugged:
            await anyio.sleep(timeout_s)
            raise TimeoutError
        self._cables.append(cable := Cable())
        self._tasks.start_soon(self.serve, cable.far)
        return cable

    def unplug(self) -> None:
        self.is_plugged = False
        for cable in self._cables:
            cable.is_pulled = True

    async def hang_up(self) -> None:
        for cable in self._cables:
            await cable.near.send_eof()

    async def reboot(self) -> None:
        self.daemon = Daemon()
        await self.hang_up()

    async def aclose(self) -> None:
        for cable in self._cables:
            await cable.near.aclose()

    def timers(self) -> dict[int, tuple[float, ...]]:
        """The times of each running timer, shortest first."""
        return {number: tuple(sorted(m.times)) for number, m in self.daemon.monitors.items() if m.is_timer}
