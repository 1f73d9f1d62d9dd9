"""Answers one client's requests about cluster membership."""

from __future__ import annotations

from collections import deque
from collections.abc import Awaitable, Callable, Mapping
from typing import Any, Final

import anyio

from kvnode.codec import greeting as g
from kvnode.codec import trust_messages as t
from kvnode.codec.client_messages import Message
from kvnode.node.application import AccessPolicy
from kvnode.node.membership import Caller, Membership
from kvnode.security.greeting import Knock, raw_statements, read_statements
from kvnode.security.identity import set_of
from kvnode.security.keys import PrivateKey
from kvnode.security.rights import WRITE, Rights, rights_of
from kvnode.security.statements import GRANT, LOGIN, NODE, USER, Statement, StatementError
from kvnode.security.trustset import TrustSet

from .validation import RequestError

POLL_S: Final = 20.0
"""How long one request waits for a newcomer."""
MAX_WAIT_MS: Final = 600_000
"""The longest wait for a change of the trust set."""

Answer = Callable[[Any], Awaitable[Any]]


class TrustCalls:
    """Handlers for `caller`'s requests to `membership`. `answers` supplies the result for each request type."""

    def __init__(self, membership: Membership, caller: Caller, policy: AccessPolicy) -> None:
        self._policy: Final = policy
        self._membership: Final = membership
        self._caller: Final = caller
        self._knocks: Final[deque[tuple[int, Knock]]] = deque(maxlen=64)
        self._knocked = anyio.Event()
        self._changed = anyio.Event()
        self._end: Callable[[], None] | None = None
        self.answers: Final[Mapping[type[Message], Answer]] = {
            t.TrustGet: self._get,
            t.TrustPut: self._put,
            t.Joins: self._joins,
            t.Admit: self._admit,
            t.May: self._may,
            t.Secure: self._secure,
        }

    def close(self) -> None:
        """Stop waiting for newcomers, because the client has disconnected."""
        if self._end is not None:
            self._end()

    def changed(self) -> None:
        """Answer the requests that wait for a change of the trust set."""
        self._changed.set()
        self._changed = anyio.Event()

    async def _get(self, request: t.TrustGet) -> Any:
        identity = self._membership.identity
        if request.wait_ms > 0 and request.known == (b"" if identity is None else identity.trust.hash):
            with anyio.move_on_after(min(request.wait_ms, MAX_WAIT_MS) / 1000):
                await self._changed.wait()
        identity = self._membership.identity
        if identity is None:
            return {"hash": None}
        trust = identity.trust
        if trust.hash == request.known:
            return {"hash": trust.hash}
        shown = [statement for statement in trust if self._caller.operator or statement.said.kind != LOGIN]
        if self._membership.rights(self._caller).visit is not None:
            shown = [statement for statement in shown if not self._names_another_user(statement)]
        return {"hash": trust.hash, "statements": raw_statements(shown)}

    def _names_another_user(self, statement: Statement) -> bool:
        return statement.said.kind in (USER, GRANT) and statement.said.name != self._caller.user

    async def _put(self, request: t.TrustPut) -> Any:
        if self._membership.identity is None:
            raise RequestError("not_secured", "this node is not in a secured cluster")
        try:
            taken = self._membership.take(read_statements(request.statements))
        except StatementError as error:
            raise RequestError("bad_value", str(error)) from None
        except OSError as error:
            raise RequestError("store_unavailable", f"the trust set cannot be written: {error.strerror}") from None
        return {"new": len(taken.new), "refused": [why for _, why in taken.refused]}

    async def _joins(self, request: t.Joins) -> Any:
        if self._end is None:
            self._end = self._membership.invitations.wait(self._knock)
        if not self._knocks:
            self._knocked = anyio.Event()
            with anyio.move_on_after(POLL_S):
                await self._knocked.wait()
        found = [(number, *knock) for number, knock in self._knocks]
        self._knocks.clear()
        return found

    def _knock(self, number: int, knock: Knock) -> None:
        self._knocks.append((number, knock))
        self._knocked.set()

    async def _admit(self, request: t.Admit) -> Any:
        try:
            welcome = None if request.welcome is None else g.decode(request.welcome)
        except g.GreetingError as error:
            raise RequestError("bad_value", str(error)) from None
        self._membership.invitations.answer(request.number, welcome if isinstance(welcome, g.Welcome) else None)

    async def _may(self, request: t.May) -> Any:
        identity = self._membership.identity
        if identity is None or _is_node(identity.trust, request.user):
            return [True] * len(request.paths)
        if not self._membership.user(request.user).is_known:
            return [False] * len(request.paths)
        rights = self._policy.effective_rights(rights_of(identity.trust, request.user))
        if request.answer is not None:
            return [self._policy.may_answer(rights, path, request.answer) for path in request.paths]
        if request.write:
            return [self._may_write(rights, path) for path in request.paths]
        return [rights.reads_whole(path) for path in request.paths]

    def _may_write(self, rights: Rights, path: tuple[str | int, ...]) -> bool:
        return rights.may(path, WRITE) and self._policy.may_write(rights, path)

    async def _secure(self, request: t.Secure) -> Any:
        if not self._caller.is_local:
            raise RequestError("denied", "a key can be installed only through the node's Unix socket")
        try:
            trust = set_of(read_statements(request.statements))
            self._membership.adopt(PrivateKey.parse(request.key), trust, replace=request.replace)
        except (StatementError, ValueError) as error:
            raise RequestError("bad_value", str(error)) from None
        except OSError as error:
            raise RequestError("store_unavailable", f"the key cannot be written: {error.strerror}") from None


def _is_node(trust: TrustSet, principal: str) -> bool:
    """Return whether the principal is ``node NAME``: a client that uses a node's key and has all rights."""
    word, _, name = principal.partition(" ")
    return word == NODE and trust.value(NODE, name) is not None and trust.value(USER, principal) is None
