"""Accepts connections, identifies them as peers or clients, and limits the number of unidentified ones.

A secured node allows only a few unauthenticated connections. Each one beyond the limit evicts another at random,
so a legitimate caller gets through after a few attempts even during a flood.
"""

from __future__ import annotations

import ipaddress
import logging
import math
import secrets
from collections import Counter
from collections.abc import Callable
from contextlib import suppress
from typing import Final

import anyio

from kvnode.codec import greeting
from kvnode.codec.client import WireError, first_frame
from kvnode.codec.client_messages import ClientHello
from kvnode.codec.framing import FrameError
from kvnode.security.greeting import Stranger
from kvnode.transport.connection import Connection, ConnectionClosed
from kvnode.transport.frame_reader import Frames
from kvnode.transport.tls import FIRST_BYTE, HANDSHAKE_FAILURE, TlsFailed

from .clients.server import ClientServer, refuse
from .membership import STRANGER, Caller, Membership
from .peers.manager import Peers

LOCAL: Final = "unix"
"""The value of `Connection.peer` on a Unix socket."""
GREETING_TIMEOUT_S: Final = 10.0
"""A connection is closed if it does not complete its greeting within this time."""
MAX_UNFINISHED: Final = 64
MAX_OF_ONE_PLACE: Final = 8
"""The limits on greetings in progress: in total, and per IPv4 address or IPv6 /64 network."""
LOG_PERIOD_S: Final = 3600.0
MAX_LOGGED_PLACES: Final = 16
MAX_LOGGED_REASONS: Final = 8
"""In each period, each reason for a failed greeting is logged once: for this many places, and reasons per place."""

_log: Final = logging.getLogger(__name__)


class Reception:
    """Dispatches connections to `peers` and `clients`.

    Unless the node is `insecure`, it refuses unencrypted connections from other machines even before the cluster is
    locked. `on_client` gets the author of each client that comes or goes, whether it is unencrypted on the port, and
    whether it is connected.
    """

    def __init__(
        self,
        membership: Membership,
        peers: Peers,
        clients: ClientServer,
        *,
        insecure: bool = False,
        on_client: Callable[[str, bool, bool], None] = lambda author, is_plain, is_connected: None,
    ) -> None:
        self._on_client: Final = on_client
        self._insecure: Final = insecure
        self._membership: Final = membership
        self._peers: Final = peers
        self._clients: Final = clients
        self._greeting: Final = Unfinished(secrets.randbelow)
        self._failures: Final = FailureLog()
        self.connections: Final[set[Connection]] = set()

    async def receive(self, connection: Connection, user: str | None = None) -> None:
        """Serve a connection until it closes. `user` is the owner of a per-user socket."""
        self.connections.add(connection)
        try:
            refusal = await self._dispatch(connection, user)
            if refusal is not None:
                self._failures.add("connection refused", connection.peer, refusal, anyio.current_time())
        except ConnectionClosed as err:
            if connection.peer != LOCAL:
                self._failures.add("connection ended early", connection.peer, err, anyio.current_time())
        finally:
            self._greeting.done(connection)
            self._membership.forget(connection)
            self.connections.discard(connection)

    async def _dispatch(self, connection: Connection, user: str | None) -> str | None:
        """Greet and serve a connection. Return the reason if it was refused, which the caller has then been told."""
        if self._membership.is_secured and connection.peer != LOCAL:
            self._greeting.begins(connection)
        data = b""
        try:
            with anyio.fail_after(GREETING_TIMEOUT_S):
                with suppress(ConnectionClosed):
                    data = await connection.receive()
                if not data:  # a health check or a port scan; every kv command probes the socket, too
                    _log.debug("connection closed without data", extra={"address": connection.peer})
                    return None
                caller, frames, first = await self._greet(connection, Frames(connection), data, user)
                hello = first_frame(first)
        except TimeoutError:
            if not data:
                return None
            return await _refuse_greeting(connection, data, f"no hello within {GREETING_TIMEOUT_S:g} s")
        except (FrameError, WireError, Stranger, TlsFailed) as err:
            return await _refuse_greeting(connection, data, str(err))
        self._greeting.done(connection)
        if isinstance(hello, ClientHello):
            return await self._serve_client(connection, frames, hello, caller)
        if _is_greeting(hello):
            why = "a `who` is sent once, over TLS, and only by a client that has presented a P-256 key"
            return await refuse(connection, "login_required", why)
        if not self._may_link(caller):
            return "it asks for a link, but has not proved to be a node of this cluster"
        await self._peers.serve(connection, frames, hello, caller.node)
        return None

    async def _serve_client(
        self, connection: Connection, frames: Frames, hello: ClientHello, caller: Caller
    ) -> str | None:
        if not caller.is_known:
            return await self._clients.serve(connection, frames, hello, caller)
        is_plain = caller.user is None and not caller.is_local
        self._on_client(hello.author, is_plain, True)
        try:
            return await self._clients.serve(connection, frames, hello, caller)
        finally:
            self._on_client(hello.author, is_plain, False)

    def _may_link(self, caller: Caller) -> bool:
        if caller.is_local and self._membership.is_secured:
            return False
        return caller.is_known and bool(caller.node or not caller.user)

    async def _greet(
        self, connection: Connection, frames: Frames, data: bytes, user: str | None
    ) -> tuple[Caller, Frames, bytes]:
        """Identify the caller, which has sent `data` so far, and return it with its first payload."""
        if data[0] == FIRST_BYTE:
            if not self._membership.is_secured:
                raise Stranger("it speaks TLS, but this node is not in a secured cluster")
            return await self._membership.accept(connection, data)
        connection.unread(data)
        if user is not None:  # before the cluster is secured anyone may do anything, but not afterwards
            first = await frames.first()
            return self._membership.user(user) if self._membership.is_secured else Caller(user=user), frames, first
        is_local = connection.peer == LOCAL
        if not is_local:
            frames = self._membership.take_plain(connection)
        is_exposed = self._membership.is_secured and not self._insecure and place_of(connection.peer)
        is_open = is_local or (self._membership.allows_plain and not is_exposed)
        return Caller(is_local=is_local) if is_open else STRANGER, frames, await frames.first()


async def _refuse_greeting(connection: Connection, data: bytes, why: str) -> str:
    """Refuse a caller that began with `data`, in a form that it can read, and return the reason."""
    if data[0] != FIRST_BYTE or connection.codec is not None:
        return await refuse(connection, "protocol_error", why)
    connection.queue(HANDSHAKE_FAILURE)
    await connection.finish(why)
    return why


def _is_greeting(payload: bytes) -> bool:
    try:
        greeting.decode(payload)
    except greeting.GreetingError:
        return False
    return True


class FailureLog:
    """Logs failed greetings. Repeats get the level debug, so that strangers cannot fill the log."""

    def __init__(self) -> None:
        self._reasons: Final[dict[str, set[str]]] = {}
        """The reasons logged in this period, by place."""
        self._period_ends_s = -math.inf

    def add(self, message: str, peer: str, error: Exception | str, now_s: float) -> None:
        """Log a failed greeting from the address `peer`."""
        if now_s >= self._period_ends_s:
            self._period_ends_s = now_s + LOG_PERIOD_S
            self._reasons.clear()
        why = str(error)
        level = logging.INFO if self._is_news(place_of(peer), why) else logging.DEBUG
        _log.log(level, message, extra={"address": peer, "why": why})

    def _is_news(self, place: str, why: str) -> bool:
        """Record a reason, and return False if it is a repeat or beyond the limits."""
        if place not in self._reasons and len(self._reasons) >= MAX_LOGGED_PLACES:
            return False
        reasons = self._reasons.setdefault(place, set())
        if why in reasons or len(reasons) >= MAX_LOGGED_REASONS:
            return False
        reasons.add(why)
        return True


class Unfinished:
    """The connections whose greeting is in progress. `choose` returns a random number below its argument."""

    def __init__(self, choose: Callable[[int], int]) -> None:
        self._choose: Final = choose
        self._places: Final[dict[Connection, str]] = {}

    def begins(self, connection: Connection) -> None:
        """Add a connection, evicting one if the limit is exceeded."""
        place = place_of(connection.peer)
        self._places[connection] = place
        if place and Counter(self._places.values())[place] > MAX_OF_ONE_PLACE:
            self._end([one for one, its in self._places.items() if its == place])
        elif len(self._places) > MAX_UNFINISHED:
            self._end(list(self._places))

    def done(self, connection: Connection) -> None:
        """Remove a connection that has finished its greeting or closed."""
        self._places.pop(connection, None)

    def _end(self, some: list[Connection]) -> None:
        one = some[self._choose(len(some))]
        del self._places[one]
        one.close("too many greetings at once")


def place_of(peer: str) -> str:
    """Return the peer's origin: an IPv4 address, an IPv6 network, or an empty string for this machine."""
    host = peer.rpartition(":")[0].strip("[]").partition("%")[0]
    with suppress(ValueError):
        address = ipaddress.ip_address(host)
        if isinstance(address, ipaddress.IPv6Address):
            if address.ipv4_mapped is None:
                return "" if address.is_loopback else str(ipaddress.ip_network((address, 64), strict=False))
            address = address.ipv4_mapped
        return "" if address.is_loopback else str(address)
    return host
