"""Selects the acknowledgements to send to a partial replica (R8).

A partial replica does not use acknowledgements for garbage collection. It needs those of other nodes only while one of
its writers waits for ``peer:N`` or ``all``, and then requests them from its peers. A *leaf* is a partial replica whose
hello announces this behaviour.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from .digests import SendTo
from .messages import AckAsk, Process
from .peer.ack_queue import remember
from .peer_state import PeerState
from .state import State
from .ticks import EMPTY, Dot, Incarnation, durable_twin, name_of


class Wanted:
    """At a partial replica: the highest tick of each incarnation that a writer has waited for."""

    def __init__(self, state: State, links: dict[int, PeerState], send: SendTo) -> None:
        self._state: Final = state
        self._links: Final = links
        self._send: Final = send
        self._ticks: Final[dict[Incarnation, int]] = {}

    def add(self, dots: Iterable[Dot]) -> None:
        """Ask all peers who holds these dots."""
        if self._state.view is None:
            return
        new = {inc: tick for inc, tick in sorted(dots) if tick > self._ticks.get(inc, 0)}
        for inc, tick in new.items():
            remember(self._ticks, inc, tick, self._state.limits.names)
        for link in self._links.values():
            if new and link.introduced:
                self._send(link, AckAsk(new))

    def repeat(self, link: PeerState) -> None:
        """Ask a new peer too."""
        if self._ticks:
            self._send(link, AckAsk(dict(self._ticks)))


def unanswered(link: PeerState, process: Process) -> set[Incarnation]:
    """Return the incarnations for which a leaf still waits to hear from this process."""
    told = link.acks.told[process].known if process in link.acks.told else {}
    return {inc for inc, tick in link.acks.wanted.items() if not told.get(inc, EMPTY).covers(1, tick)}


def can_wait(state: State, link: PeerState, changed: set[Incarnation]) -> bool:
    """Return whether our own acknowledgement of these incarnations can wait for the next heartbeat.

    It cannot if the leaf has other links, since it would relay what we seem to lack, or if R3 may depend on it.
    """
    if not changed or len(link.neighbours.links) > 1 or changed & unanswered(link, (state.name, state.session)):
        return False
    return not any(name_of(inc) == link.name or durable_twin(inc) in link.progress.marks for inc in changed)
