"""Determines whether one version superseded another, which a partial replica cannot decide alone (R8).

Members do not wait for partial replicas before stripping a vector or forgetting a tombstone. A version that arrives
over a fast link may therefore no longer name the version it superseded, which may still be in flight on a slow link. So
the partial replica queries the path (R5):

* at the sender, when a version arrives next to one that it may have superseded, or vice versa;
* at all other peers too, when a verdict from one peer drops a version.

Until the reply arrives, a version is ignored if it is older (a write's stamp exceeds every stamp it supersedes) or if
its path was emptied. The reply is reliable: vectors are stripped and tombstones forgotten only once every member has
the versions they superseded, the query is sent after that, and anything in flight arrives before the reply. If the path
gains or loses another version between query and reply, the query is repeated.

A version from another partial replica is applied immediately, since it may have no other route, and then checked
with a different peer.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from typing import Final

from . import coverage
from .effects import Now
from .entry import Version
from .lateness import may_be_late, may_supersede
from .peer_state import PeerState
from .reconcile import Reconciler, Take
from .state import State
from .ticks import Dot


class PartialReplica:
    """A partial replica's checks on incoming versions. `links` is shared with it; `take` is its receive callback."""

    def __init__(self, state: State, links: Mapping[int, PeerState], settle: Reconciler, take: Take) -> None:
        self._state: Final = state
        self._take: Final = take
        self._links: Final = links
        self._settle: Final = settle

    def hear_all(self, link: PeerState, versions: Sequence[Version], now: Now) -> None:
        """Handle the versions of one unsolicited message."""
        for version in versions:
            self._hear(link, version, now)

    def _hear(self, link: PeerState, version: Version, now: Now) -> None:
        state = self._state
        if state.known.has(version.inc, version.tick) or not state.in_view(version.details.path):
            self._take(link, version, now)
            return
        held = state.tree.get(version.key)
        older = may_be_late(link, version, held, self._asked(link, version))
        newer = any(may_supersede(version, old) and not version.covers(old) for old in held)
        if older and not link.partial and link.doubts.hold_back(version.dot, state.limits.unsure):
            coverage.hit("partial-held-back")
            link.progress.has_now(version)
        else:
            self._take(link, version, now)
        if older or newer:
            coverage.hit("partial-asked")
            self._ask(link, version.key)

    def _asked(self, link: PeerState, version: Version) -> Collection[Dot] | None:
        """Return the dots listed in the query that this version answers.

        A large version is sent ahead of the reply, and a peer never resends a version unless it was reported missing.
        """
        walk = link.repair.walk
        return walk.named.get(version.key) if walk is not None and version.dot in link.doubts.doubted else None

    def _ask(self, link: PeerState, key: bytes) -> None:
        """Query the sender or, failing that, a full replica."""
        whole = (other for other in (link, *self._links.values()) if other.ready and not other.partial)
        asked = next(whole, None)
        if asked is not None:
            self._settle.ask_again(asked, key)
