"""A second listener, for phones, which an operator opens on the page of a server that listens only on its own machine.

It takes the next port, speaks HTTPS, and always asks for a login. A file in the server's folder keeps it open across
restarts, so nobody can open it through the tree.
"""

from __future__ import annotations

import logging
import platform
import socket
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Final

import anyio
import anyio.to_thread
from aiohttp import web
from anyio.abc import TaskGroup, TaskStatus

from kvagents.web.certificate import CertificateError, context_of
from kvagents.web.guard import Guard, name_of
from kvagents.web.problem import Problem
from kvagents.web.tls_site import listening_socket, serve_tls
from kvagents.web.visitors import Visitors
from kvnode.model.lan import host_for_phones

log: Final = logging.getLogger(__name__)

MARK: Final = "serves-phones"
CLOSING_S: Final = 1.0


class Phones:
    """The listener. `url` is its address while it is open. `build` makes an application from a guard."""

    def __init__(self, data: Path, visitors: Visitors, build: Callable[..., web.Application], tasks: TaskGroup) -> None:
        self.url: str | None = None
        self._data: Final = data
        self._mark: Final = anyio.Path(data, MARK)
        self._visitors: Final = visitors
        self._build: Final = build
        self._tasks: Final = tasks
        self._changing: Final = anyio.Lock()
        self._port = 0
        self._serving = anyio.CancelScope()

    async def resume(self, own_port: int) -> None:
        """Note the port of the server itself, and open the listener if it was open before."""
        self._port = own_port + 1
        if await self._mark.exists():
            try:
                await self.open()
            except Problem as problem:
                log.warning("%s", problem.detail)

    async def open(self) -> None:
        """Listen on the network. Raises Problem."""
        async with self._changing:
            if self.url is not None:
                return
            try:
                await self._tasks.start(self._serve)
                await self._mark.touch()
            except (OSError, CertificateError) as error:
                self._stop()
                raise Problem("unavailable", f"cannot listen for phones on port {self._port}: {error}") from None

    async def close(self) -> None:
        """Stop listening on the network."""
        async with self._changing:
            self._stop()
            await self._mark.unlink(missing_ok=True)

    def _stop(self) -> None:
        self.url = None
        self._serving.cancel()

    async def _serve(self, *, task_status: TaskStatus[None]) -> None:
        context = await anyio.to_thread.run_sync(partial(context_of, None, None, self._data, is_needed=True))
        assert context is not None
        self._visitors.require_login()
        here = platform.node()
        guard = Guard(any_address=True, names=frozenset(map(name_of, (here, f"{here}.local"))))
        app = self._build(guard=guard, is_https=True, phones=self)
        runner = web.AppRunner(app, access_log=None, shutdown_timeout=CLOSING_S, handler_cancellation=True)
        await runner.setup()
        assert runner.server is not None
        everywhere = "::" if socket.has_dualstack_ipv6() else "0.0.0.0"  # noqa: S104  # that is its purpose
        try:
            with anyio.CancelScope() as self._serving, listening_socket(everywhere, self._port) as listener:
                self.url = f"https://{host_for_phones()}:{self._port}/"
                task_status.started()
                await serve_tls(listener, runner.server, context)
        finally:
            with anyio.CancelScope(shield=True):
                await runner.cleanup()
