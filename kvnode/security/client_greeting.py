"""The client side of the greeting, either with its own key or for a password login over an encrypted connection."""

from __future__ import annotations

import ssl
from functools import cache

from kvnode.codec import greeting as g
from kvnode.transport.connection import Connection
from kvnode.transport.frame_reader import Frames
from kvnode.transport.tls import start_tls

from .certificates import dialler, shown_key
from .greeting import Stranger, dial, expected
from .identity import Identity


async def greet(connection: Connection, identity: Identity | None) -> None:
    """Greet a dialled node.

    With an identity, the node's key must belong to a node of the same cluster, which rules out a man in the middle.
    Without one, a password goes to an unauthenticated server, so use that only on a trusted network. Raises
    :class:`Stranger` and ConnectionClosed.
    """
    if identity is None:
        tls = await start_tls(connection, _anonymous(), server=False)
        if shown_key(tls) is None:
            raise Stranger(f"{connection.peer} presented no key")
        frames = Frames(connection, g.MAX_GREETING_BYTES)
        expected(await frames.next(), g.Who)
        return
    found = identity.trust.whose(identity.key.public)
    if found is None:
        raise Stranger("the cluster no longer knows this key: join it again")
    await dial(connection, dialler(identity.key), identity, *found)


@cache
def _anonymous() -> ssl.SSLContext:
    return dialler()
