"""The server for a node's client sessions (see :mod:`.session`)."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, Final

import anyio

from kvnode.codec import client_messages as p
from kvnode.codec.client import choose_protocol, framed
from kvnode.core.effects import Notify
from kvnode.core.messages import Event
from kvnode.core.peer_state import PeerState
from kvnode.data.text.plural import counted
from kvnode.data.text.prometheus import Metric
from kvnode.node.application import Application
from kvnode.node.diagnosis.metrics import metrics_of, reasons_not_ready
from kvnode.node.driver import Driver
from kvnode.node.logins import TooManyLogins
from kvnode.node.membership import OPERATOR, Caller, Membership
from kvnode.transport.connection import Connection
from kvnode.transport.frame_reader import Frames

from .admin import Inspector
from .limits import ClientLimits
from .resuming import has_peers
from .session import ClientSession
from .shared import Shared
from .streams import event_row


class ClientServer(Shared):
    """Serves clients from `driver`, with the checks of `application`."""

    def __init__(
        self,
        driver: Driver,
        application: Application,
        *,
        limits: ClientLimits | None = None,
        inspector: Inspector | None = None,
        membership: Membership | None = None,
    ) -> None:
        membership = membership or Membership(None, driver.replica.name, None)
        super().__init__(
            driver,
            application,
            limits=limits or ClientLimits(),
            inspector=inspector or Inspector(driver),
            membership=membership,
        )
        self._sessions: Final[dict[ClientSession, None]] = {}
        self._health: Final = application.health
        self._has_peers = has_peers(driver.replica)
        self.membership.on_change(lambda news: self._rights_changed())
        self._remove: Final = (
            driver.on_notify(self._notify),
            driver.on_system_notify(self._update_policy),
            driver.on_system_notify(self._update_peers),
            driver.on_deliver(self._deliver),
            driver.greetings.add(self._repeat_kept),
        )

    async def serve(
        self, connection: Connection, frames: Frames, hello: p.ClientHello, caller: Caller = OPERATOR
    ) -> str | None:
        """Serve an accepted connection whose first frame is a client's hello, until it closes.

        Return the reason if the client was refused.
        """
        if hello.auth is not None and self.membership.is_secured:
            try:
                caller = await self.membership.log_in(caller, hello.auth, connection.peer)
            except TooManyLogins:
                return await refuse(connection, "overloaded", "too many passwords are waiting to be checked; try again")
        if not caller.is_known:
            return await refuse(connection, "login_required", caller.refusal)
        frames.known()  # a client without a key is held to the greeting's frame size until it has logged in
        version = choose_protocol(hello.protocol_min, hello.protocol_max)
        if version is None:
            return await refuse(connection, "protocol_error", _no_common_version(hello))
        if len(self._sessions) >= self.limits.connections:
            full = f"this node already serves {counted(self.limits.connections, 'client')}"
            advice = "close some connections, or raise its limits.max_connections"
            return await refuse(connection, "limit", f"{full}: {advice}")
        async with anyio.create_task_group() as tasks:
            session = ClientSession(self, connection, frames, hello, tasks, caller)
            self._sessions[session] = None
            try:
                await session.run(version)
            finally:
                del self._sessions[session]
                session.close()
            tasks.cancel_scope.cancel()
        return None

    def _rights_changed(self) -> None:
        for session in list(self._sessions):
            session.rights_changed()

    def _update_policy(self, changes: Sequence[Notify]) -> None:
        if self.access.update(changes):
            for session in list(self._sessions):
                session.policy_changed(changes)

    def _update_peers(self, changes: Sequence[Notify]) -> None:
        if has_peers(self.driver.replica) != self._has_peers:
            self._has_peers = not self._has_peers
            for session in list(self._sessions):
                session.peers_changed()

    def close(self) -> None:
        """Unsubscribe from the driver."""
        for remove in self._remove:
            remove()

    def status(self) -> dict[str, Any]:
        """Return the node's status, including client statistics."""
        sessions = list(self._sessions)
        clients = {
            "connections": len(sessions),
            "streams": sum(s.stream_count for s in sessions),
            "watches": len(self.watches) + len(self.share_watches),
            "followed": len(self.followers) + len(self.share_followers),
        }
        plain = sorted({session.label for session in sessions if session.is_plain})
        status = self.driver.status() | {"clients": clients} | ({"plain_clients": plain} if plain else {})
        status |= self._health.status() | self.readers_ahead.status() | self.membership.status()
        if self.memory is not None:
            status["memory_full"] = self.memory.refusal()
        return status | {"ready": not reasons_not_ready(status)}

    async def metrics(self) -> list[Metric]:
        """Return the metrics of the node and of its application."""
        status = self.status()
        return [*metrics_of(status), *await self._health.metrics(status, self.encoder.absent)]

    def stale(self, key: bytes) -> None:
        """Handle an entry that has gone stale without changing."""
        self._notify((Notify(key, self.driver.replica.tree.get(key)),))

    def show_absent(self, statuses: Mapping[bytes, frozenset[str]]) -> None:
        """Set :attr:`RowEncoder.absent`, and notify the watchers of the statuses that now read differently."""
        before, self.encoder.absent = self.encoder.absent, statuses
        for key in sorted(before.keys() | statuses.keys()):
            if before.get(key) != statuses.get(key):
                self.stale(key)

    def _notify(self, changes: Sequence[Notify]) -> None:
        if self.memory is not None:
            self.memory.note_change()
        if self.snapshots:
            self.snapshots.expire(self.driver.turn_time.mono)
        with_totals = self.totals.update(changes)
        if len(self.watches):
            self.watches.notify(with_totals)
        if len(self.followers):
            self.followers.notify(with_totals)
        if len(self.share_watches):
            self.share_watches.notify(changes)
        if len(self.share_followers):
            self.share_followers.notify(changes)

    def _repeat_kept(self, link: PeerState) -> None:
        """Give a peer the kept events. This must precede the election's heartbeat, whose number is higher."""
        self.driver.replica.events.repeat(link, self.kept.for_peer(link.name, link.session, self.driver.turn_time.mono))

    def _deliver(self, event: Event) -> None:
        sender = self.senders.pop(event.seq, None) if event.session == self.driver.replica.session else None
        now = self.driver.turn_time.mono
        self.recent.add(event, now)
        if sender is not None and self.kept.wants(event, sender, now):
            peers = {link.name: link.session for link in self.driver.replica.links.values()}
            self.kept.add(event, self.followers.with_own_tags(sender, event.path), peers, now)
        row = event_row(event)
        for stream in self.events:
            if stream.deliver(event, row):
                stream.wake()
        self.followers.deliver(row, sender)
        if len(self.share_followers):
            self.share_followers.deliver(row, sender)


def _no_common_version(hello: p.ClientHello) -> str:
    theirs = f"{hello.protocol_min} to {hello.protocol_max}"
    ours = f"{p.PROTOCOL_MIN} to {p.PROTOCOL_MAX}"
    older = "client" if hello.protocol_max < p.PROTOCOL_MIN else "node"
    return f"the client speaks protocol {theirs}, the node {ours}: upgrade the {older}"


async def refuse(connection: Connection, code: str, message: str) -> str:
    """Tell a client why it is refused, close the connection, and return the message."""
    connection.queue(framed(p.Fail(0, code, message)))
    await connection.finish(message)
    return message
