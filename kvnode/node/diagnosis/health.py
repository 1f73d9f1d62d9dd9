"""Health, readiness and metrics over HTTP, for this machine only.

``GET /healthz`` returns 200 while the event loop is running. ``GET /readyz`` returns 200, or 503 with one line for each
reason why the node is not ready. ``GET /metrics`` returns Prometheus text format 0.0.4. The endpoints are read-only and
unauthenticated, so they are served on loopback only. The Host header is checked so that a web page cannot read the
responses through DNS rebinding.

h11 handles the HTTP protocol; this module feeds it bytes and enforces limits on everything.
"""

from __future__ import annotations

import logging
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass
from ipaddress import ip_address
from typing import Final

import anyio
import h11
from anyio.abc import ByteStream, SocketAttribute, TaskStatus

from kvnode.data.text.prometheus import CONTENT_TYPE, Metric, render
from kvnode.transport.address import Address

MAX_CONNECTIONS: Final = 32
MAX_HEADER_BYTES: Final = 8_192
MAX_REQUESTS: Final = 1_000
"""The number of requests after which a connection is closed."""
REQUEST_TIMEOUT_S: Final = 5.0
"""The time that a client has to send a complete request, and separately to read the response."""
_READ_BYTES: Final = 4_096

log = logging.getLogger(__name__)


@dataclass(frozen=True, slots=True)
class Probes:
    """Callbacks that report the node's state. Both run on the event loop and must not block it.

    `not_ready` returns one line per reason not to use this node, and no lines if it is ready.
    """

    not_ready: Callable[[], Sequence[str]]
    metrics: Callable[[], Awaitable[Sequence[Metric]]]


@dataclass(frozen=True, slots=True)
class _Answer:
    status: int
    body: bytes
    content_type: str = "text/plain; charset=utf-8"
    headers: tuple[tuple[str, str], ...] = ()


async def serve_health(
    address: Address, probes: Probes, *, task_status: TaskStatus[int] = anyio.TASK_STATUS_IGNORED
) -> None:
    """Serve until cancelled, reporting the port on startup.

    Raises ValueError for a non-loopback address, and OSError if the address cannot be bound.
    """
    if not address.is_loopback or address.kind != "tcp":
        raise ValueError(f"health is served on loopback addresses only, not on {address}")
    server = _Server(probes)
    async with await anyio.create_tcp_listener(local_host=address.host, local_port=address.port) as listener:
        task_status.started(listener.extra(SocketAttribute.local_port))
        await listener.serve(server.serve)


class _Server:
    def __init__(self, probes: Probes) -> None:
        self._probes = probes
        self._connections = 0

    async def serve(self, stream: ByteStream) -> None:
        """Serve one connection until it closes. Never raises, so that a bad client cannot affect the node."""
        async with stream:
            if self._connections >= MAX_CONNECTIONS:
                return
            self._connections += 1
            try:
                await self._converse(stream)
            except (h11.ProtocolError, TimeoutError, OSError, anyio.BrokenResourceError, anyio.ClosedResourceError):
                pass
            finally:
                self._connections -= 1

    async def _converse(self, stream: ByteStream) -> None:
        connection = h11.Connection(h11.SERVER, max_incomplete_event_size=MAX_HEADER_BYTES)
        for _ in range(MAX_REQUESTS):
            try:
                with anyio.fail_after(REQUEST_TIMEOUT_S):
                    request = await _read_request(stream, connection)
            except h11.RemoteProtocolError as error:
                await _send(stream, connection, _Answer(error.error_status_hint, b"bad request\n"), close=True)
                return
            if request is None:
                return
            await _send(stream, connection, await self._answer(request), head=request.method == b"HEAD")
            if connection.our_state is not h11.DONE or connection.their_state is not h11.DONE:
                return
            connection.start_next_cycle()

    async def _answer(self, request: h11.Request) -> _Answer:
        if not _is_local(_header(request, b"host")):
            return _Answer(403, b"the Host header must name a loopback address\n")
        if request.method not in (b"GET", b"HEAD"):
            return _Answer(405, b"only GET and HEAD\n", headers=(("Allow", "GET, HEAD"),))
        path = request.target.partition(b"?")[0]
        try:
            return await self._page(path)
        except Exception:
            log.exception("health page failed", extra={"page": path.decode("ascii", "replace")})
            return _Answer(500, b"this page failed, see the node's log\n")

    async def _page(self, path: bytes) -> _Answer:
        if path == b"/healthz":
            return _Answer(200, b"ok\n")
        if path == b"/readyz":
            reasons = self._probes.not_ready()
            text = "".join(f"{reason}\n" for reason in reasons) or "ready\n"
            return _Answer(503 if reasons else 200, text.encode())
        if path == b"/metrics":
            return _Answer(200, render(await self._probes.metrics()).encode(), CONTENT_TYPE)
        return _Answer(404, b"not found; try /healthz, /readyz or /metrics\n")


async def _read_request(stream: ByteStream, connection: h11.Connection) -> h11.Request | None:
    """Read the next complete request, or return None if there isn't one. A request body is a protocol error."""
    request: h11.Request | None = None
    while True:
        event = connection.next_event()
        if event is h11.NEED_DATA:
            try:
                connection.receive_data(await stream.receive(_READ_BYTES))
            except anyio.EndOfStream:
                connection.receive_data(b"")
        elif isinstance(event, h11.Request):
            request = event
        elif isinstance(event, h11.EndOfMessage):
            return request
        elif isinstance(event, h11.Data):
            raise h11.RemoteProtocolError("a body", error_status_hint=413)
        else:
            return None


async def _send(
    stream: ByteStream, connection: h11.Connection, answer: _Answer, *, head: bool = False, close: bool = False
) -> None:
    headers = [
        ("Content-Type", answer.content_type),
        ("Content-Length", str(len(answer.body))),
        ("Cache-Control", "no-store"),
        ("X-Content-Type-Options", "nosniff"),
        *answer.headers,
    ]
    if close:
        headers.append(("Connection", "close"))
    data = connection.send(h11.Response(status_code=answer.status, headers=headers))
    if not head:
        data = (data or b"") + (connection.send(h11.Data(data=answer.body)) or b"")
    data = (data or b"") + (connection.send(h11.EndOfMessage()) or b"")
    with anyio.fail_after(REQUEST_TIMEOUT_S):
        await stream.send(data)


def _header(request: h11.Request, name: bytes) -> str:
    return next((value.decode("latin-1") for key, value in request.headers if key == name), "")


def _is_local(host: str) -> bool:
    """Return whether a Host header names a loopback address. HTTP/1.0 omits the header."""
    name = host.partition("]")[0][1:] if host.startswith("[") else host.partition(":")[0]
    if name.lower() in ("", "localhost"):
        return True
    try:
        return ip_address(name).is_loopback
    except ValueError:
        return False
