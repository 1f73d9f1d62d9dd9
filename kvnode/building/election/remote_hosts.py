"""Spares metered links the heartbeats that say nothing new. Pure: times are in seconds of a steady clock.

Another host is *remote* if every route to it has a metered link. A heartbeat that repeats the previous one is marked,
and does not cross such a link. Instead, a remote host's last heartbeat stays valid for as long as there is a route to
it. So the links alone decide whether it is alive, and the election's rules are the same for all hosts.

Heartbeats are lost when a link breaks. Therefore, after any change of the routes, a host *asks* each remote host for a
heartbeat until one arrives. It also asks a host whose heartbeat has expired, for example after a stall. Heartbeats
that ask or answer always cross.
"""

from __future__ import annotations

import math
from collections.abc import Mapping, Set
from typing import Final

from .heartbeat import Heartbeat

REFRESH_S: Final = 600.0
"""A heartbeat crosses at least this often, in case a link between two other nodes has lost one unnoticed."""

Links = Mapping[str, frozenset[str]]
"""The members to which each member is linked."""


class RemoteHosts:
    """The remote hosts, as the host `name` sees them."""

    def __init__(self, name: str) -> None:
        self._name: Final = name
        self._links: Links = {}
        self._remote: set[str] = set()
        self._heard: Set[str] = frozenset()
        self._asked: set[str] = set()
        self._crossed: Heartbeat | None = None
        """The last heartbeat that was not marked, or None if the next one has to cross in any case."""
        self._crossed_at = -math.inf

    def step(self, links: Links, metered: Set[str], hosts: Set[str], heard: Set[str]) -> bool:
        """Find the remote ones among the other `hosts`. Return True if a heartbeat should ask one at once."""
        nearby = set() if self._name in metered else _reached(self._name, links, avoiding=metered)
        remote = _reached(self._name, links, avoiding=set()).intersection(hosts) - nearby
        if links != self._links:
            self._links = links
            self.ask_again()
        new = remote - self._remote
        lapsed = remote.intersection(self._heard) - heard
        self._asked = (self._asked & remote) | new | (remote - heard)
        self._remote = remote
        self._heard = heard
        return bool(new or lapsed)

    def ask_again(self) -> None:
        """Treat all remote hosts as new at the next step, since heartbeats may have been lost."""
        self._remote = set()
        self._crossed = None

    def on_heartbeat(self, host: str, asks: tuple[str, ...]) -> None:
        """Record another host's heartbeat, with the hosts that it `asks`."""
        self._asked.discard(host)
        if self._name in asks:
            self._crossed = None

    def presumed_alive(self) -> set[str]:
        """Return the hosts whose last heartbeat stays valid."""
        return set(self._remote)

    def asked(self) -> tuple[str, ...]:
        """Return the hosts from which this one wants a heartbeat."""
        return tuple(sorted(self._asked))

    def on_send(self, heartbeat: Heartbeat, now: float) -> bool:
        """Record that this host sends a heartbeat. Return True if it has to cross metered links."""
        if heartbeat == self._crossed and not self._asked and now < self._crossed_at + REFRESH_S:
            return False
        self._crossed = heartbeat
        self._crossed_at = now
        return True


def _reached(start: str, links: Links, avoiding: Set[str]) -> set[str]:
    reached: set[str] = set()
    frontier = {start}
    while frontier:
        reached |= frontier
        frontier = {peer for name in frontier for peer in links.get(name, ())} - reached - avoiding
    return reached
