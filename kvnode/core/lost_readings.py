"""Settles the siblings that appear when a crash loses a lazy write that a peer still has (R12).

The restarted node writes the path again without knowing the lost version, so its vector does not cover it. The two are
not concurrent, though: a node's current run comes after all its earlier ones. When the lost version returns, the node
repeats its own write over both. That is an ordinary write, which nodes of any release merge correctly.
"""

from __future__ import annotations

from .change import Change
from .entry import Siblings, Version
from .path import Path
from .ticks import Incarnation, name_of


def overtaken(siblings: Siblings, inc: Incarnation | None) -> tuple[Version, Siblings] | None:
    """Return the version of the run `inc`, and the lazy siblings from its node's earlier runs, if both exist."""
    own = next((v for v in siblings if v.inc == inc), None)
    if own is None:
        return None
    lost = tuple(v for v in siblings if v.is_lazy and v is not own and name_of(v.inc) == name_of(own.inc))
    return (own, lost) if lost else None


def change_of(version: Version) -> Change:
    """Return the change that repeats a version."""
    body = version.details
    return Change(
        Path(body.path),
        None if version.is_tombstone else bytes(body.value),
        body.author,
        expiry=body.expiry,
        principal=body.principal,
        ttl_ms=None if body.lease is None else body.lease.ttl_ms,
        lazy=body.lazy,
    )
