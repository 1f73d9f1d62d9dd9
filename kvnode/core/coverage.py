"""Marks on rare branches of the core, so that the simulator can show that each of them was taken.

The technique comes from FoundationDB (test probes) and TigerBeetle. Marks do nothing outside a simulation; the
simulator installs a callback with :func:`set_hook` for each run. Every name is listed in :data:`ALL`.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

ALL: Final = frozenset(
    {
        "stamp-skew",
        "strip",
        "forget",
        "forget-blocked-by-sibling",
        "void",
        "refused-closed",
        "session-tainted",
        "session-superseded-midway",
        "session-restarted",
        "session-held",
        "session-sliced",
        "series-written",
        "series-merged",
        "series-copied",
        "session-gathered",
        "ranges-joined",
        "reply-sliced",
        "reply-paused",
        "rejoin-sliced",
        "range-over-awaited",
        "digest-overtaken",
        "settle-differs",
        "settle-drop",
        "settle-restore",
        "partial-missed",
        "partial-gaps-closed",
        "partial-asked",
        "partial-asked-again",
        "partial-held-back",
        "digest-buckets",
        "lazy-relay",
        "lazy-saved",
        "duplicate-session",
        "own-ticks-ahead",
        "dot-clash",
        "own-incarnation-closed",
        "redundant-link",
        "link-gap",
        "link-duplicate",
        "doubt",
        "restored-store",
        "volatile-over-durable",
        "lost-reading",
        "cas-refused",
        "event-duplicate",
        "event-dropped",
    }
)


def _nothing(name: str) -> None:
    pass


_hook: Callable[[str], None] = _nothing


def hit(name: str) -> None:
    """Record that a rare branch was taken."""
    _hook(name)


def set_hook(hook: Callable[[str], None] | None) -> None:
    """Install `hook` to be called for every mark. None removes it."""
    global _hook
    _hook = hook or _nothing
