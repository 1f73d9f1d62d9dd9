"""Listeners for clients: plain, TLS, WebSocket, or WebSocket over TLS."""

from __future__ import annotations

import ssl
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any, Final

import anyio
from anyio import to_thread

from kvagents.framework import CannotServe
from kvagents.mqtt.codec import Reason
from kvagents.mqtt.session.drop import Drop
from kvnode.data.system.extras import install_command
from kvnode.model.dialling import host_in
from kvnode.transport.address import Address
from kvnode.transport.base import MAX_CONNECTIONS, Handler, Listener
from kvnode.transport.connection import CLOSED_BY_PEER, Connection, ConnectionClosed, ListenFailed
from kvnode.transport.tcp import TcpTransport
from kvnode.transport.tls import TlsCodec, TlsListener

RENEWED_S: Final = 60.0
"""Interval between reloads of the certificate, which pick up renewals."""


@dataclass(frozen=True, slots=True)
class ListenAddress:
    """An address to listen on."""

    address: Address
    tls: bool = False
    websocket: bool = False


@dataclass(frozen=True, slots=True)
class Certificate:
    """The broker's certificate and key, and the CA for client certificates if those are required."""

    certfile: str
    keyfile: str | None = None
    cafile: str | None = None

    def context(self) -> ssl.SSLContext:
        """Create the TLS context. Raises CannotServe."""
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.minimum_version = ssl.TLSVersion.TLSv1_2  # small devices lack TLS 1.3
        self.load(context)
        if self.cafile is not None:
            try:
                context.load_verify_locations(self.cafile)
            except OSError as error:
                raise CannotServe(f"--cafile: {self.cafile}: {_plain(error)}") from None
            context.verify_mode = ssl.CERT_REQUIRED
        return context

    def reload(self, context: ssl.SSLContext) -> None:
        """Like :meth:`load`, but check the files first: a failed load leaves a context without a usable key."""
        self.load(ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER))
        self.load(context)

    def load(self, context: ssl.SSLContext) -> None:
        """Load the current contents of the files. Raises CannotServe."""
        try:
            context.load_cert_chain(self.certfile, self.keyfile, password=lambda: "")
        except (OSError, ValueError) as error:
            where = f"{self.certfile} and {self.keyfile}" if self.keyfile else self.certfile
            raise CannotServe(f"{where}: {_plain(error)}") from None


class HandshakeWatch:
    """A listener that reports the connections whose TLS or WebSocket handshake fails. It goes below those layers."""

    def __init__(self, inner: Listener, on_dropped: Callable[[Drop], None]) -> None:
        self._inner: Final = inner
        self._on_dropped: Final = on_dropped

    @property
    def address(self) -> Address:
        """The listening address."""
        return self._inner.address

    async def serve(self, handler: Handler, *, max_connections: int = MAX_CONNECTIONS) -> None:
        """Run `handler` for each connection. After a handshake, it ends the connection itself, and does not raise."""

        async def watch(connection: Connection) -> None:
            try:
                await handler(connection)
            except ConnectionClosed as error:
                if not is_ended_by_client(str(error)):
                    self._on_dropped(Drop("", connection.peer, Reason.PROTOCOL_ERROR, str(error)))
                return
            if not connection.why:
                self._on_dropped(Drop("", connection.peer, Reason.MAXIMUM_CONNECT_TIME, "the handshake timed out"))

        await self._inner.serve(watch, max_connections=max_connections)

    async def aclose(self) -> None:
        """Stop listening."""
        await self._inner.aclose()


def is_ended_by_client(why: str) -> bool:
    """Return True if a socket has closed for a reason that lies with the client or the network."""
    return why == CLOSED_BY_PEER or why.startswith("broken")


async def listen(
    places: Sequence[ListenAddress],
    context: ssl.SSLContext | None,
    *,
    any_page: bool,
    on_dropped: Callable[[Drop], None],
    on_full: Callable[[], None] = lambda: None,
) -> list[Listener]:
    """Open a listener for each place. Raises CannotServe."""
    listeners: list[Listener] = []
    try:
        for place in places:
            sockets = await TcpTransport().listen(place.address)
            sockets.on_full = on_full
            listener: Listener = sockets
            if place.tls or place.websocket:
                listener = HandshakeWatch(listener, on_dropped)
            if place.tls:
                assert context is not None
                listener = TlsListener(listener, context)
            if place.websocket:
                from .websocket import WebSocketListener

                listener = WebSocketListener(listener, any_page=any_page)
            listeners.append(listener)
    except (ListenFailed, ImportError) as error:
        for listener in listeners:
            await listener.aclose()
        missing = f"WebSockets need wsproto: {install_command('mqtt')}"
        raise CannotServe(missing if isinstance(error, ImportError) else str(error)) from None
    return listeners


async def renew(certificate: Certificate, context: ssl.SSLContext) -> None:
    """Reload the certificate periodically until cancelled. Only new connections are affected."""
    while True:
        await anyio.sleep(RENEWED_S)
        try:
            await to_thread.run_sync(certificate.reload, context)
        except CannotServe:
            continue  # the files may be half written; keep the old certificate


def _tls_of(connection: Connection) -> TlsCodec | None:
    codec: Any = connection.codec
    while codec is not None and not isinstance(codec, TlsCodec):
        codec = codec.below
    return codec if isinstance(codec, TlsCodec) else None


def is_overheard(connection: Connection) -> bool:
    """True if others can read what the client sends: it is on another machine and does not use TLS."""
    host = host_in(connection.peer)
    return _tls_of(connection) is None and bool(host) and not Address("tcp", host, 0).is_loopback


def certified_name(connection: Connection) -> str:
    """Return the common name in the client's certificate; empty if it presented none."""
    codec = _tls_of(connection)
    found: Any = codec.object.getpeercert() if codec is not None else None
    names = [value for part in (found or {}).get("subject", ()) for key, value in part if key == "commonName"]
    return str(names[0]) if names else ""


def _plain(error: Exception) -> str:
    reason = getattr(error, "reason", None) or getattr(error, "strerror", None)
    return str(reason or error).lower().replace("_", " ")
