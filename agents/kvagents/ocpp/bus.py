"""The WebSocket server that wallboxes dial. Each must be configured, and must give its own password."""

from __future__ import annotations

import hmac
import ssl
from base64 import b64decode
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from typing import Final

import anyio
from aiohttp import web

from kvagents.framework import Failed, Link
from kvagents.ocpp.box import Box, Memory
from kvagents.ocpp.config import Charger
from kvagents.ocpp.messages import SUBPROTOCOL
from kvnode.client import Address
from kvnode.model.dialling import DIALLED

MAX_MESSAGE_BYTES: Final = 1 << 16
PING_S: Final = 30.0
CLOSE_S: Final = 0.5
RELOAD_S: Final = 3600.0


class Berth:
    """The place of one configured wallbox. It outlasts the connections, and the retries of the binding."""

    def __init__(self, charger: Charger, password: str, link: Link) -> None:
        self.charger: Final = charger
        self.password: Final = password
        self.link: Final = link
        self.box: Box | None = None
        self.arrived = anyio.Event()


class CentralSystem:
    """Admits wallboxes by the last part of the URL's path."""

    def __init__(self) -> None:
        self._berths: Final[dict[str, Berth]] = {}
        self._connections: Final[dict[str, anyio.CancelScope]] = {}
        self._dialled: Final[dict[str, str]] = {}
        self._memories: Final[dict[str, Memory]] = {}

    async def box(self, charger: Charger, password: str, link: Link) -> Box:
        """Admit a wallbox, and wait until it is connected."""
        before = self._berths.get(charger.id)
        berth = self._berths[charger.id] = Berth(charger, password, link)
        if before is not None and before.password == password:
            berth.box = before.box
        else:
            self.hang_up(charger.id)
        if berth.box is None:
            link.failed(charger.path, "unreachable", f"{charger.id} has not connected to {charger.listen}")
        while berth.box is None:
            berth.arrived = anyio.Event()
            await berth.arrived.wait()
        berth.box.charger = charger
        return berth.box

    def hang_up(self, id: str | None = None) -> None:
        """End the connection of one wallbox, or of all."""
        for name, scope in self._connections.items():
            if id in (None, name):
                scope.cancel()

    async def handle(self, request: web.BaseRequest) -> web.StreamResponse:
        """Serve one connection."""
        id = request.path.rstrip("/").rpartition("/")[2]
        berth = self._berths.get(id)
        if berth is None or not berth.link.is_configured or not _is_authorised(request, id, berth.password):
            if berth is not None and berth.box is None and berth.link.is_configured:
                message = f"{id} dials with a wrong or missing password; compare it with the secrets file"
                berth.link.failed(berth.charger.path, "secrets", message)
            return web.Response(status=401, headers={"WWW-Authenticate": 'Basic realm="ocpp"'})
        socket = web.WebSocketResponse(
            protocols=(SUBPROTOCOL,), heartbeat=PING_S, max_msg_size=MAX_MESSAGE_BYTES, timeout=CLOSE_S
        )
        if socket.can_prepare(request).protocol != SUBPROTOCOL:
            return web.Response(status=400, text=f"expected a WebSocket with the subprotocol {SUBPROTOCOL}\n")
        await socket.prepare(request)
        self._note_dialled(id, request, berth.link)
        await self._talk(Box(berth.charger, socket, self._memories.setdefault(id, Memory())))
        await socket.close()
        return socket

    def _note_dialled(self, id: str, request: web.BaseRequest, link: Link) -> None:
        """Say which address each wallbox dials. With that of one host, it would not follow the agent to another."""
        if link.roams and (own := request.get_extra_info("sockname")):
            self._dialled[id] = str(own[0]).removeprefix("::ffff:")
            link.facts(
                **{DIALLED: {name: at for name, at in self._dialled.items() if self._berths[name].link.is_configured}}
            )

    async def _talk(self, box: Box) -> None:
        self.hang_up(box.id)  # a box that dials again has lost its earlier connection
        self._berths[box.id].box = box
        self._berths[box.id].arrived.set()
        try:
            with anyio.CancelScope() as self._connections[box.id]:
                await box.peer.serve()
        finally:
            box.closed.set()
            if self._berths[box.id].box is box:
                self._berths[box.id].box = None


def _is_authorised(request: web.BaseRequest, id: str, password: str) -> bool:
    scheme, _, encoded = request.headers.get("Authorization", "").partition(" ")
    try:
        given = b64decode(encoded)
    except ValueError:
        return False
    keys = [password.encode()]
    with suppress(ValueError):  # OCPP 1.6 has the box decode its AuthorizationKey from hexadecimal
        keys.append(bytes.fromhex(password))
    return scheme.lower() == "basic" and any(hmac.compare_digest(given, f"{id}:".encode() + key) for key in keys if key)


def _tls_context(certfile: str, keyfile: str | None) -> ssl.SSLContext:
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    try:
        context.load_cert_chain(certfile, keyfile, password=lambda: "")  # never prompt
    except OSError as error:
        reason = (
            "expected a certificate and its key in PEM format" if isinstance(error, ssl.SSLError) else error.strerror
        )
        files = f"{certfile} and {keyfile}" if keyfile else certfile
        raise Failed("secrets", f"cannot use {files}: {reason}") from None
    return context


async def _follow_renewals(context: ssl.SSLContext, certfile: str, keyfile: str | None) -> None:
    while True:
        await anyio.sleep(RELOAD_S)
        with suppress(Failed, OSError):  # the files may be half written
            _tls_context(certfile, keyfile)
            context.load_cert_chain(certfile, keyfile, password=lambda: "")


@asynccontextmanager
async def serve(
    address: Address, certfile: str | None = None, keyfile: str | None = None
) -> AsyncIterator[CentralSystem]:
    """Listen until the block ends; with `certfile`, for TLS only. Raises :class:`Failed`."""
    if keyfile and not certfile:
        raise Failed("secrets", "keyfile needs a certfile")
    context = _tls_context(certfile, keyfile) if certfile else None
    server = CentralSystem()
    patience_s = 2 * CLOSE_S  # aiohttp logs a traceback if a handler ends just as this time is up
    runner = web.ServerRunner(web.Server(server.handle, access_log=None), shutdown_timeout=patience_s)
    await runner.setup()
    try:
        try:
            await web.TCPSite(runner, address.host, address.port, ssl_context=context).start()
        except OSError as error:
            raise Failed("unreachable", f"cannot listen on {address}: {error.strerror}") from None
        async with anyio.create_task_group() as tasks:
            if context is not None and certfile:
                tasks.start_soon(_follow_renewals, context, certfile, keyfile)
            yield server
            tasks.cancel_scope.cancel()
    finally:
        server.hang_up()
        with anyio.CancelScope(shield=True):
            await runner.cleanup()
