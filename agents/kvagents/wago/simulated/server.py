"""Runs the simulated daemon in real time and serves it over TCP."""

from __future__ import annotations

from contextlib import suppress
from typing import Final

import anyio
from anyio.abc import AnyByteStream, ObjectReceiveStream, SocketAttribute, TaskStatus
from anyio.streams.buffered import BufferedByteReceiveStream

from kvagents.wago.protocol import MAX_LINE
from kvagents.wago.simulated.daemon import Bit, Daemon

MAX_UNSENT: Final = 100_000
"""A client that falls this many lines behind is disconnected."""


class DaemonServer:
    """Serves a :class:`Daemon`."""

    def __init__(self, daemon: Daemon) -> None:
        self.daemon = daemon
        self._sleep = anyio.CancelScope()

    def set(self, bit: Bit, level: bool) -> None:
        """Apply a voltage to an input."""
        self._catch_up()
        self.daemon.set(bit, level)

    async def listen(self, host: str, port: int, *, task_status: TaskStatus[int] = anyio.TASK_STATUS_IGNORED) -> None:
        """Serve on a TCP port until cancelled; reports the port once it is open."""
        listener = await anyio.create_tcp_listener(local_host=host, local_port=port)
        async with listener, anyio.create_task_group() as tasks:
            tasks.start_soon(self.run_timers)
            task_status.started(listener.extra(SocketAttribute.local_port))
            await listener.serve(self.serve)

    async def run_timers(self) -> None:
        """Fire the daemon's timers until cancelled."""
        while True:
            self.daemon.advance(anyio.current_time())
            with anyio.CancelScope(deadline=self.daemon.next_due) as self._sleep:
                await anyio.sleep_forever()

    async def serve(self, stream: AnyByteStream) -> None:
        """Talk to one client."""
        outbox, unsent = anyio.create_memory_object_stream[str](MAX_UNSENT)
        reader = BufferedByteReceiveStream(stream)

        def client(line: str) -> None:
            try:
                outbox.send_nowait(line)
            except anyio.WouldBlock:
                tasks.cancel_scope.cancel()

        async with stream, unsent, anyio.create_task_group() as tasks:
            tasks.start_soon(_send, unsent, stream)
            client("* WAGO ready.")
            with outbox, suppress(anyio.IncompleteRead, anyio.DelimiterNotFound, anyio.BrokenResourceError):
                try:
                    line = ""
                    while line != "D-":
                        line = (await reader.receive_until(b"\n", MAX_LINE)).decode(errors="replace").rstrip()
                        self._catch_up()
                        self.daemon.execute(client, line)
                finally:
                    self.daemon.disconnect(client)

    def _catch_up(self) -> None:
        self.daemon.advance(anyio.current_time())
        self._sleep.cancel()


async def _send(lines: ObjectReceiveStream[str], stream: AnyByteStream) -> None:
    with suppress(anyio.BrokenResourceError):
        async for line in lines:
            await stream.send(f"{line}\n".encode())
