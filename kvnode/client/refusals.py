"""Decides when a client without a connection is shut out, rather than waiting for a node. Pure.

A node that does not answer may return, so streams wait for it. A node that refuses the client is another matter, but
one refusal proves little. Another node may still accept the client, and a login reaches the nodes one after the other.
The client is therefore shut out only when it has tried every address since its last connection, and then:

* A node that has admitted it before now refuses it. That node knew the login, so the login was withdrawn.
* Or every node refuses it. None of them may have received a new login yet, so they get :data:`SYNC_S` for that.

A *certain* refusal needs no waiting: the client has no password or token, or the node has announced its withdrawal.
In all other cases a node that does not answer may be the one that knows the login, and the client goes on waiting.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, NamedTuple

from kvnode.transport.address import Address

from .errors import KvError, Refused, refused

LOGIN_REQUIRED: Final = "login_required"
RECHECK_S: Final = 5.0
"""How long a node must refuse a login that it has accepted before. One of version 2.0 also does so while it is busy."""
SYNC_S: Final = 30.0
"""How long the nodes have to receive a login that they have never accepted."""


class _Refusal(NamedTuple):
    error: KvError
    since_s: float
    is_certain: bool


class Refusals:
    """The results of a client's attempts to connect."""

    def __init__(self) -> None:
        self._admitted_at: Final[set[Address]] = set()
        self._tried: Final[set[Address]] = set()
        """The addresses that have failed since the last connection."""
        self._refusals: Final[dict[Address, _Refusal]] = {}
        """Those of them that have refused the client, and have not been down since."""

    def __contains__(self, address: Address) -> bool:
        return address in self._refusals

    def on_admitted(self, address: Address) -> None:
        """Note a connection."""
        self._admitted_at.add(address)
        self.start_over()

    def start_over(self) -> None:
        """Forget the failed attempts, as when the client has got a key."""
        self._tried.clear()
        self._refusals.clear()

    def on_unreachable(self, address: Address) -> None:
        """Note that no node listens at an address."""
        self._tried.add(address)
        self._refusals.pop(address, None)

    def on_no_answer(self, address: Address) -> None:
        """Note an attempt without an answer. A refusal stands, since a node delays its answers to a wrong login."""
        self._tried.add(address)

    def on_refused(self, address: Address, error: KvError, now_s: float, *, is_certain: bool) -> None:
        """Note a refusal."""
        self._tried.add(address)
        earlier = self._refusals.get(address)
        if earlier is None:
            self._refusals[address] = _Refusal(error, now_s, is_certain)
        elif is_certain:
            self._refusals[address] = earlier._replace(is_certain=True)

    def verdict(self, addresses: Sequence[Address], now_s: float) -> Refused | None:
        """Return the error for the streams of a client that is shut out, or None while it should wait."""
        if not self._tried.issuperset(addresses):
            return None
        for address, refusal in self._refusals.items():
            if address in self._admitted_at and _has_stood(refusal, RECHECK_S, now_s):
                return _error_of(refusal)
        refusals = [self._refusals[address] for address in addresses if address in self._refusals]
        if len(refusals) == len(addresses) and all(_has_stood(refusal, SYNC_S, now_s) for refusal in refusals):
            return _error_of(refusals[0])
        return None

    def undecidable(self, addresses: Sequence[Address]) -> KvError | None:
        """Return a refusal on which there can be no verdict until another node answers."""
        if not self._refusals or not self._tried.issuperset(addresses):
            return None
        if self._refusals.keys() >= set(addresses) or not self._admitted_at.isdisjoint(self._refusals):
            return None
        return next(iter(self._refusals.values())).error


def _has_stood(refusal: _Refusal, patience_s: float, now_s: float) -> bool:
    return refusal.is_certain or now_s - refusal.since_s >= patience_s


def _error_of(refusal: _Refusal) -> Refused:
    return refused(LOGIN_REQUIRED, refusal.error.message)


def raise_if_shut_out(error: KvError) -> None:
    """Raise Refused if a call has failed because its client is shut out. Call this before trying again without end."""
    if reason := error.fields.get("shut_out"):
        raise refused(LOGIN_REQUIRED, reason) from None
