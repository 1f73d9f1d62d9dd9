"""Bugs in reconciliation, notifications and events."""

from __future__ import annotations

from collections.abc import Collection

from kvnode.core import partial_replica
from kvnode.core.effects import Now
from kvnode.core.entry import Siblings, Version
from kvnode.core.events import Events
from kvnode.core.messages import Event, PathAsk, PathTell, PrintAsk
from kvnode.core.peer_state import PeerState
from kvnode.core.reconcile import Reconciler
from kvnode.core.state import State
from kvnode.core.ticks import Dot, Incarnation

from .hunting import MANY, bug, dense, trace

_answer_prints = Reconciler.answer_prints
_receive = Events.receive


@bug("settle-not-atomic", Reconciler, "answer_prints", dense("slow reset", operations=MANY))
def answer_prints_and_remember(self: Reconciler, link: PeerState, message: PrintAsk, now: Now) -> None:
    """A verdict uses the dots held at the time of the earlier fingerprint query."""
    held = {version.dot: key for key, version in self._state.tree.versions()}
    vars(self._state)["held_then"] = held
    _answer_prints(self, link, message, now)


@bug("settle-not-atomic", State, "holds")
def holds_as_remembered(self: State, dot: tuple[Incarnation, int], key: bytes) -> bool:
    """Look the dot up in the state saved at the fingerprint query."""
    held: dict[tuple[Incarnation, int], bytes] | None = vars(self).get("held_then")
    return held is None or held.get(dot) == key


@bug("verdict-while-behind", Reconciler, "answer_paths", dense("slow reset", (10, 12), MANY))
def judge_without_knowing(self: Reconciler, link: PeerState, message: PathAsk, now: Now) -> None:
    """A node that is behind makes others drop versions that it has not received yet."""
    state = self._state
    told = []
    for key, dots in message.paths:
        siblings = tuple(v for v in state.tree.get(key) if v.dot not in dots)
        told.append((key, siblings, tuple(dot for dot in dots if not state.holds(dot, key))))
    self._send(link, PathTell(tuple(told)))


@bug("drop-untold", State, "drop")
def drop_quietly(self: State, key: bytes, version: Version, why: str, now: Now) -> None:
    """Watchers are not notified of what a peer's verdict removed."""
    self.put(key, tuple(v for v in self.tree.get(key) if v.dot != version.dot), notify=False)
    self.isolate(version, why, now)


@bug("event-delivered-twice", Events, "receive")
def receive_again(self: Events, link: PeerState, event: Event, now: Now) -> None:
    """Events are not deduplicated."""
    self.heard.clear()
    _receive(self, link, event, now)


@bug("late-at-a-partial-replica", partial_replica, "may_be_late", trace("late-at-a-partial-replica.txt"))
def nothing_is_late(link: PeerState, version: Version, held: Siblings, named: Collection[Dot] | None = None) -> bool:
    """A partial replica accepts a delayed version as new, regardless of what other peers have sent since."""
    return False
