"""Cluster membership calls: managing the trust set, admitting newcomers and securing a node."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from contextlib import suppress
from typing import Any, Final

import anyio

from kvnode.codec import greeting as g
from kvnode.codec import trust_messages as t
from kvnode.codec.client import AnyRequest
from kvnode.codec.framing import HEADER_BYTES
from kvnode.core.path import Path
from kvnode.security.greeting import Knock, raw_statements, read_statements
from kvnode.security.identity import Identity, set_of
from kvnode.security.keys import PrivateKey
from kvnode.security.rights import Rights, rights_of
from kvnode.security.statements import Statement, StatementError
from kvnode.security.trustset import TrustSet

from .calls import done_value
from .errors import KvError, Refused
from .liveness import while_node_answers
from .session import LinkChanges, Session

TIMEOUT_S: Final = 10.0
POLL_TIMEOUT_S: Final = 30.0
REFRESH_S: Final = 300.0


class Trust:
    """Membership calls on one node. They raise the errors in :mod:`.errors`."""

    def __init__(self, session: Session) -> None:
        self._session: Final = session

    async def get(self) -> TrustSet | None:
        """Fetch the trust set and verify its signatures. Return None if the node is not in a secured cluster."""
        found = await self._ask(t.TrustGet(self._session.next_id()), read=True)
        if not isinstance(found, dict) or found.get("hash") is None:
            return None
        return set_of(read_statements(g.raw(row) for row in found.get("statements", ())))

    async def rights(self, user: str) -> Rights:
        """Fetch a user's current read and write rights, which are unrestricted if the cluster is not secured."""
        trust = await self.get()
        return Rights((), operator=True) if trust is None else rights_of(trust, user)

    @property
    def listed(self) -> list[Path]:
        """The subtrees that this client has listed last. A listing leaves out what the user may not read."""
        return list(dict.fromkeys(self._session.listed))

    @property
    def is_refused(self) -> bool:
        """True if the client is disconnected because a node wants a login, or rejects the one it was given."""
        return self._session.node is None and "login_required" in self._session.failure().fields.get("codes", ())

    async def until_shut_out(self) -> Refused:
        """Wait until the cluster no longer lets the client in, and return the reason."""
        while self._session.refusal is None:
            await self._session.link_changed.wait()
        return self._session.refusal

    async def keep(self, identity: Identity) -> None:
        """Keep the trust set of `identity` up to date, from whichever node is connected, until cancelled.

        This prevents a removed host from posing as a member of the cluster.
        """
        known = b""

        async def refresh() -> None:
            nonlocal known
            with suppress(KvError, StatementError, OSError):  # retried at the next refresh
                known = await self.update(identity.take, known)

        async def periodically() -> None:
            while True:
                await anyio.sleep(REFRESH_S)
                await refresh()

        async with anyio.create_task_group() as tasks:
            tasks.start_soon(periodically)
            async for node in LinkChanges(self._session):
                if node:
                    await refresh()
            tasks.cancel_scope.cancel()

    async def update(
        self, take: Callable[[list[Statement]], object], known: bytes = b"", *, wait: bool = False
    ) -> bytes:
        """Pass the node's statements to `take`, unless their hash is `known`. Returns the hash for the next call.

        With `wait`, the node first waits some minutes for a change.
        """
        wait_s = REFRESH_S if wait else 0.0
        request = t.TrustGet(self._session.next_id(), known, round(wait_s * 1000))
        found = await self._ask(request, read=True, timeout_s=TIMEOUT_S + wait_s)
        if "statements" in found:
            take(read_statements(g.raw(row) for row in found["statements"]))
        return bytes(found.get("hash") or b"")

    async def put(self, statements: Iterable[Statement]) -> list[str]:
        """Submit statements to the node, which forwards them to the others. Return the reasons for any rejections."""
        found = await self._ask(t.TrustPut(self._session.next_id(), raw_statements(statements)))
        return [str(why) for why in found["refused"]]

    async def may(self, user: str, paths: Iterable[tuple[str | int, ...]], *, write: bool = False) -> list[bool]:
        """Check for each path whether `user` may read or write it."""
        request = t.May(self._session.next_id(), user, tuple(map(tuple, paths)), write)
        return [found is True for found in await self._ask(request, read=True)]

    async def may_answer(self, user: str, question: Path, action: str) -> bool:
        """Check whether `user` may give this answer to a question."""
        request = t.May(self._session.next_id(), user, (tuple(question),), write=True, answer=action)
        return list(await self._ask(request, read=True)) == [True]

    async def newcomers(self) -> list[tuple[int, Knock]]:
        """Wait for newcomers that present a code. May return none; after the first call, none are missed."""
        async with while_node_answers(self._session):
            knocks = await self._ask(t.Joins(self._session.next_id()), timeout_s=POLL_TIMEOUT_S)
        return [(int(number), Knock(*knock)) for number, *knock in knocks]

    async def admit(self, number: int, welcome: g.Welcome | None) -> None:
        """Reply to a newcomer. None rejects it."""
        data = None if welcome is None else g.encode(welcome)[HEADER_BYTES:]
        await self._ask(t.Admit(self._session.next_id(), number, data))

    async def secure(self, key: PrivateKey, trust: TrustSet, *, replace: bool = False) -> None:
        """Have the node join a secured cluster with this key. The client must be on the node's Unix socket."""
        await self._ask(t.Secure(self._session.next_id(), key.pem(), raw_statements(trust), replace))

    async def _ask(self, request: AnyRequest, *, read: bool = False, timeout_s: float = TIMEOUT_S) -> Any:
        answer = await self._session.call(request, timeout_s, read=read)
        return done_value(answer)
