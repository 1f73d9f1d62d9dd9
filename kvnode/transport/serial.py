"""Connections over serial lines. Each session of the link layer is one connection, and both ends may dial."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from typing import Any, Final

import anyio
import anyio.lowlevel

from kvsat.wire.link import DOWN

from .address import Address
from .base import MAX_CONNECTIONS, Handler, handle, running
from .connection import Connection, DialFailed, ListenFailed
from .serial_line import SerialLine
from .serial_port import PortError

DIAL_TIMEOUT_S: Final = 3.0
MAX_UNREAD_BYTES: Final = 256 * 1024
"""The amount of unread input at which the line pauses."""


class SerialConnection(Connection):
    """The session that has just begun on `line`, as a byte stream."""

    def __init__(self, line: SerialLine) -> None:
        super().__init__(str(line.address))
        self._line: Final = line
        self._session: Final = line.link.session
        self._leads: Final = line.link.leads
        self._inbox: Final = bytearray()
        self._outbox: Final = bytearray()
        self._unreported = 0
        """Bytes taken from the queue that still count as queued."""
        self._lost = ""
        """Why the session has ended. The connection closes once the inbox has been read."""

    @property
    def bytes_per_s(self) -> int:
        """See :attr:`Connection.bytes_per_s`."""
        return self._line.address.line.baud // 10

    @property
    def leads(self) -> bool:
        """See :attr:`Connection.leads`."""
        return self._leads

    def attribute(self, key: Any) -> None:
        """A serial line has no socket attributes."""

    async def run(self) -> None:
        """Drive the line until the session ends."""
        line = self._line
        try:
            while not self.why and self._read():
                self._write()
                await line.sleep()
        except PortError as error:
            self._lost = str(error)
        finally:
            if line.link.session is self._session:
                with suppress(PortError):
                    line.port.write(line.link.close(line.now))
            self._finish = True
            self._written(self._bytes)
            if not (self._lost and self._inbox):
                self.close(self._lost or "closed here")
                self._ended()

    def _read(self) -> bool:
        """Move input to the inbox. Return whether the session is still up."""
        line, received = self._line, self._line.link.received
        line.link.paused = len(self._inbox) >= MAX_UNREAD_BYTES
        line.read()
        while line.events:
            kind, data = line.events.popleft()
            if kind == DOWN:
                self._lost = data.decode()
                return False
            self._inbox.extend(data)
        if line.link.received != received and self.on_activity is not None:
            self.on_activity()
        if self._inbox or self._finish:
            self._note_drained()
        return True

    def _write(self) -> None:
        """Feed the link one frame at a time, so that `queued_bytes` is the true backlog."""
        link, outbox = self._line.link, self._outbox
        while True:
            room = link.room(self._line.now)
            while self._queue and len(outbox) < room:
                data = self._next_write()
                self._unreported += len(data)
                outbox.extend(data if self._codec is None else self._codec.cipher(data))
            if room and self._unreported > len(outbox):  # the previous frame is almost sent
                self._written(self._unreported - len(outbox))
                self._unreported = len(outbox)
            if room and outbox:
                link.send(0, bytes(outbox[:room]))
                del outbox[:room]
            if not self._line.write_frame():
                break
        self._idle = True

    def _output(self) -> None:
        self._line.wake()

    async def _input(self) -> bytes:
        await anyio.lowlevel.checkpoint()
        while not self.why:
            if self._inbox:
                data = bytes(self._inbox)
                self._inbox.clear()
                if plain := data if self._codec is None else self._codec.plain(data):
                    return plain
            elif self._lost:
                self.close(self._lost)
            else:
                await self._change()
        return b""

    async def _send_eof(self) -> None:
        while self._session and not (self._session.sender.flushed() or self.why or self._lost):
            await self._change()

    async def _end_output(self) -> None:
        """The other end has everything once it is acknowledged, so there is no need to wait for its close."""
        await self._send_eof()

    def _shut(self) -> None:
        self._line.wake()


class SerialTransport:
    """Dials and listens on serial ports. A dialled port stays open until it fails or :meth:`close` is called."""

    def __init__(self, *, dial_timeout_s: float = DIAL_TIMEOUT_S) -> None:
        self._dial_timeout_s: Final = dial_timeout_s
        self._idle: Final[dict[Address, SerialLine]] = {}

    @asynccontextmanager
    async def dial(self, address: Address) -> AsyncIterator[Connection]:
        """See :meth:`Transport.dial`."""
        line = self._idle.pop(address, None)
        try:
            if line is not None and line.key_changed():
                line.port.close()
                line = None
            line = line or SerialLine(address)
            if trouble := await line.connect(self._dial_timeout_s):
                raise DialFailed(f"{address}: {trouble}")
            async with running(SerialConnection(line)) as connection:
                yield connection
        except PortError as error:
            if line is not None:
                line.port.close()
                line = None
            raise DialFailed(f"{address}: {error}") from error
        finally:
            if line is not None:
                self._idle[address] = line

    async def listen(self, address: Address) -> SerialListener:
        """See :meth:`Transport.listen`."""
        try:
            return SerialListener(SerialLine(address))
        except PortError as error:
            raise ListenFailed(f"{address}: {error}") from error

    def close(self) -> None:
        """Release the ports that have no connection."""
        while self._idle:
            self._idle.popitem()[1].port.close()


class SerialListener:
    """Serves the sessions of one line, one after the other."""

    def __init__(self, line: SerialLine) -> None:
        self.address: Final = line.address
        self._line: Final = line
        self._scope: Final = anyio.CancelScope()
        self._serving: Final = anyio.Lock()

    async def serve(self, handler: Handler, *, max_connections: int = MAX_CONNECTIONS) -> None:
        """See :meth:`Listener.serve`. Raises PortError if the port fails."""
        with self._scope:
            async with self._serving:
                while True:
                    if await self._line.connect(DIAL_TIMEOUT_S) is None:
                        await handle(SerialConnection(self._line), handler)

    async def aclose(self) -> None:
        """End the current connection and release the port."""
        self._scope.cancel()
        async with self._serving:
            self._line.port.close()
