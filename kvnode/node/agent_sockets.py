"""Opens a Unix socket for each agent among a cluster's users, so that a new agent needs no restart of the node."""

from __future__ import annotations

import logging
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Final

import anyio

from kvnode.data.system.wakeup import Wakeup
from kvnode.security.rights import rights_of
from kvnode.security.statements import USER
from kvnode.transport.address import Address
from kvnode.transport.base import Listener
from kvnode.transport.connection import ListenFailed
from kvnode.transport.tcp import TcpTransport

from .config.model import EACH_AGENT, UserSocket
from .membership import Membership

_log: Final = logging.getLogger(__name__)


async def serve_each_agent(
    each: UserSocket, membership: Membership, serve: Callable[[Listener, str], Awaitable[None]]
) -> None:
    """Serve the sockets until cancelled. That of a removed user stays open, and admits nobody."""
    changed, served = Wakeup(), set[str]()
    membership.on_change(lambda _: changed.set())

    async def keep(user: str) -> None:
        path = Path(user.join(str(each.path).rsplit(EACH_AGENT, 1)))
        try:
            await anyio.to_thread.run_sync(_make_folder, path.parent)
            listener = await TcpTransport(socket_mode=each.mode).listen(Address("unix", path=str(path)))
        except (OSError, ListenFailed) as error:
            _log.warning("no socket for an agent", extra={"user": user, "why": str(error)})
            served.discard(user)
            return
        try:
            await serve(listener, user)
        finally:
            with anyio.CancelScope(shield=True):
                await listener.aclose()

    async with anyio.create_task_group() as tasks:
        while True:
            changed.clear()
            for user in _agents(membership) - served:
                served.add(user)
                tasks.start_soon(keep, user)
            await changed.wait()


def _agents(membership: Membership) -> set[str]:
    if membership.identity is None:
        return set()
    trust = membership.identity.trust
    return {user for user in trust.names(USER) if "/" not in user and rights_of(trust, user).is_agent}


def _make_folder(folder: Path) -> None:
    """The supervisor of a house opens the folder to the one user that may use the socket."""
    folder.mkdir(mode=0o700, exist_ok=True)
