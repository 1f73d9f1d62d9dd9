"""Bugs in nodes' knowledge of themselves and of each other: sessions, digests, estimates, stores."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from kvnode.core import gaps, restore
from kvnode.core.dot_index import DotIndex
from kvnode.core.effects import Now, Persist
from kvnode.core.entry import Run, Version
from kvnode.core.messages import End
from kvnode.core.path import Pattern
from kvnode.core.peer.outbound import OutboundSessions, Sending
from kvnode.core.peer.progress import Progress
from kvnode.core.peer_state import PeerState
from kvnode.core.restore import Restorable
from kvnode.core.state import State
from kvnode.core.stored_state import StoredState
from kvnode.core.sync import Sync
from kvnode.core.ticks import Incarnation, Known, Ticks, durable_twin

from .hunting import bug, dense, trace

_add = State.add
_doubt = restore.doubt
_apply = Sync._apply
_finish = Sync._finish
_has_now = Progress.has_now
_hash = Known.hash
_offer_to = Sync._offer_to
_persist = State._persist
_pump = Sync.pump
_resolved = Sync.resolved
_start = Sync.start


# -- one's own store -------------------------------------------------------------------------------------------


@bug("acknowledged-before-persist", StoredState, "_persist")
def persist_and_believe_it(self: State) -> Persist:
    """A transaction counts as durable before it is synced."""
    effect = _persist(self)
    for inc, ticks in effect.known.items():
        self.durable.union(inc, ticks or Ticks())
    return effect


@bug("volatile-dots-persisted", State, "add", dense("crash stop"))
def add_and_persist_volatile(self: State, key: bytes, version: Version) -> bool:
    """The known ticks of volatile changes are stored like all others; the values are not."""
    added = _add(self, key, version)
    self.known_changed[version.inc] = None
    self.store_now()
    return added


@bug("damaged-store-keeps-known", restore, "doubt", dense("damage doubt"))
def doubt_nothing(state: Restorable, doubts: Iterable[str]) -> None:
    """A damaged store keeps its known ticks."""
    known = state.known.copy()
    _doubt(state, doubts)
    state.known = known
    state.known_changed.clear()


# -- sessions --------------------------------------------------------------------------------------------------


@bug("ranges-before-versions", Sync, "pump")
def pump_ranges_first(self: Sync, link: PeerState, now: Now) -> None:
    """A session sends its ranges before the versions that superseded them."""
    sending = link.outbound.sending
    if (
        sending is not None
        and link.progress.estimate is not None
        and sending.keys
        and sending.backlog.ranges
        and not link.partial
    ):
        self._send(
            link, End({inc: t.bounds for inc, t in sending.backlog.ranges.items()}, link.outbound.epoch, settle=False)
        )
        for inc, ticks in sending.backlog.ranges.items():
            link.progress.estimate.union(inc, ticks)
        sending.backlog.ranges.clear()
    _pump(self, link, now)


@bug("pause-outlives-its-session", OutboundSessions, "_end_session")
def end_but_stay_paused(self: OutboundSessions) -> None:
    """A paused session ends, and leaves its timer running."""
    self.sending = None


@bug("ranges-from-a-moving-known", Sync, "_finish", trace("written-during-a-session.plan"))
def finish_with_what_is_known_now(self: Sync, link: PeerState, sending: Sending, now: Now) -> None:
    """A session computes its ranges at the end instead of the start."""
    known = self._state.known
    live = self._state.live
    estimate = link.progress.estimate or Known()
    for inc in sending.incs:
        sending.backlog.ranges[inc] = known[inc] - estimate[inc] - Ticks.of(*live.get(inc, ()))
    _finish(self, link, sending, now)


@bug("slices-from-a-moving-index", DotIndex, "snapshot", trace("replaced-before-its-slice.plan"))
def look_up_each_tick_late(self: DotIndex, span: range) -> Iterator[tuple[int, bytes]]:
    """A session lists the ticks that are live when it gets to them, instead of those that were at its start."""
    return ((tick, key) for tick in span if (key := self.get(tick)) is not None)


@bug("change-waits-for-a-session", Sync, "_offer_to", trace("change-during-a-copy.txt"))
def offer_behind_a_session(
    self: Sync, link: PeerState, estimate: Known, versions: Sequence[Version], run: Run | None, now: Now
) -> None:
    """Live changes wait until the running session ends."""
    if link.outbound.sending is None:
        _offer_to(self, link, estimate, versions, run, now)
    for version in versions:
        self.mark_dirty(link, version.inc, now, urgent=True)


@bug("partial-replica-passes-ranges-on", Sync, "start")
def start_as_if_full(self: Sync, link: PeerState, now: Now, *, settle: bool) -> None:
    """A partial replica sends all ranges it knows, not just its own."""
    view = self._state.view
    vars(self._state)["view"] = None
    _start(self, link, now, settle=settle)
    vars(self._state)["view"] = view


@bug("partial-replica-passes-ranges-on", Sync, "_finish")
def finish_as_if_full(self: Sync, link: PeerState, sending: Sending, now: Now) -> None:
    """Ranges are sent to a partial replica."""
    partial, link.partial = link.partial, False
    _finish(self, link, sending, now)
    link.partial = partial


@bug("partial-replica-passes-ranges-on", Sync, "_apply")
def apply_whoever_says_it(self: Sync, link: PeerState, ranges: dict[Incarnation, Ticks], epoch: int, now: Now) -> None:
    """Ranges are accepted by partial replicas, and from them."""
    for inc, ticks in ranges.items():
        if link.progress.estimate is not None:
            link.progress.estimate.union(inc, ticks)
    self.dirty_others([inc for inc, ticks in ranges.items() if self._state.learn(inc, ticks)], link, now)


@bug("gaps-closed-too-early", Sync, "_apply", trace("gaps-closed-too-early.txt"))
def apply_before_comparing(self: Sync, link: PeerState, ranges: dict[Incarnation, Ticks], epoch: int, now: Now) -> None:
    """A partial replica closes its gaps at the end of a session, before the comparison."""
    _apply(self, link, ranges, epoch, now)
    gaps.close(self._state, link, link.repair.covered)


@bug("wider-view-keeps-known", restore, "may_be_wider", trace("wider-view.txt"))
def never_wider(view: tuple[Pattern, ...] | None, stored: bytes) -> bool:
    """A store keeps its known ticks when its view is widened."""
    return False


@bug("closed-run-taken-from-anybody", Sync, "_guards", trace("taken-from-one-who-has-not-heard.txt"))
def refuse_nothing(self: Sync, link: PeerState, inc: Incarnation) -> bool:
    """Ticks of a closed incarnation are accepted from any peer."""
    return False


@bug("closed-run-taken-on-a-volatile-word", Sync, "_guards", trace("believed-though-not-durable.txt"))
def guard_by_the_digest(self: Sync, link: PeerState, inc: Incarnation) -> bool:
    """A peer with a complete closed incarnation is trusted even if it holds that only in memory."""
    if not self._state.is_closed(inc) or durable_twin(inc) in link.progress.marks:
        return False
    said = link.progress.base[inc]
    return not said or not said.is_whole or not self._state.known[inc] <= said


# -- what peers are believed to have ---------------------------------------------------------------------------


@bug("digest-misses-an-incarnation", Known, "hash")
def hash_without_the_oldest(self: Known, without: Iterable[Incarnation] = ()) -> int:
    """The summary of a digest leaves out the incarnation that changed longest ago."""
    return _hash(self, {*without, *list(self.map)[:1]})


@bug("estimate-united", Sync, "resolved")
def resolved_on_top(self: Sync, link: PeerState, estimate: Known, now: Now) -> None:
    """A digest is merged into the old estimate, even one from before the peer's restart."""
    believed: dict[str, Known] = vars(self).setdefault("believed", {})
    for inc, ticks in believed.setdefault(link.name, Known()).map.items():
        estimate.union(inc, ticks)
    believed[link.name] = estimate.copy()
    _resolved(self, link, estimate, now)


@bug("estimate-without-holes", Progress, "has_now", dense("backlog"))
def has_all_up_to_now(self: Progress, version: Version) -> None:
    """A peer that has a version is assumed to have all earlier ticks of its incarnation."""
    _has_now(self, version)
    if self.estimate is not None:
        self.estimate.union(version.inc, Ticks.upto(version.tick))
