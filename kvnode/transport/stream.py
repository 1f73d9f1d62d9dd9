"""Connections over any anyio byte stream."""

from __future__ import annotations

from typing import Any, Final

import anyio
from anyio.abc import ByteStream

from kvnode.data.system.streams import send_eof

from .connection import BROKEN, MAX_QUEUED_BYTES, Connection, reason

RECEIVE_BYTES: Final = 256 * 1024
ABORT_TIMEOUT_S: Final = 1.0


class StreamConnection(Connection):
    """A connection over any anyio byte stream, with a writer task."""

    __slots__ = ("_scope", "_wake", "stream")

    def __init__(self, stream: ByteStream, peer: str, *, max_queued_bytes: int = MAX_QUEUED_BYTES) -> None:
        super().__init__(peer, max_queued_bytes=max_queued_bytes)
        self.stream: Final = stream
        self._idle = False
        self._wake = anyio.Event()
        self._scope = anyio.CancelScope()

    def attribute(self, key: Any) -> Any:
        """See :meth:`Connection.attribute`."""
        return self.stream.extra(key, None)

    async def run(self) -> None:
        """See :meth:`Connection.run`: the writer."""
        try:
            with self._scope:
                await self._write_all()
        except BROKEN as broken:
            self.close(reason(broken))
        finally:
            self._ended()
            with anyio.move_on_after(ABORT_TIMEOUT_S, shield=True):
                await self.stream.aclose()

    async def _write_all(self) -> None:
        while not self.why:
            if not self._queue:
                self._wake = anyio.Event()
                self._idle = True
                await self._wake.wait()
                self._idle = False
                continue
            data = self._next_write()
            await self.stream.send(data if self._codec is None else self._codec.cipher(data))
            self._written(len(data))

    def _output(self) -> None:
        self._wake.set()

    async def _input(self) -> bytes:
        try:
            data = await self.stream.receive(RECEIVE_BYTES)
            while self._codec is not None and not (plain := self._codec.plain(data)):
                data = await self.stream.receive(RECEIVE_BYTES)
        except anyio.EndOfStream:
            return b""
        return data if self._codec is None else plain

    async def _send_eof(self) -> None:
        await send_eof(self.stream)

    def _shut(self) -> None:
        self._scope.cancel()
