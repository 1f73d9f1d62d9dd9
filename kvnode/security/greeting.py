"""Authenticates the other end of an encrypted connection, before the first hello.

TLS proves that the other side holds a key. In the greeting, each side presents the statements that make its key a node
or user of the cluster, and nodes merge their copies of the trust set before exchanging any data. A newcomer with a code
requests admission instead, and the holder of the code decides; see :class:`Admission`.

A removed node gets the signed statement of its removal, and nothing else. Otherwise it would take the others for dead.
"""

from __future__ import annotations

import ssl
from collections.abc import Awaitable, Callable, Iterable
from contextlib import suppress
from typing import Final, NamedTuple, TypeVar

import msgspec

from kvnode.codec import greeting as g
from kvnode.transport.connection import Connection, ConnectionClosed
from kvnode.transport.frame_reader import Frames
from kvnode.transport.tls import start_tls

from .certificates import shown_key
from .codes import is_proof, join_proof, welcome_proof
from .identity import Identity, set_of
from .statements import NODE, Statement, StatementError
from .trustset import TrustSet

M = TypeVar("M", g.Who, g.Welcome, g.Trust)


class Stranger(ConnectionClosed):
    """The other side failed authentication. The message is one line."""


class Other(NamedTuple):
    """The party at the other end. `kind` and `name` are empty if it presented no key or an unknown one."""

    key: bytes | None
    kind: str = ""
    name: str = ""

    @property
    def is_node(self) -> bool:
        """True if the party may replicate."""
        return self.kind == NODE


class Knock(NamedTuple):
    """A join request from a newcomer with a code: the keys authenticated by TLS, and its message."""

    acceptor: bytes
    dialler: bytes
    name: str
    proof: bytes
    address: str


Admission = Callable[[Knock], Awaitable[g.Welcome | None]]
"""Returns the reply of the code's holder, or None if no holder is waiting or the request is rejected."""


def raw_statements(statements: Iterable[Statement]) -> tuple[msgspec.Raw, ...]:
    """Encode statements for embedding in a message."""
    return tuple(map(g.raw, statements))


def read_statements(found: Iterable[msgspec.Raw]) -> list[Statement]:
    """Decode the output of :func:`raw_statements`. Raises StatementError."""
    try:
        return [msgspec.msgpack.decode(part, type=Statement) for part in found]
    except (msgspec.MsgspecError, RecursionError, UnicodeDecodeError) as error:
        raise StatementError(f"not a statement: {error}") from None


async def accept(
    connection: Connection,
    context: ssl.SSLContext,
    identity: Identity,
    name: str,
    *,
    first: bytes,
    admit: Admission,
) -> tuple[Other, Frames, bytes]:
    """Greet an incoming connection as the node `name`. `first` is the data received so far.

    Return the other party and its first payload after the greeting. Raises Stranger and ConnectionClosed. Wrap the call
    in a timeout.
    """
    tls = await start_tls(connection, context, server=True, first=first)
    key = shown_key(tls)
    frames = Frames(connection, g.MAX_GREETING_BYTES)
    announced = identity.trust.hash
    chain = [*identity.trust.chain(NODE, name), *_removal_of(key, identity.trust)]
    connection.queue(g.encode(g.Who(announced, raw_statements(chain))))
    payload = await frames.next()
    if key is None:
        return Other(None), frames, payload
    try:
        said = g.decode(payload)
    except g.GreetingError:
        return Other(key), frames, payload  # a client that presents a key but logs in another way
    if isinstance(said, g.Join):
        await _let_in(connection, Knock(identity.key.public, key, said.name, said.proof, connection.peer), admit)
    if not isinstance(said, g.Who):
        raise Stranger("an unexpected greeting: `who` must come first")
    other = _identify(identity, key, said)
    if other.is_node:
        frames.known()
        if said.set_hash != announced:
            await _sync_sets(connection, frames, identity)
    return other, frames, await frames.first()


async def dial(
    connection: Connection,
    context: ssl.SSLContext,
    identity: Identity,
    kind: str,
    name: str,
) -> tuple[Other, Frames]:
    """Greet a dialled node as the node or user `name`, and return the other party.

    Raises Stranger, before revealing anything useful, if it is not a node of this cluster. Also raises
    ConnectionClosed.
    """
    tls = await start_tls(connection, context, server=False)
    key = shown_key(tls)
    frames = Frames(connection, g.MAX_GREETING_BYTES)
    said = expected(await frames.next(), g.Who)
    other = _identify(identity, key, said)
    if not other.is_node:
        if kind == NODE and (removal := _removal_of(key, identity.trust)):
            connection.queue(g.encode(g.Who(said.set_hash, raw_statements(removal))))
            await connection.finish("it has been removed")
        raise Stranger(f"{connection.peer} is not a node of this cluster, or has been removed")
    connection.queue(g.encode(g.Who(identity.trust.hash, raw_statements(identity.trust.chain(kind, name)))))
    if kind == NODE and said.set_hash != identity.trust.hash:
        await _sync_sets(connection, frames, identity)
    frames.known()
    return other, frames


async def join(connection: Connection, context: ssl.SSLContext, key: bytes, secret: bytes, name: str) -> TrustSet:
    """Request admission as `name` with a code, and return the cluster's trust set.

    `key` is the public key that `context` presents. Raises Stranger if the code is unknown there, or the reply is not
    from its holder.
    """
    tls = await start_tls(connection, context, server=False)
    acceptor = shown_key(tls)
    if acceptor is None:
        raise Stranger(f"{connection.peer} presented no key")
    frames = Frames(connection, g.MAX_GREETING_BYTES)
    expected(await frames.next(), g.Who)
    connection.queue(g.encode(g.Join(name, join_proof(secret, acceptor, key, name))))
    frames.known()
    try:
        said = expected(await frames.next(), g.Welcome)
    except ConnectionClosed:
        raise Stranger(
            f"{connection.peer} does not know this code: is the command that made it still waiting?"
        ) from None
    try:
        trust = set_of(read_statements(said.statements))
    except StatementError as error:
        raise Stranger(f"{connection.peer}: {error}") from None
    if not is_proof(said.proof, welcome_proof(secret, acceptor, key, trust.cluster, trust.hash)):
        raise Stranger(f"{connection.peer} sent an answer that does not come from the code's issuer")
    return trust


def welcome(secret: bytes, knock: Knock, trust: TrustSet) -> g.Welcome:
    """Build the code holder's reply, once the newcomer is in the set."""
    proof = welcome_proof(secret, knock.acceptor, knock.dialler, trust.cluster, trust.hash)
    return g.Welcome(proof, raw_statements(trust))


def is_invited(secret: bytes, knock: Knock, trust: TrustSet) -> bool:
    """Return whether a newcomer has the code and reached a node of this cluster, not a man in the middle."""
    node = trust.whose(knock.acceptor)
    expected = join_proof(secret, knock.acceptor, knock.dialler, knock.name)
    return node is not None and node[0] == NODE and is_proof(knock.proof, expected)


async def _let_in(connection: Connection, knock: Knock, admit: Admission) -> None:
    answer = await admit(knock)
    if answer is not None:
        connection.queue(g.encode(answer))
    await connection.finish("admitted; it will reconnect" if answer else "not admitted")
    raise ConnectionClosed(connection.why)


def _removal_of(key: bytes | None, trust: TrustSet) -> list[Statement]:
    """Return the proof that the node with this key has been removed, if it has."""
    if key is None or trust.whose(key) is not None:
        return []
    names = [name for name, value in trust.withdrawn(NODE).items() if value.get("key") == key]
    return [statement for name in names for statement in trust.removal(NODE, name)]


def _identify(identity: Identity, key: bytes | None, said: g.Who) -> Other:
    """Identify the holder of this key, after merging the statements that it presented."""
    with suppress(StatementError, OSError):  # the key may be known even without these statements
        chain = read_statements(said.chain)
        if _removal_of(key, identity.trust):  # if two sides have removed each other, neither stands down
            chain = [statement for statement in chain if not statement.is_removal]
        identity.take(chain)
    found = identity.trust.whose(key) if key is not None else None
    return Other(key, *found) if found is not None else Other(key)


async def _sync_sets(connection: Connection, frames: Frames, identity: Identity) -> None:
    """Synchronise two copies of the set.

    Both sides must run this or neither, so they decide by the two hashes that they announced, even if a set has changed
    since. Remaining differences block nothing, because every change is sent to all nodes anyway.
    """
    frames.known()
    trust = identity.trust
    connection.queue(g.encode(g.Trust(trust.hash, tuple(trust.ids()))))
    asked = expected(await frames.next(), g.Trust)
    known: Final = set(asked.ids or ())
    lacking = [statement for statement in trust if statement.hash not in known]
    connection.queue(g.encode(g.Trust(trust.hash, None, raw_statements(lacking))))
    told = expected(await frames.next(), g.Trust)
    try:
        identity.take(read_statements(told.statements))
    except StatementError as error:
        raise Stranger(f"{connection.peer}: {error}") from None
    except OSError:
        pass  # a full disk must not cut the node off; the periodic comparison brings these statements again


def expected(payload: bytes, kind: type[M]) -> M:
    """Decode the greeting message that is expected next. Raises Stranger."""
    try:
        said = g.decode(payload)
    except g.GreetingError as error:
        raise Stranger(str(error)) from None
    if not isinstance(said, kind):
        raise Stranger("an unexpected greeting")
    return said
