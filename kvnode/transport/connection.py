"""The connection logic shared by all transports.

A :class:`Connection` wraps a byte stream. All output passes one writer, which joins whatever was queued since it
last woke into one write; that is where most of the throughput comes from, and it keeps a cancelled sender from
tearing a frame. Queueing is synchronous and bounded in bytes: a sender that outpaces the receiver sees False, or
waits in :meth:`Connection.drained`. A cancelled write closes the connection.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections import deque
from collections.abc import Callable
from typing import Any, Final

import anyio

MAX_QUEUED_BYTES: Final = 16 * 1024 * 1024
"""The limit on queued output. An empty queue accepts one frame of any size."""
CLOSED_BY_PEER: Final = "closed by the other side"
LOW_WATER_BYTES: Final = 256 * 1024
"""Below this a queue counts as drained."""
MAX_WRITE_BYTES: Final = 256 * 1024
"""Queued frames are joined up to this size."""
FLUSH_TIMEOUT_S: Final = 2.0
"""How long a graceful close waits for queued output to be sent."""
BROKEN: Final = (anyio.BrokenResourceError, anyio.ClosedResourceError, OSError)
"""The exceptions that streams raise for a broken or closed connection."""


class TransportError(Exception):
    """An error from the environment, such as no route or a refused or broken connection."""


class DialFailed(TransportError):
    """Connecting failed. The one-line message includes the address."""


class ListenFailed(TransportError):
    """Listening failed. The one-line message includes the address."""


class ConnectionClosed(TransportError):
    """The connection was closed locally, closed by the other side, or broken. The message says which."""


class Codec(ABC):
    """A transformation between a connection's frames and the bytes on the wire; see :mod:`.tls`."""

    @abstractmethod
    def plain(self, data: bytes) -> bytes:
        """Decode a received chunk. The result may be empty. Raises OSError for invalid input."""

    @abstractmethod
    def cipher(self, data: bytes) -> bytes:
        """Encode data for sending."""


class Connection(ABC):
    """A connection. Output is sent only inside :func:`running`; receive() and deliver() belong to one task.

    `peer` is the other side's address as text, for logs and status. This base class provides the bounded queue,
    graceful shutdown and close reasons.
    """

    __slots__ = (
        "_bytes",
        "_codec",
        "_drained",
        "_finish",
        "_idle",
        "_max",
        "_queue",
        "_receiving",
        "_unread_first",
        "dialled",
        "on_activity",
        "peer",
        "why",
    )

    def __init__(self, peer: str, *, max_queued_bytes: int = MAX_QUEUED_BYTES) -> None:
        self.peer: Final = peer
        self.dialled = ""
        """For an accepted TCP connection, the local address at which it has arrived."""
        self.why = ""
        """Why the connection is closed; empty while it is open."""
        self.on_activity: Callable[[], None] | None = None
        """Called for signs of life below the byte stream, such as the acknowledgements of a serial line."""
        self._max = max_queued_bytes
        self._codec: Codec | None = None
        self._unread_first = b""
        self._queue: deque[bytes] = deque()
        self._bytes = 0
        self._idle = True
        """True if the writer must be woken (:meth:`_output`) when data is queued."""
        self._finish = False
        self._receiving = False
        self._drained: anyio.Event | None = None

    @property
    def bytes_per_s(self) -> int | None:
        """The bandwidth, if it is known and low, as on a serial line; None on a network."""
        return None

    @property
    def leads(self) -> bool:
        """True if this dialled connection takes the dialler's role. On a serial line both ends dial, and one leads."""
        return True

    # -- implemented by subclasses -----------------------------------------------------------------------------

    @abstractmethod
    def attribute(self, key: Any) -> Any:
        """Return a typed attribute of the underlying stream, such as an address or certificate, or None."""

    @abstractmethod
    async def run(self) -> None:
        """Run until :meth:`close` is called, then clean up."""

    @abstractmethod
    def _output(self) -> None:
        """Wake the idle writer for newly queued data. It must report when it is idle again."""

    @abstractmethod
    async def _input(self) -> bytes:
        """Read the next bytes; empty at EOF. Raises the errors in :data:`BROKEN`."""

    @abstractmethod
    async def _send_eof(self) -> None:
        """Signal the end of output."""

    @abstractmethod
    def _shut(self) -> None:
        """Shut down immediately. Idempotent."""

    @property
    def codec(self) -> Codec | None:
        """The installed codec, if any."""
        return self._codec

    def protect(self, codec: Codec) -> None:
        """Pass all further traffic through this codec. The queue must be empty, and no task may be receiving."""
        self._codec = codec
        try:
            self._unread_first += codec.plain(b"")  # data may have arrived with the end of the handshake
        except OSError as error:
            self.close(str(error))

    def unread(self, data: bytes) -> None:
        """Push received data back, so that it is read next."""
        self._unread_first = data + self._unread_first

    # -- shared logic ------------------------------------------------------------------------------------------

    @property
    def is_closed(self) -> bool:
        """True if nothing more can be sent or received."""
        return bool(self.why)

    @property
    def queued_bytes(self) -> int:
        """The number of queued bytes that the stream has not yet accepted."""
        return self._bytes

    @property
    def queued_frames(self) -> int:
        """The number of queued items not yet handed to the stream."""
        return len(self._queue)

    def queue(self, data: bytes) -> bool:
        """Queue one or more whole frames. Return False and queue nothing if the queue is full or closed."""
        held = self._bytes
        size = held + len(data)
        if self.why or self._finish or (size > self._max and held):
            return False
        self._queue.append(data)
        self._bytes = size
        if self._idle:
            self._idle = False
            self._output()
        return True

    async def send(self, data: bytes) -> None:
        """Queue whole frames, waiting for room. Raises ConnectionClosed. Returns before the bytes are sent."""
        while not self.queue(data):
            await self.drained(max(self._max - len(data), 0))

    async def drained(self, below: int = LOW_WATER_BYTES) -> None:
        """Wait until at most `below` bytes are queued. Raises ConnectionClosed."""
        while self._bytes > below and not self.why:
            await self._change()
        if self.why or self._finish:
            raise ConnectionClosed(self.why or "the connection is being closed")

    async def receive(self) -> bytes:
        """Receive at least one byte. Raises ConnectionClosed at EOF."""
        if self.why:
            raise ConnectionClosed(self.why)
        if self._unread_first:
            data, self._unread_first = self._unread_first, b""
            return data
        self._receiving = True
        try:
            data = await self._input()
            if data:
                return data
            self.close(CLOSED_BY_PEER)
        except BROKEN as err:
            self.close(reason(err))
        finally:
            self._receiving = False
        raise ConnectionClosed(self.why)

    async def deliver(self, take: Callable[[bytes], bool]) -> None:
        """Pass incoming chunks to `take` until it returns False. Any further input stays buffered.

        `take` must not block, and its exceptions propagate. Raises ConnectionClosed at EOF.
        """
        while take(await self.receive()):
            pass

    def cork(self) -> None:  # noqa: B027  # optional for subclasses
        """Announce that :meth:`push` follows before the next await, so that queueing need not wake the writer."""

    def push(self) -> None:  # noqa: B027  # optional for subclasses
        """Send queued data now if that is possible without blocking. Otherwise it is sent shortly."""

    def close(self, why: str = "closed here") -> None:
        """Close immediately, dropping queued data. Idempotent; the first reason is kept."""
        if not self.why:
            self.why = why
        self._shut()
        self._note_drained()

    async def finish(self, why: str = "closed here") -> None:
        """Close gracefully, first flushing the queue for up to :data:`FLUSH_TIMEOUT_S`."""
        self._finish = True
        with anyio.move_on_after(FLUSH_TIMEOUT_S, shield=True):
            while self._bytes and not self.why:
                await self._change()
            if not self.why:
                await self._end_output()
        self.close(why)

    async def _end_output(self) -> None:
        """Send EOF and let the other side read to the end: closing a socket with unread input
        would reset it and could destroy data in flight.
        """
        try:
            await self._send_eof()
            with anyio.move_on_after(FLUSH_TIMEOUT_S / 4):
                while self._receiving:  # another task is reading, and will see the EOF
                    await self._change()
                while not self.why and await self._input():
                    pass
        except BROKEN:
            return

    async def _change(self) -> None:
        """Wait until the queue has become short, or the connection is closed."""
        if self._drained is None:
            self._drained = anyio.Event()
        await self._drained.wait()

    def _next_write(self) -> bytes:
        """Join queued data into one write, up to :data:`MAX_WRITE_BYTES`."""
        queue = self._queue
        first = queue.popleft()
        if not queue:
            return first
        parts = [first]
        size = len(first)
        while queue and size < MAX_WRITE_BYTES:
            part = queue.popleft()
            parts.append(part)
            size += len(part)
        return b"".join(parts)

    def _written(self, size: int) -> None:
        """Account for bytes that the stream has accepted."""
        self._bytes -= size
        if self._drained is not None:
            self._note_drained()

    def _note_drained(self) -> None:
        """Wake all tasks that are waiting for room."""
        if self._drained is not None:
            self._drained.set()
            self._drained = None

    def _ended(self) -> None:
        """Record that output has ended."""
        if not self.why:
            self.why = "closed here"
        self._queue.clear()
        self._bytes = 0
        self._note_drained()


def reason(err: BaseException) -> str:
    """Describe why a connection broke."""
    cause = err.__cause__ if isinstance(err.__cause__, OSError) else err
    if isinstance(cause, OSError):
        return f"broken: {cause.strerror or cause}"
    return "closed here" if isinstance(err, anyio.ClosedResourceError) else "broken"
