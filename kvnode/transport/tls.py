"""TLS inside a connection: a codec between the frames and the socket, the same on every event loop.

A connection can be upgraded to TLS before the first frame: :func:`start_tls` does the handshake over the raw bytes and
installs the codec. OpenSSL works on memory buffers here, so the event loop's own TLS support is not used.
"""

from __future__ import annotations

import ssl
from typing import Final

import anyio

from .address import Address
from .base import MAX_CONNECTIONS, Handler, Listener
from .connection import Codec, Connection, ConnectionClosed

FIRST_BYTE: Final = 0x16
"""The first byte of a TLS connection. An unencrypted one starts with 0, the high byte of its first frame's length."""
RECORD_BYTES: Final = 16 * 1024
"""The maximum size of a TLS record, and therefore of one read."""
HANDSHAKE_TIMEOUT_S: Final = 10.0
HANDSHAKE_FAILURE: Final = bytes.fromhex("15 0303 0002 02 28")
"""The fatal alert ``handshake_failure`` as a record, for a listener that cannot speak TLS (RFC 8446, section 6)."""


class TlsFailed(ConnectionClosed):
    """The handshake failed. The text is one line."""


class TlsCodec(Codec):
    """One end of an encrypted connection."""

    def __init__(self, context: ssl.SSLContext, *, server: bool) -> None:
        self._incoming: Final = ssl.MemoryBIO()
        self._outgoing: Final = ssl.MemoryBIO()
        self.object: Final = context.wrap_bio(self._incoming, self._outgoing, server_side=server)

    def plain(self, data: bytes) -> bytes:
        """See :meth:`Codec.plain`."""
        incoming, read = self._incoming, self.object.read
        incoming.write(data)
        parts: list[bytes] = []
        try:
            while part := read(RECORD_BYTES):
                parts.append(part)
                if not incoming.pending:  # avoid SSLWantReadError, which costs more than all the rest
                    break
        except ssl.SSLWantReadError:
            pass
        except ssl.SSLError as error:
            raise OSError(f"TLS: {_plain(error)}") from None
        return parts[0] if len(parts) == 1 else b"".join(parts)

    def cipher(self, data: bytes) -> bytes:
        """See :meth:`Codec.cipher`."""
        self.object.write(data)
        return self._outgoing.read()

    def handshake(self, data: bytes) -> tuple[bytes, bool]:
        """Process handshake input. Return the bytes to send and whether the handshake is complete.

        Raises :class:`TlsFailed`.
        """
        self._incoming.write(data)
        done = True
        try:
            self.object.do_handshake()
        except ssl.SSLWantReadError:
            done = False
        except ssl.SSLError as error:
            raise TlsFailed(f"TLS: {_plain(error)}") from None
        return self._outgoing.read(), done

    def alert(self) -> bytes:
        """Return the alert that tells the other side why the handshake has failed, if there is one."""
        return self._outgoing.read()


async def start_tls(
    connection: Connection, context: ssl.SSLContext, *, server: bool, first: bytes = b""
) -> ssl.SSLObject:
    """Encrypt a connection on which no frame was sent yet; `first` is the data already received. Raises
    :class:`TlsFailed`, or ConnectionClosed. The caller must apply a timeout.
    """
    codec = TlsCodec(context, server=server)
    data = first
    while True:
        try:
            answer, done = codec.handshake(data)
        except TlsFailed as error:
            if alert := codec.alert():
                connection.queue(alert)
            await connection.finish(str(error))
            raise
        if answer:
            await connection.send(answer)
        if done:
            break
        data = await connection.receive()
    await connection.drained(0)  # queued handshake bytes must not pass through the codec
    connection.protect(codec)
    return codec.object


class TlsListener:
    """See :class:`~.base.Listener`."""

    def __init__(self, inner: Listener, context: ssl.SSLContext) -> None:
        self._inner: Final = inner
        self._context: Final = context

    @property
    def address(self) -> Address:
        """The listening address."""
        return self._inner.address

    async def serve(self, handler: Handler, *, max_connections: int = MAX_CONNECTIONS) -> None:
        """Run `handler` for each connection that completes the handshake."""

        async def greet(connection: Connection) -> None:
            with anyio.move_on_after(HANDSHAKE_TIMEOUT_S) as limit:
                await start_tls(connection, self._context, server=True)
            if not limit.cancelled_caught:
                await handler(connection)

        await self._inner.serve(greet, max_connections=max_connections)

    async def aclose(self) -> None:
        """Stop listening."""
        await self._inner.aclose()


def _plain(error: ssl.SSLError) -> str:
    """Return OpenSSL's reason as readable text."""
    if isinstance(error, ssl.SSLCertVerificationError):
        return f"the certificate is not accepted: {error.verify_message}"
    reason = getattr(error, "reason", None)
    return str(reason).lower().replace("_", " ") if reason else str(error)
