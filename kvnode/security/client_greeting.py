"""The client side of the greeting, either with its own key or for a password login over an encrypted connection."""

from __future__ import annotations

import ssl
from functools import cache

from kvnode.codec import greeting as g
from kvnode.transport.connection import Connection
from kvnode.transport.frame_reader import Frames
from kvnode.transport.tls import start_tls

from .certificates import dialler, shown_key
from .greeting import Stranger, dial, expected, read_statements
from .identity import Identity, set_of
from .statements import NODE, StatementError


async def greet(connection: Connection, identity: Identity | None) -> bytes:
    """Greet a dialled node, and return the ID of the cluster to which it has proved to belong.

    With an identity, the node's key must belong to a node of the same cluster, which rules out a man in the middle.
    Without one, check the result before you send a password. Raises :class:`Stranger` and ConnectionClosed.
    """
    if identity is None:
        return await _greet_without_key(connection)
    found = identity.trust.whose(identity.key.public)
    if found is None:
        raise Stranger("the cluster no longer knows this key: join it again")
    await dial(connection, dialler(identity.key), identity, *found)
    return identity.trust.cluster


async def _greet_without_key(connection: Connection) -> bytes:
    key = shown_key(await start_tls(connection, _anonymous(), server=False))
    if key is None:
        raise Stranger(f"{connection.peer} presented no key")
    who = expected(await Frames(connection, g.MAX_GREETING_BYTES).next(), g.Who)
    try:
        chain = set_of(read_statements(who.chain))
    except StatementError as error:
        raise Stranger(f"{connection.peer} cannot prove its cluster: {error}") from None
    holder = chain.whose(key)
    if holder is None or holder[0] != NODE:
        raise Stranger(f"{connection.peer} is not a node of the cluster that it names")
    return chain.cluster


@cache
def _anonymous() -> ssl.SSLContext:
    return dialler()
