"""Publishes the wills that :class:`~.presence.Presence` finds due (R7)."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Final

from kvagents.mqtt.session import Message
from kvnode.client import Del, Put

from .authors import WILL, deletion_marks, stands_mark
from .lanes import Sent
from .node import Node, WriteResult
from .paths import path_of
from .presence import Departure
from .state import BrokerState

Problem = Callable[[str, str, str], None]
"""Called with the client id, an error code and a message when a client causes an error."""


class Wills:
    """Writes retained wills to the tree, and passes the others to `publish`."""

    def __init__(self, state: BrokerState, *, publish: Callable[[Message], None], problem: Problem) -> None:
        self._state: Final = state
        self._presence: Final = state.presence
        self._view: Final = state.view
        self._lanes: Final = state.lanes
        self._publish: Final = publish
        self._problem: Final = problem

    def of_lost_clients(self, node: Node | None, now: float) -> None:
        """Publish the wills of clients that this broker has lost. Without a node, the retained ones wait."""
        for will in self._presence.live_wills(now):
            self._publish(will)
        if node is not None:
            for departure in self._presence.lost_due(now):
                self._fire(node, departure)

    def of_dead_brokers(self, node: Node, now: float) -> None:
        """Publish the wills of clients whose broker is gone."""
        for departure in self._presence.due(now):
            self._fire(node, departure)

    def ahead_of_message(self, node: Node, topic: str) -> None:
        """Publish the wills that this broker's previous run has left at a topic, before a newer message there."""
        for departure in self._presence.orphans_at(topic):
            if departure.will is not None and not departure.will.retain:
                self._publish(departure.will)
                departure = departure._replace(will=None)
            self._fire(node, departure)

    def drop_replaced(self, node: Node, topic: str) -> None:
        """Delete the entries of this broker's previous run whose clients are back under a new id."""
        for departure in self._presence.orphans_at(topic, only_replaced=True):
            self._fire(node, departure)

    def _fire(self, node: Node, departure: Departure) -> None:
        write = partial(self._write, node, departure, self._presence.firing(departure.client))
        if departure.will is None or not self._lanes.is_blocked(departure.will.topic, write, live=False):
            write()

    def _write(self, node: Node, departure: Departure, loss: object) -> None:
        entry = departure.entry
        will = departure.will
        writes: list[Put | Del] = []
        sent = None
        try:
            path = None if will is None else path_of(will.topic)
            if will is not None and path is not None and will.retain:
                self._view.typed.check_will(path)
                after = self._lanes.last_sent(will.topic)
                if self._view.clears_nothing(will, after):
                    self._publish(will)
                    departure = departure._replace(will=None)
                else:
                    writes = self._view.writes(will.published(self._state.broker.now), path, after=after)
                    sent = self._lanes.sent(will, writes[-1], will.source if writes[-1].path == path else "")
                    sent.stands = departure.is_witnessed
        except ValueError as error:
            self._problem(departure.client, "bad_will", f"a will cannot be published: {error}")
            departure = departure._replace(will=None)
        if entry is not None:
            writes.append(Del(entry.change.path, entry.change.dots))
        then = partial(self._written, departure, loss, sent)
        if writes:
            node.write(writes, _author(departure), then)
        else:
            then(WriteResult.DONE, "")

    def _written(self, departure: Departure, loss: object, sent: Sent | None, outcome: WriteResult, why: str) -> None:
        self._presence.fired(departure.client, loss if outcome in (WriteResult.DONE, WriteResult.REFUSED) else None)
        if sent is not None:
            self._lanes.answered(sent, outcome)
        elif outcome is WriteResult.DONE and departure.will is not None:
            self._publish(departure.will)


def _author(departure: Departure) -> str:
    author = WILL
    if departure.stands_until:
        author += stands_mark(departure.stands_until)
    if departure.will is not None and not departure.will.payload:
        author += deletion_marks(departure.will)
    return author
