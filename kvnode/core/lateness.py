"""Tests for versions that may have reached a partial replica after their successors (R8)."""

from __future__ import annotations

from collections.abc import Collection

from .entry import Siblings, Version
from .peer_state import PeerState
from .ticks import Dot, is_volatile


def may_be_late(link: PeerState, version: Version, held: Siblings, named: Collection[Dot] | None = None) -> bool:
    """Return whether this version may be superseded by one held at its path, or by one that a verdict dropped.

    If it arrived in reply to a query, the versions listed in that query are ruled out, because the peer had them too.
    """
    if any(old.covers(version) for old in held):
        return False
    asked_since = link.doubts.unsure.get(version.key)
    emptied = asked_since is not None and not (asked_since and named is not None)
    if emptied and not any(version.covers(old) for old in held):
        return True
    return any(
        may_supersede(old, version) and not version.covers(old) and (named is None or old.dot not in named)
        for old in held
    )


def may_supersede(one: Version, other: Version) -> bool:
    """Return whether `one` may have overwritten `other`, judging only by fields that cannot be stripped."""
    return one.stamp > other.stamp and (is_volatile(other.inc) or not is_volatile(one.inc))
