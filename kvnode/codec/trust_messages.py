"""Requests about cluster membership. For the rest, see :mod:`.client_messages`. Pure.

Each is answered by one Done, whose value is named here, or by Fail. Statements are those of ``kvnode.security``,
encoded.
"""

from __future__ import annotations

import msgspec

from .client_messages import Message


class TrustGet(Message, frozen=True, array_like=True, tag=109):
    """Read the cluster's trust set.

    Done: a map with "hash" (nil if the cluster is not secured) and "statements" (a list, omitted if the hash equals
    `known`). If there is nothing new, the node first waits up to `wait_ms` for a change.
    """

    id: int
    known: bytes = b""
    wait_ms: int = 0


class TrustPut(Message, frozen=True, array_like=True, tag=110):
    """Add statements. Done: a map with "new" (the number of new ones) and "refused" (a list of reasons)."""

    id: int
    statements: tuple[msgspec.Raw, ...]


class Joins(Message, frozen=True, array_like=True, tag=111):
    """Wait for attempts to join with a code. None is missed after the first such request.

    Done: a list of [number, acceptor's key, dialler's key, name, proof, address], which may be empty after a timeout.
    """

    id: int


class Admit(Message, frozen=True, array_like=True, tag=112):
    """Answer a join attempt with an encoded welcome, or without one to refuse it. Done: nil."""

    id: int
    number: int
    welcome: bytes | None = None


class May(Message, frozen=True, array_like=True, tag=113):
    """Check which of these paths a user may read, or write. Done: a list of booleans."""

    id: int
    user: str
    paths: tuple[tuple[str | int, ...], ...]
    write: bool = False
    answer: str | None = None
    """With this, the paths are questions, and the user has pressed the button with this action."""


class Secure(Message, frozen=True, array_like=True, tag=114):
    """Make the node part of a secured cluster, using this private key (PEM). Done: nil.

    Accepted only on the Unix socket. A node that already has a key requires `replace`.
    """

    id: int
    key: bytes
    statements: tuple[msgspec.Raw, ...]
    replace: bool = False


TrustRequest = TrustGet | TrustPut | Joins | Admit | May | Secure
