"""Keeps the tokens of locks growing, without an entry for each lock that has ever been held.

Clocks cannot do that, since they may be set back. So a node records the highest token of all its locks at
``@.locks.NODE``, in the batch that takes a lock. If the lock has no entries, it lifts the token above all such records.

``PATH.token`` is then needed only by the other nodes, whose holder learns from it that the lock was taken during a cut.
It expires after :data:`KEEP_MS`. A node without other members deletes it with the lease.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any, Final

from msgspec.structs import replace

from kvnode.codec.values import ValueCodecError, pack, unpack
from kvnode.core.change import Change
from kvnode.core.entry import Siblings
from kvnode.core.path import Path
from kvnode.core.replica import Replica

from .counter_writes import Expansion

LOCKS: Final = Path(("@", "locks"))
KEEP_MS: Final = 86_400_000
MAX_LEAD_MS: Final = 86_400_000
"""A token that is further ahead of the clock keeps its entry, so that it does not lift those of all other locks."""


class LockTokens:
    """Completes the batches that take and release the locks of one node."""

    def __init__(self, replica: Replica, wall_ms: Callable[[], int]) -> None:
        self._replica: Final = replica
        self._wall_ms: Final = wall_ms
        self._record: Final = LOCKS / (replica.name,)
        self._highest = 0
        """Includes the batches that have yet to be applied."""

    def expand(self, changes: Sequence[Change]) -> Expansion | None:
        """Return the changes to store, or None if the batch needs no others."""
        lease = changes[0]
        if lease.expect is None or self._replica.state.view is not None:
            return None
        if len(changes) == 1 and lease.value is None:
            return self._release(lease)
        if len(changes) == 2 and lease.ttl_ms is not None and changes[1].path == (*lease.path, "token"):
            return self._acquire(lease, changes[1])
        return None

    def _acquire(self, lease: Change, last: Change) -> Expansion | None:
        token = token_of_lease(lease.value)
        if token is None or last.value != pack(token):
            return None
        for _, siblings in self._replica.tree.scan(LOCKS):
            self._highest = max([self._highest, *_tokens_in(siblings)])
        now_ms = self._wall_ms()
        if token > max((now_ms + MAX_LEAD_MS) * 1000, self._highest + 1):
            return None
        if not lease.expect and not last.expect:
            token = max(token, self._highest + 1)
        self._highest = max(self._highest, token)
        lease = replace(lease, value=pack(_decoded(lease.value) | {"token": token}))
        last = replace(last, value=pack(token), expiry=now_ms + KEEP_MS)
        return Expansion([], [lease, last], [Change(self._record, pack(self._highest), "node")])

    def _release(self, delete: Change) -> Expansion | None:
        leases = self._replica.tree.at(delete.path)
        last = self._replica.tree.at((*delete.path, "token"))
        if len(leases) != 1 or len(last) != 1 or self._replica.acks.others():
            return None
        if last[0].expiry is None or _tokens_in(last) != [token_of_lease(bytes(leases[0].details.value))]:
            return None
        return Expansion([], [delete], [Change(delete.path / ("token",), None, "node")])


def token_of_lease(packed: bytes | None) -> int | None:
    """Return the token in the value of a lock, or None for any other value."""
    match _decoded(packed):
        case {"token": int(token), "session": _, "holder": _}:
            return token
    return None


def _tokens_in(siblings: Siblings) -> list[int]:
    values = [_decoded(bytes(version.details.value)) for version in siblings]
    return [value for value in values if type(value) is int]


def _decoded(packed: bytes | None) -> Any:
    try:
        return None if packed is None else unpack(packed)
    except ValueCodecError:
        return None
