"""Membership in a secured cluster: admits peers and clients, and propagates changes of trust.

Without an identity (see :class:`~kvnode.security.identity.Identity`) anyone who reaches the node may do anything,
so it listens on loopback. With one, every connection over the network is greeted first. Clients on the Unix
socket act as the operator.
"""

from __future__ import annotations

import logging
import os
import ssl
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Any, Final, NamedTuple

import msgspec

from kvnode.codec import greeting as g
from kvnode.codec.client_messages import Auth
from kvnode.codec.framing import HEADER_BYTES
from kvnode.core.path import Path as TreePath
from kvnode.data.clock import SYSTEM
from kvnode.data.system.private_files import write_private
from kvnode.security.certificates import acceptor, dialler
from kvnode.security.greeting import Other, Stranger, accept, dial, raw_statements, read_statements
from kvnode.security.identity import LOCKED, Identity
from kvnode.security.keys import PrivateKey, id_of
from kvnode.security.last_use import place_of
from kvnode.security.logins import logins_of
from kvnode.security.people import is_service
from kvnode.security.rights import Rights, rights_of, visit_of
from kvnode.security.statements import GRANT, NODE, SETTING, USER, Statement, StatementError
from kvnode.security.trustset import Taken, TrustSet
from kvnode.transport.address import Address
from kvnode.transport.connection import Connection, ConnectionClosed
from kvnode.transport.frame_reader import Frames
from kvnode.transport.tls import FIRST_BYTE

from .invitations import Invitations
from .logins import Login, Logins

log: Final = logging.getLogger(__name__)

PLAIN: Final = "plain"
"""The setting that admits unencrypted nodes and clients while a cluster is being secured."""
UNLOCKED: Final = "unlocked"
"""The kind of the report, and the code of the error, for as long as a secured node admits them."""


class Caller(NamedTuple):
    """The party at the other end of a connection.

    `node` is its name if it authenticated as a node. `user` is its user name, or None if no authentication was
    required. An `operator` may do everything except sign.
    """

    node: str | None = None
    user: str | None = None
    operator: bool = True
    is_known: bool = True
    """False if the caller still has to log in."""
    is_local: bool = False
    """True if the caller is on the node's Unix socket."""
    login: Login | None = None
    """The password or token that it logged in with."""
    proxy: str | None = None
    """The user, such as a web server, that acts for `user`."""
    refusal: str = "this cluster is secured: log in, or use the node's Unix socket (sudo kv, on its host)"
    """The reason to give a caller that is not known."""


OPERATOR: Final = Caller()
"""Any caller of a node that is not in a secured cluster."""
ALL: Final = Rights((), operator=True)
STRANGER: Final = Caller(operator=False, is_known=False)
"""A caller that has not logged in, or did not encrypt although the node requires it."""
_WRONG_LOGIN: Final = STRANGER._replace(refusal="this login is not known here")


class Membership:
    """The cluster membership state of the node `name`, whose files are in `folder`."""

    def __init__(self, folder: Path | None, name: str, identity: Identity | None) -> None:
        self._folder: Final = folder
        self._name: Final = name
        self.identity = identity
        self.invitations: Final = Invitations()
        self._logins: Final = Logins(lambda: None if self.identity is None else self.identity.trust)
        self._contexts: tuple[ssl.SSLContext, ssl.SSLContext] | None = None
        self._callers: Final[dict[Connection, Other]] = {}
        self._plain: Final[set[Connection]] = set()
        """The unencrypted network connections."""
        self._cannot_encrypt: Final[set[Address]] = set()
        """Addresses whose encrypted greeting failed. The next attempt is unencrypted, if that is allowed."""
        self._listeners: Final[list[Callable[[bytes], None]]] = []
        self._has_locked = identity is not None and os.path.exists(identity.folder / LOCKED)
        self.awaited: dict[str, list[str]] | None = None
        """The ``hosts`` and ``agents`` for which a secured node stays unlocked, if it does."""
        if identity is not None:
            identity.on_new = self._changed

    @property
    def is_secured(self) -> bool:
        """True if the node has joined a secured cluster."""
        return self.identity is not None

    @property
    def is_removed(self) -> bool:
        """True if the node has learned that an admin has removed it."""
        return self.identity is not None and bool(self.identity.trust.removal(NODE, self._name))

    @property
    def allows_plain(self) -> bool:
        """True if unencrypted network connections are allowed."""
        return self.identity is None or (self.set_allows_plain and not self._has_locked)

    @property
    def set_allows_plain(self) -> bool:
        """True if the cluster was secured while it ran, and no admin has locked it."""
        setting = None if self.identity is None else self.identity.trust.value(SETTING, PLAIN)
        return setting is not None and setting.get("allowed") is True

    def lock(self) -> None:
        """Refuse unencrypted connections for good, although the trust set allows them."""
        assert self.identity is not None
        self._has_locked = True
        self._close_plain("the cluster now requires encryption")
        try:
            write_private(self.identity.folder / LOCKED, b"")
        except OSError as error:
            log.warning("cannot save the lock, so the next start decides again: %s", error)

    def status(self) -> dict[str, Any]:
        """Return the fields of a secured node's status: whether it is locked, and otherwise what it awaits."""
        if self.identity is None:
            return {}
        return {"locked": not self.allows_plain} | ({} if self.awaited is None else {"awaited": self.awaited})

    def on_change(self, tell: Callable[[bytes], None]) -> None:
        """Register `tell` to be called after each trust set change, with the update for linked nodes."""
        self._listeners.append(tell)

    # -- greeting ----------------------------------------------------------------------------------------------

    async def accept(self, connection: Connection, first: bytes) -> tuple[Caller, Frames, bytes]:
        """Greet an incoming connection, and return the caller and its first payload.

        `first` is the data received so far. Raises ConnectionClosed. Wrap the call in a timeout.
        """
        assert self.identity is not None
        context, _ = self._tls(self.identity)
        other, frames, payload = await accept(
            connection, context, self.identity, self._name, first=first, admit=self.invitations.knock
        )
        self._callers[connection] = other
        return self._caller(other, self.identity.trust), frames, payload

    def take_plain(self, connection: Connection) -> Frames:
        """Continue without encryption for as long as that is allowed."""
        self._plain.add(connection)
        return Frames(connection)

    def is_plain(self, connection: Connection) -> bool:
        """True for a connection that a secured node tolerates without encryption."""
        return self.is_secured and connection in self._plain

    async def dial(
        self, connection: Connection, address: Address, *, must_encrypt: bool = False
    ) -> tuple[str | None, Frames]:
        """Greet a dialled node and return its name, or None if it need not authenticate.

        Raises ConnectionClosed, in which case the next attempt is unencrypted if that is allowed. With `must_encrypt`,
        a secured node never falls back.
        """
        if self.identity is None:
            return None, self.take_plain(connection)
        if address in self._cannot_encrypt and not must_encrypt:
            self._cannot_encrypt.discard(address)  # fall back only once: the failure may have been transient
            if self.allows_plain:
                return None, self.take_plain(connection)
        _, context = self._tls(self.identity)
        try:
            other, frames = await dial(connection, context, self.identity, NODE, self._name)
        except ConnectionClosed:
            if not must_encrypt:
                self._cannot_encrypt.add(address)
            raise
        if other.key == self.identity.key.public:
            raise Stranger("it is this node itself")
        self._callers[connection] = other
        return other.name, frames

    async def answer(self, connection: Connection) -> tuple[str | None, Frames, bytes | None]:
        """Greet the node that leads on a serial line. Like :meth:`dial`, but also returns the first payload if that has
        been read. Raises ConnectionClosed.
        """
        if self.identity is not None:
            data = await connection.receive()
            if data[0] == FIRST_BYTE:
                caller, frames, first = await self.accept(connection, data)
                if caller.node is None:
                    raise Stranger("the other end is not a node of this cluster")
                return caller.node, frames, first
            if not self.allows_plain:
                raise Stranger("the other end has not joined this secured cluster; run kv node join there")
            connection.unread(data)
        return None, self.take_plain(connection), None

    def forget(self, connection: Connection) -> None:
        """Forget a closed connection."""
        self._callers.pop(connection, None)
        self._plain.discard(connection)

    def _caller(self, other: Other, trust: TrustSet) -> Caller:
        if other.is_node:
            return Caller(node=other.name, user=f"node {other.name}")
        if other.kind == USER:
            return self.user(other.name)
        return STRANGER._replace(refusal=f"this cluster is secured, and {_why_unknown(other.key, trust)}")

    def user(self, name: str) -> Caller:
        """Return the caller for an authenticated user."""
        value = None if self.identity is None else self.identity.trust.value(USER, name)
        if value is None:
            return Caller(user=name, operator=False, is_known=False)
        visit = visit_of(value)
        if visit is not None and visit.is_over(SYSTEM.now().timestamp()):
            return STRANGER._replace(user=name, refusal=f"the visit of the guest {name} has ended")
        return Caller(user=name, operator=value.get("operator") is True)

    async def log_in(self, caller: Caller, auth: Auth, address: str) -> Caller:
        """Authenticate a caller that presents a password or token, or asks to act as another user."""
        try:
            fields = msgspec.msgpack.decode(auth.data, type=list[str])
        except (msgspec.MsgspecError, UnicodeDecodeError):
            fields = []
        if auth.mechanism == "password" and len(fields) == 2:
            login = await self._logins.check(fields[0], fields[1], address)
            user = self.user(fields[0])._replace(login=login) if login else _WRONG_LOGIN
            return user if self.still_admits(user) else _WRONG_LOGIN  # the set may have changed meanwhile
        if auth.mechanism == "as" and len(fields) == 1 and self._may_act_as(caller, fields[0]):
            user = self.user(fields[0])
            return user._replace(proxy=None if caller.node else caller.user) if user.is_known else _WRONG_LOGIN
        return _WRONG_LOGIN

    def still_admits(self, caller: Caller) -> bool:
        """Check that the user of an open session, and the login that opened it, have not been withdrawn."""
        if self.identity is None or caller.user is None or caller.node:
            return True
        return (
            self.user(caller.user).is_known
            and (caller.login is None or caller.login in logins_of(self.identity.trust, caller.user))
            and (caller.proxy is None or self._may_act_as(self.user(caller.proxy), caller.user))
        )

    def _may_act_as(self, caller: Caller, name: str) -> bool:
        """Return whether a broker or web page may act on behalf of this user."""
        if self.identity is None or not caller.is_known:
            return False
        if caller.user is None or caller.operator:
            return True
        grant = self.identity.trust.value(GRANT, caller.user) or {}
        allowed = grant.get("as")
        groups = (self.identity.trust.value(USER, name) or {}).get("groups")
        names = {name, *(groups if isinstance(groups, list) else ())}
        return isinstance(allowed, list) and not names.isdisjoint(allowed)

    def rights(self, caller: Caller) -> Rights:
        """Return the caller's current rights."""
        if self.identity is None or caller.user is None or caller.node:
            return ALL
        return rights_of(self.identity.trust, caller.user)

    def login_place(self, caller: Caller, rights: Rights) -> TreePath | None:
        """Return the place for the last use of a caller's password, token or key. An agent has its status instead."""
        if self.identity is None or caller.user is None or caller.proxy is not None:
            return None
        if caller.login is not None:
            return place_of(caller.user, caller.login)
        user = self.identity.trust.value(USER, caller.user) or {}
        is_personal = "key" in user and "host" not in user and not is_service(caller.user, rights)
        return place_of(caller.user, user) if is_personal else None

    def _tls(self, identity: Identity) -> tuple[ssl.SSLContext, ssl.SSLContext]:
        if self._contexts is None:
            self._contexts = acceptor(identity.key, identity.trust.cluster.hex()), dialler(identity.key)
        return self._contexts

    # -- the trust set -----------------------------------------------------------------------------------------

    def adopt(self, key: PrivateKey, trust: TrustSet, *, replace: bool = False) -> None:
        """Join a cluster. With `replace`, the current key is discarded. Raises OSError, StatementError."""
        value = trust.value(NODE, self._name)
        if self.identity is not None and not replace:
            raise StatementError("this node is already in a secured cluster")
        if self._folder is None:
            raise StatementError("a node without a data folder cannot join a secured cluster")
        if value is None or value.get("key") != key.public:
            raise StatementError(f"the cluster does not know this node as {self._name!r}")
        if self.identity is None:
            (self._folder / LOCKED).unlink(missing_ok=True)  # that of a former cluster
        self.identity = Identity.create(self._folder, key, trust)
        self.identity.on_new = self._changed
        self._contexts = None
        for connection in list(self._callers):
            connection.close("this node has a new key")
        log.info("joined a secured cluster", extra={"cluster": trust.cluster.hex()})
        self._close_plain("links are encrypted from now on")
        self._changed(tuple(trust))

    def take(self, statements: Iterable[Statement]) -> Taken:
        """Merge statements. New ones are in effect throughout this node on return. Raises OSError."""
        assert self.identity is not None
        return self.identity.take(statements)

    def _changed(self, new: tuple[Statement, ...]) -> None:
        """Recheck all open connections and notify the listeners."""
        assert self.identity is not None
        trust = self.identity.trust
        for connection, other in list(self._callers.items()):
            if other.kind and (other.key is None or trust.whose(other.key) != (other.kind, other.name)):
                connection.close("no longer admitted")
        if not self.allows_plain:
            self._close_plain("the cluster now requires encryption")
        self._cannot_encrypt.clear()
        news = _news(trust, new)
        for tell in self._listeners:
            tell(news)

    def _close_plain(self, why: str) -> None:
        for connection in list(self._plain):
            connection.close(why)

    # -- updates for linked nodes ------------------------------------------------------------------------------

    def reminder(self) -> bytes | None:
        """Return the periodic message for linked nodes: the set's hash, in case they missed an update."""
        return None if self.identity is None else _news(self.identity.trust, ())

    def hear(self, news: bytes) -> bytes | None:
        """Handle an update from a linked node, and return a reply if that node is missing something."""
        if self.identity is None:
            return None
        try:
            said = g.decode(news)
            if not isinstance(said, g.Trust):
                return None
            self.take(read_statements(said.statements))
        except (g.GreetingError, StatementError, OSError) as error:
            log.warning("cannot apply a trust set update: %s", error)
            return None
        trust = self.identity.trust
        return _news(trust, tuple(trust)) if trust.hash != said.set_hash and not said.statements else None


def _why_unknown(key: bytes | None, trust: TrustSet) -> str:
    """Explain why the greeting has not identified the holder of this key."""
    if key is None:
        return "the client has presented neither a certificate with a P-256 key nor a password"
    if trust.whose(key) is not None:
        return "a client with a key must send a valid `who` before its hello"
    return f"does not know the key {id_of(key).hex()}: it was removed, or belongs to another cluster"


def _news(trust: TrustSet, statements: tuple[Statement, ...]) -> bytes:
    return g.encode(g.Trust(trust.hash, None, raw_statements(statements)))[HEADER_BYTES:]
