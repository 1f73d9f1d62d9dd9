"""Decides whether this node is behind a reader that resumes, and whether it can still catch up (R10)."""

from __future__ import annotations

from collections.abc import Iterator, Set
from contextlib import contextmanager
from typing import Final

from kvnode.codec.client import ranges_of
from kvnode.codec.client_messages import Lag
from kvnode.core.replica import Replica
from kvnode.core.system import maps_in
from kvnode.core.ticks import Incarnation, Known, durable_twin, name_of
from kvnode.node.driver import Driver
from kvnode.node.membership import Membership
from kvnode.node.peers.discovery import NODES
from kvnode.node.upkeep.counters import has_all_that_members_have
from kvnode.security.statements import NODE

from .validation import lacking, obtainable

IN_FLIGHT_MS: Final = 3_000
"""The time after which a peer that is still heard has reported all that it had when the reader arrived."""


def has_peers(replica: Replica) -> bool:
    """Return whether the cluster has another member. That of a partial replica always has."""
    return replica.state.view is not None or bool(replica.members() - {replica.name})


class Resumption:
    """Compares this node with a reader's `context`. `had_peers` is what the reader's last node has said of itself.

    `given_up` is the live set of the nodes that are gone for good, although this store has never heard of them.
    """

    def __init__(
        self,
        driver: Driver,
        membership: Membership,
        context: Known,
        *,
        had_peers: bool,
        given_up: Set[str] = frozenset(),
    ) -> None:
        self._given_up: Final = given_up
        self._driver: Final = driver
        self._replica: Final = driver.replica
        self._membership: Final = membership
        self._context: Final = context
        self._wanted: Final = obtainable(context, driver.replica)
        self._had_peers: Final = had_peers
        self._arrived_ms: Final = driver.now().mono
        self._is_returning: Final = driver.is_starting or not driver.replica.settle.has_caught_up
        self._own_ticks: Final = dict(driver.replica.state.counters)

    def knows_context(self) -> bool:
        """Return whether the node has every change that the reader has seen."""
        return self._wanted <= self._replica.known

    def is_ready(self) -> bool:
        """Return whether the node knows the context, and its store is not in doubt."""
        return self._replica.is_current and self.knows_context()

    def has_caught_up(self) -> bool:
        """Return whether the node is ready, and has dropped the values whose deletes its peers have forgotten."""
        if self._is_returning and not self._replica.is_reconciled():
            return False
        return self.is_ready()

    def writers(self) -> set[str]:
        """Return the other nodes of which the reader has seen changes that this one lacks."""
        missing = lacking(self._wanted, self._replica.known).map
        return {name_of(incarnation) for incarnation in missing} - {self._replica.name} - self._given_up

    def can_catch_up(self) -> bool:
        """Return whether another member may still supply what the node lacks."""
        replica = self._replica
        missing = lacking(self._wanted, replica.known).map
        writers = self.writers()
        if set(self._driver.forgotten_members()) - self._given_up or self._lacks_members(writers):
            return True
        if not has_all_that_members_have(replica):
            return True
        if any(self._is_running(incarnation) for incarnation in missing):
            return True
        if has_peers(replica) and not replica.reachable():
            return True
        return bool(writers) and not self._has_heard_peers_since()

    def lag(self) -> Lag:
        """Describe what the reader needs to tell this node's new writes and deletes from its ignorance."""
        shared = lacking(self._context, lacking(self._wanted, self._replica.known))
        new_after = dict.fromkeys(self._replica.state.counters, 0)
        if self._driver.heard_at:  # a peer may have replaced its earlier writes
            new_after |= self._own_ticks
        return Lag(ranges_of(shared), new_after)

    def _lacks_members(self, writers: set[str]) -> bool:
        """Return whether the reader knows of other nodes, and this store has never heard of them."""
        if not self._had_peers:
            return False
        own = {self._replica.name}
        heard_of = {name_of(incarnation) for incarnation in self._replica.known.map} - own
        heard_of |= self._given_up
        identity = self._membership.identity
        if identity is None:
            return not heard_of or not writers <= heard_of
        unheard = set(identity.trust.names(NODE)) - heard_of - own
        return bool(unheard & writers if heard_of else unheard)

    def _is_running(self, incarnation: Incarnation) -> bool:
        """Return whether this is the latest incarnation of a member without a direct link, whose reports may be old."""
        name = name_of(incarnation)
        if name == self._replica.name or name in self._linked():
            return False
        records = maps_in(self._replica.tree.at((*NODES, name)))
        return any(record.get("inc") == durable_twin(incarnation) for record in records)

    def _has_heard_peers_since(self) -> bool:
        """Return whether all links have outlived the reader's arrival. A dead peer stays linked for some seconds."""
        since_ms = self._arrived_ms + IN_FLIGHT_MS
        return all(self._driver.heard_at.get(name, 0) > since_ms for name in self._linked())

    def _linked(self) -> set[str]:
        return {link.name for link in self._replica.links.values() if link.introduced}


class ReadersAhead:
    """The readers that keep values which this node lacks."""

    def __init__(self) -> None:
        self._resumptions: Final[set[Resumption]] = set()
        self.given_up: Final[set[str]] = set()

    @contextmanager
    def counting(self, resumption: Resumption) -> Iterator[None]:
        """Count a reader for the duration of the block."""
        self._resumptions.add(resumption)
        try:
            yield
        finally:
            self._resumptions.remove(resumption)

    def status(self) -> dict[str, object]:
        """Return the keys of the node's status."""
        if not self._resumptions:
            return {}
        return {"readers_ahead": {"streams": len(self._resumptions), "awaited": sorted(self._awaited())}}

    def give_up(self, name: str) -> bool:
        """Stop waiting for a node that is not a member here. Return False if no reader can be waiting for it."""
        awaited = self._awaited()
        may_be_awaited = name in awaited if awaited else bool(self._resumptions)
        if may_be_awaited:
            self.given_up.add(name)
        return may_be_awaited

    def _awaited(self) -> set[str]:
        return {name for resumption in self._resumptions for name in resumption.writers()}
