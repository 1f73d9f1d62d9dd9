"""MQTT over WebSocket (MQTT 5, section 6): subprotocol ``mqtt``, binary messages with arbitrary boundaries."""

from __future__ import annotations

from ipaddress import ip_address
from typing import Final
from urllib.parse import urlsplit

import anyio
from wsproto import ConnectionType, WSConnection
from wsproto.events import (
    AcceptConnection,
    BytesMessage,
    CloseConnection,
    Ping,
    RejectConnection,
    Request,
    TextMessage,
)
from wsproto.utilities import ProtocolError

from kvnode.transport.address import Address
from kvnode.transport.base import MAX_CONNECTIONS, Handler, Listener
from kvnode.transport.connection import CLOSED_BY_PEER, Codec, Connection, ConnectionClosed

SUBPROTOCOL: Final = "mqtt"
REQUEST_BYTES: Final = 16_384
HANDSHAKE_S: Final = 10.0


class WebSocketCodec(Codec):
    """One end of a WebSocket after its handshake, over TLS or not."""

    def __init__(self, connection: Connection, socket: WSConnection, response: bytes) -> None:
        self._connection: Final = connection
        self._socket: Final = socket
        self.below: Final = connection.codec
        """The TLS codec, if any."""
        self._response = response
        """The handshake response, until it has been sent."""
        self._pong = b""
        """The unsent answer to the latest ping. Earlier pings need none (RFC 6455, section 5.5.3)."""

    def plain(self, data: bytes) -> bytes:
        """See :meth:`Codec.plain`."""
        if self.below is not None:
            data = self.below.plain(data)
        if not data:
            return b""
        parts: list[bytes] = []
        try:
            self._socket.receive_data(data)
            for event in self._socket.events():
                if isinstance(event, BytesMessage):
                    parts.append(bytes(event.data))
                elif isinstance(event, Ping):
                    self._pong = self._socket.send(event.response())
                elif isinstance(event, CloseConnection):
                    raise OSError(CLOSED_BY_PEER)
                elif isinstance(event, TextMessage):
                    raise OSError("text on a WebSocket")
        except ProtocolError as error:
            raise OSError(f"WebSocket: {error}") from None
        if self._pong and not self._connection.queued_frames:
            self._connection.queue(b"")
        return b"".join(parts)

    def cipher(self, data: bytes) -> bytes:
        """See :meth:`Codec.cipher`."""
        out = self._response + self._pong
        self._response = self._pong = b""
        if data:
            out += self._socket.send(BytesMessage(data=data))
        return out if self.below is None else self.below.cipher(out)


async def start_websocket(connection: Connection, *, any_page: bool) -> None:
    """Perform the WebSocket handshake. Cross-origin requests need `any_page`. Raises ConnectionClosed."""
    socket = WSConnection(ConnectionType.SERVER)
    size, request = 0, None
    while request is None:
        data = await connection.receive()
        size += len(data)
        try:
            socket.receive_data(data)
            request = next((event for event in socket.events() if isinstance(event, Request)), None)
        except ProtocolError as error:
            connection.close(f"invalid WebSocket handshake: {error}")
        if size > REQUEST_BYTES:
            connection.close("invalid WebSocket handshake: the request is too long")
        if connection.why:
            raise ConnectionClosed(connection.why)
    if SUBPROTOCOL not in request.subprotocols:
        await _reject(connection, socket, 400, "the WebSocket's subprotocol is not mqtt")
    origin = dict(request.extra_headers).get(b"origin", b"").decode("latin-1")
    if not any_page and not is_own_page(origin, request.host):
        await _reject(connection, socket, 403, "cross-origin WebSocket request")
    await connection.drained(0)
    # Install the codec before the response leaves. A frame that arrived in between would be decrypted twice.
    connection.protect(WebSocketCodec(connection, socket, socket.send(AcceptConnection(subprotocol=SUBPROTOCOL))))
    await connection.send(b"")


async def _reject(connection: Connection, socket: WSConnection, status: int, why: str) -> None:
    await connection.send(socket.send(RejectConnection(status_code=status)))
    await connection.finish(why)
    raise ConnectionClosed(why)


def is_own_page(origin: str, host: str) -> bool:
    """Return True if a request is not from a web page, or is from a same-host page at a non-redirectable address.

    Without this check, any page open in a browser could talk to a broker that requires no login.
    """
    if not origin:
        return True
    try:
        name = urlsplit(f"//{host}").hostname
        if name is None or urlsplit(origin).hostname != name:
            return False
        return name == "localhost" or bool(ip_address(name))
    except ValueError:
        return False


class WebSocketListener:
    """See :class:`~kvnode.transport.base.Listener`."""

    def __init__(self, inner: Listener, *, any_page: bool) -> None:
        self._inner: Final = inner
        self._any_page: Final = any_page

    @property
    def address(self) -> Address:
        """The listening address."""
        return self._inner.address

    async def serve(self, handler: Handler, *, max_connections: int = MAX_CONNECTIONS) -> None:
        """Run `handler` for each WebSocket."""

        async def greet(connection: Connection) -> None:
            with anyio.move_on_after(HANDSHAKE_S) as limit:
                await start_websocket(connection, any_page=self._any_page)
            if not limit.cancelled_caught:
                await handler(connection)

        await self._inner.serve(greet, max_connections=max_connections)

    async def aclose(self) -> None:
        """Stop listening."""
        await self._inner.aclose()
