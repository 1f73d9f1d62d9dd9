"""Decides what a metered link can do without.

A link is metered if either hello says so. Changes, events, and acknowledgements that say something new cross it as
promptly as any other link. Messages that only show that a process is alive are left out: the link layer probes the link
instead, and a lost link is reported to all nodes.

Heartbeats also reveal clones (R3). The first report about a process is always news, so an older process of the same
name learns of it. Each node that suspects a clone passes on all heartbeats of that name.
"""

from __future__ import annotations

from .messages import Process
from .peer_state import PeerState
from .processes import Held
from .ticks import EMPTY, Incarnation, Ticks, durable_twin, name_of


def is_news(link: PeerState, process: Process, held: Held, changed: set[Incarnation]) -> bool:
    """Return whether the peer needs a report on a process whose ticks of these incarnations have `changed`."""
    told = link.acks.told.get(process)
    if told is None or held.links != told.links or tuple(sorted(held.marks)) != told.marks:
        return True
    if held.partial:
        return False
    if not link.leaf:
        return bool(changed)
    return any(_concerns_leaf(link, inc, told.known.get(inc, EMPTY)) for inc in changed)


def _concerns_leaf(link: PeerState, inc: Incarnation, told: Ticks) -> bool:
    """Return False if all that is new about an incarnation lies outside a partial replica's view."""
    if inc in link.acks.wanted or name_of(inc) == link.name or durable_twin(inc) in link.progress.marks:
        return True
    return link.progress.estimate is None or not link.progress.estimate[inc] <= told
