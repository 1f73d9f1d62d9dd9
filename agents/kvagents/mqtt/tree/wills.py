"""Publishes the wills that :class:`~.presence.Presence` finds due (R7)."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Final

from kvagents.mqtt.session import Message
from kvnode.client import Del, Put

from .node import Node, WriteResult
from .paths import path_of
from .presence import Presence
from .records import Entry
from .view import WILL, TreeView

Problem = Callable[[str, str, str], None]
"""Called with the client id, an error code and a message when a client causes an error."""


class Wills:
    """Writes retained wills to the tree, and passes the others to `publish`."""

    def __init__(
        self, presence: Presence, view: TreeView, publish: Callable[[Message], None], problem: Problem
    ) -> None:
        self._presence: Final = presence
        self._view: Final = view
        self._publish: Final = publish
        self._problem: Final = problem

    def of_lost_clients(self, node: Node | None, now: float) -> None:
        """Publish the wills of clients that this broker has lost. Without a node, the retained ones wait."""
        for will in self._presence.live_wills(now):
            self._publish(will)
        if node is not None:
            for client, entry, last in self._presence.lost_due(now):
                self._fire(node, client, entry, last)

    def of_dead_brokers(self, node: Node, now: float) -> None:
        """Publish the wills of clients whose broker is gone."""
        for client, entry in self._presence.due(now):
            self._fire(node, client, entry, entry.will)

    def _fire(self, node: Node, client: str, entry: Entry | None, will: Message | None) -> None:
        writes: list[Put | Del] = [] if entry is None else [Del(entry.change.path, entry.change.dots)]
        try:
            path = None if will is None else path_of(will.topic)
            if will is not None and path is not None and will.retain:
                self._view.typed.check_will(path)
                writes = [*self._view.writes(will, path), *writes]
        except ValueError as error:
            self._problem(client, "bad_will", f"a will cannot be published: {error}")
            will = None
        then = partial(self._fired, client, self._presence.firing(client), will)
        if writes:
            node.write(writes, WILL, then)
        else:
            then(WriteResult.DONE, "")

    def _fired(self, client: str, loss: object, will: Message | None, outcome: WriteResult, why: str) -> None:
        self._presence.fired(client, loss if outcome in (WriteResult.DONE, WriteResult.REFUSED) else None)
        if will is not None and will.retain and outcome is not WriteResult.DONE:
            self._view.not_written(will.topic)
        if outcome is WriteResult.DONE and will is not None and not will.retain:
            self._publish(will)
