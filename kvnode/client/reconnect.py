"""Connects to a node and stays connected: dials, greets, and redials the same address or the next one."""

from __future__ import annotations

import logging
import os
import random as _random
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import asynccontextmanager, suppress
from functools import partial
from typing import TYPE_CHECKING, Final

import anyio
import msgspec
from anyio.abc import TaskGroup

from kvnode.codec import client_messages as p
from kvnode.codec.client import WireError, decode_answer, framed
from kvnode.codec.framing import FrameDecoder, FrameError
from kvnode.data.system.backoff import backoff_s
from kvnode.transport.address import Address
from kvnode.transport.base import Transport
from kvnode.transport.connection import Connection, ConnectionClosed, DialFailed
from kvnode.transport.names import is_being_looked_up, silence
from kvnode.transport.tasks import background_tasks
from kvnode.transport.tcp import TcpTransport

from .api import Client
from .arguments import address_of
from .errors import KvError, ProtocolError, refused, unavailable
from .items import OMITTED, Omitted
from .options import Options
from .refusals import LOGIN_REQUIRED, Refusals
from .session import Session

if TYPE_CHECKING:
    from kvnode.security.identity import Identity

    from .known_clusters import ExpectedCluster

SOFTWARE: Final = "kvnode-python"
SLOW_LOGIN_S: Final = 40.0
"""Longer than the pause that a node imposes after failed logins."""

_log: Final = logging.getLogger("kvnode.client")


@asynccontextmanager
async def connect(
    address: str | Sequence[str] | None = None,
    *,
    author: str = "",
    patient: bool = False,
    timeout: float = 10.0,  # noqa: ASYNC109  # applies to the first connection only
    transport: Transport | None = None,
    random: Callable[[], float] = _random.random,
    options: Options | None = None,
    login: tuple[str, str] | None = None,
    identity: Identity | Omitted | None = OMITTED,
) -> AsyncIterator[Client]:
    """Connect to a node, or to the first of several that answers. The client reconnects by itself.

    An address is ``HOST:PORT``, ``[IPv6]:PORT`` or ``unix:PATH``. `author` is recorded with every write. Raises
    Unavailable if no node listens, or none answers within `timeout` seconds. With `patient`, it returns at once, and
    each call waits for a node up to its own time limit; a mirror then waits without one.

    Without an address, it takes ``KV_NODE``, or else finds this machine's node as ``kv`` does.

    Over the network, a secured cluster needs an `identity` (a key from ``kv user join``) or a `login` (a name, and a
    password or token). Without them, the client uses the key of ``kv`` once a node asks for one; ``identity=None``
    prevents that. A Unix socket needs neither. A login is sent only to the cluster that its token names or, for a
    password, to the one that first accepted a login at that address. `transport` and `random` are for tests.

    If the cluster no longer lets the client in, its streams and mirrors raise Refused (``login_required``).
    """
    may_use_own_key = identity is OMITTED and login is None
    if identity is OMITTED:
        identity = None
    search = None
    if address is None:
        from .default_node import default_node

        search = partial(default_node, os.environ, has_credentials=identity is not None or login is not None)
        address = search()
    texts = [address] if isinstance(address, str) else list(address)
    addresses = [address_of(text) for text in texts]
    if not addresses:
        raise refused("bad_request", "no address was given")
    auth = None if login is None else p.Auth("password", msgspec.msgpack.encode(login))
    expected = None
    if login is not None and identity is None:
        from .known_clusters import ExpectedCluster

        expected = ExpectedCluster(login[1], os.environ)
    if job := os.environ.get("KV_JOB"):  # the agent that runs jobs sets it, and their commands are not a person's
        from kvnode.model.holds import as_program

        author = as_program(f"job/{job}")
    hello = p.ClientHello(p.PROTOCOL_MIN, p.PROTOCOL_MAX, SOFTWARE, author, auth, features=(p.TOTALS, p.TOKENS))
    session = Session(options)
    session.is_patient = patient
    transport = transport or TcpTransport()
    connecting = Reconnect(
        session,
        addresses,
        transport,
        hello,
        random,
        identity,
        search=search,
        may_use_own_key=may_use_own_key,
        expected=expected,
    )
    async with background_tasks() as tasks:
        tasks.start_soon(connecting.run)
        try:
            if not patient:
                await _first_connection(session, addresses, timeout)
            yield Client(session, author)
        finally:
            session.close()


async def _first_connection(session: Session, addresses: Sequence[Address], timeout_s: float) -> None:
    with anyio.move_on_after(timeout_s) as scope:
        await session.first_connection()
    if scope.cancelled_caught:
        names = ", ".join(map(str, addresses))
        for address in addresses:
            if is_being_looked_up(address.host):
                raise unavailable(f"{names}: {silence(address.host, timeout_s)}")
        raise unavailable(f"{names}: no answer within {timeout_s:g} s")


class _WrongParty(Exception):
    """The node answers, but the client's key or login does not belong to its cluster."""

    def __init__(self, error: KvError) -> None:
        super().__init__(error.message)
        self.error: Final = error


class Reconnect:
    """The connection loop of `session`. `hello` opens each connection; `random` returns back-off jitter in [0, 1).

    `search` finds the node anew until the first connection, since a node that is starting has no socket yet. After that
    the address stays, so that a restart of the house does not lead the client to a simulation. `expected` checks
    the nodes for a client that has a login and no identity.
    """

    def __init__(
        self,
        session: Session,
        addresses: Sequence[Address],
        transport: Transport,
        hello: p.ClientHello,
        random: Callable[[], float],
        identity: Identity | None = None,
        *,
        search: Callable[[], str] | None = None,
        may_use_own_key: bool = False,
        expected: ExpectedCluster | None = None,
    ) -> None:
        self._expected: Final = expected
        self._identity = identity
        self._search: Final = search
        self._may_use_own_key: Final = may_use_own_key
        self._logs_in: Final = hello.auth is not None
        self._session: Final = session
        self._addresses = tuple(addresses)
        self._transport: Final = transport
        self._hello: Final = framed(hello)
        self._random: Final = random
        self._refusals: Final = Refusals()
        self._has_warned = False
        """True once a refusal without a verdict has been logged, until the next connection."""
        self._slow_to_log_in: Final[set[Address]] = set()
        """The addresses at which the last login got no answer in time."""

    async def run(self) -> None:
        """Maintain a connection and enforce the session's deadlines until the session is closed."""
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(self._session.keep_time)
            tasks.start_soon(self._session.send_late)
            tasks.start_soon(self._keep_connected, tasks)
            if self._identity is not None:
                tasks.start_soon(Client(self._session).trust.keep, self._identity)
            await self._session.closing.wait()
            tasks.cancel_scope.cancel()

    async def _keep_connected(self, tasks: TaskGroup) -> None:
        session, options = self._session, self._session.options
        at = 0
        retries = 0
        while True:
            before = session.connections
            await self._connect(self._addresses[at])
            if identity := self._take_own_key(self._addresses[at]):
                tasks.start_soon(Client(session).trust.keep, identity)
                self._refusals.start_over()
                continue
            self._judge_refusals()
            if session.connections > before:  # it was connected, so try the same address first
                retries = 0
                if self._addresses[at] in self._refusals:
                    at = (at + 1) % len(self._addresses)
            else:
                at = (at + 1) % len(self._addresses)
                if at == 0:
                    session.all_tried()
            if session.connections > before or at == 0:
                delay = backoff_s(retries, options.backoff_first, options.backoff_most)
                await anyio.sleep(delay * (1 + self._random()) / 2)
                retries += 1
                self._search_again()

    def _judge_refusals(self) -> None:
        session = self._session
        if session.connections == 0 and not session.is_patient:  # then connect raises the failure
            return
        if refusal := self._refusals.verdict(self._addresses, anyio.current_time()):
            session.shut_out(refusal)
        elif not self._has_warned and (error := self._refusals.undecidable(self._addresses)):
            self._has_warned = True
            _log.warning("waiting for another node, since this one refuses the client: %s", error)

    def _search_again(self) -> None:
        if self._search is not None and self._session.connections == 0:
            with suppress(KvError):
                self._addresses = (address_of(self._search()),)

    def _take_own_key(self, address: Address) -> Identity | None:
        """Return the user's key if a node has just asked for a login, and use it from now on.

        It is not shown unasked, because a node that is not secured would refuse it.
        """
        if not self._may_use_own_key or self._identity is not None or address.kind != "tcp":
            return None
        if LOGIN_REQUIRED not in self._session.failure().fields.get("codes", ()):
            return None
        from .default_node import default_identity

        try:
            self._identity = default_identity(os.environ)
        except KvError as err:
            self._session.failed(address, err)
        return self._identity

    async def _connect(self, address: Address) -> None:
        """Dial, and serve the connection until it ends."""
        session = self._session
        before = session.connections
        try:
            async with self._transport.dial(address) as connection:
                cluster = None
                if address.kind == "tcp" and (self._identity is not None or self._logs_in):
                    cluster = await self._authenticate(connection, address)
                try:
                    await self._converse(connection, address, cluster)
                except (KvError, FrameError, WireError) as err:
                    connection.close(str(err))
                    raise
        except DialFailed as err:
            session.failed(address, unavailable(str(err)))
            self._refusals.on_unreachable(address)
        except _WrongParty as err:
            session.failed(address, err.error)
            self._refusals.on_refused(address, err.error, anyio.current_time(), is_certain=self._is_key_withdrawn())
        except KvError as err:
            self._note_failure(address, err, was_connected=session.connections > before)
        except (ConnectionClosed, FrameError, WireError) as err:
            if session.node is None:
                self._note_failure(address, _greeting_error(address, err), was_connected=False)
        finally:
            session.down(address)

    def _is_key_withdrawn(self) -> bool:
        identity = self._identity
        return identity is not None and identity.trust.whose(identity.key.public) is None

    def _note_failure(self, address: Address, err: KvError, *, was_connected: bool) -> None:
        if err.code == LOGIN_REQUIRED:
            self._session.failed(address, err)
            node_may_lag = self._logs_in or address.kind != "tcp"  # a key brings the proof of its admission along
            self._refusals.on_refused(address, err, anyio.current_time(), is_certain=was_connected or not node_may_lag)
        elif not was_connected:
            self._session.failed(address, err)
            self._refusals.on_no_answer(address)

    async def _authenticate(self, connection: Connection, address: Address) -> bytes:
        """Encrypt, check the node, and return the ID of its cluster. Raises ConnectionClosed and _WrongParty."""
        from kvnode.security.client_greeting import greet
        from kvnode.security.greeting import Stranger
        from kvnode.transport.tls import TlsFailed

        with anyio.move_on_after(self._session.options.hello_timeout):
            try:
                cluster = await greet(connection, self._identity)
                if self._expected is not None:
                    self._expected.check(cluster, address, self._addresses)
            except Stranger as err:
                raise _WrongParty(unavailable(f"{address}: {err}")) from None
            except TlsFailed as err:
                raise _WrongParty(_greeting_error(address, err)) from None
            except KvError as err:
                raise _WrongParty(err) from None
            return cluster
        connection.close("no greeting in time")
        raise ConnectionClosed(connection.why)

    async def _converse(self, connection: Connection, address: Address, cluster: bytes | None) -> None:
        session = self._session
        decoder = FrameDecoder()
        hello_sent_at = session.steady()
        connection.queue(self._hello)
        first, *others = await self._greeting(connection, address, decoder)
        hello = decode_answer(first)
        if self._logs_in and isinstance(hello, p.ServerHello) and hello.principal is None:
            raise _WrongParty(unavailable(f"{connection.peer}: this node has no users, so it cannot check a login"))
        if self._expected is not None and cluster is not None and isinstance(hello, p.ServerHello):
            self._expected.remember(cluster, address)
        session.up(connection, hello, hello_sent_at)
        self._refusals.on_admitted(address)
        self._has_warned = False
        session.take(others)

        def take(data: bytes) -> bool:
            session.take(decoder.feed(data))
            return True

        await connection.deliver(take)

    async def _greeting(self, connection: Connection, address: Address, decoder: FrameDecoder) -> list[bytes]:
        """Wait for the node's first frames. A repeated login waits longer, or it might never see a refusal."""
        payloads: list[bytes] = []
        limit_s = self._session.options.hello_timeout
        if address in self._slow_to_log_in:
            self._slow_to_log_in.remove(address)
            limit_s = max(limit_s, SLOW_LOGIN_S)
        with anyio.move_on_after(limit_s):
            while not payloads:
                payloads = decoder.feed(await connection.receive())
        if not payloads:
            if self._logs_in and address.kind == "tcp":
                self._slow_to_log_in.add(address)
            raise unavailable(f"{connection.peer}: connected, but no answer in {limit_s:g} s")
        return payloads


def _greeting_error(address: Address, err: Exception) -> KvError:
    if isinstance(err, ConnectionClosed):
        return unavailable(f"{address}: {err} before it answered")
    return ProtocolError("protocol_error", f"{address}: {err}")
