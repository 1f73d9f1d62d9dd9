"""Passes live messages between the bindings of one agent, because a node does not return events to their sender."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from typing import Any, Final, NamedTuple

from kvagents.framework import Link, WatchItem
from kvagents.mqtt.message_order import MessageOrder
from kvnode.client import EventItem
from kvnode.core.path import Path
from kvnode.data.lateness import delay_of, may_act
from kvnode.model.outcomes import unmarked

Hear = Callable[[WatchItem], None]


class _Subscriber(NamedTuple):
    link: Link
    hear: Hear
    below: bool
    is_reading: bool


class OwnEvents:
    """Subscribes and sends like a :class:`Link`, but subscribers also hear what their own agent sends."""

    def __init__(self) -> None:
        self._subscribers: Final[dict[Path, list[_Subscriber]]] = {}
        self._taps: Final[list[Hear]] = []
        self._authors: Final[set[str]] = set()

    @contextmanager
    def tapped(self, hear: Hear) -> Iterator[None]:
        """Pass all that the agent sends to `hear`, for a binding that has a stream of its own."""
        self._taps.append(hear)
        try:
            yield
        finally:
            self._taps.remove(hear)

    def subscribe(
        self, link: Link, path: Path, hear: Hear, *, below: bool = False, is_reading: bool = False
    ) -> Callable[[], None]:
        """Subscribe, and return a function to unsubscribe."""
        if is_reading:
            hear = MessageOrder(hear, link.wall).on_item

        def from_node(item: WatchItem) -> None:
            """Drop the agent's own events, which a replay of missed ones includes."""
            if not self._authors or not self._is_bridged_here(item, link):
                hear(item)

        unsubscribe = link.subscribe(path, from_node, below=below, is_reading=is_reading)
        subscribers = self._subscribers.setdefault(path, [])
        subscriber = _Subscriber(link, hear, below, is_reading)
        subscribers.append(subscriber)

        def end() -> None:
            unsubscribe()
            subscribers.remove(subscriber)
            if not subscribers:
                del self._subscribers[path]

        return end

    def _is_bridged_here(self, item: WatchItem, link: Link) -> bool:
        return isinstance(item, EventItem) and item.node == link.kv.node and unmarked(item.author) in self._authors

    async def send(self, link: Link, path: Path, value: Any, author: str | None = None) -> None:
        """Send an event to the node and to the agent's other bindings. Raises KvError."""
        if author is not None and author.startswith("bridge/"):  # the follower recognises the others
            self._authors.add(unmarked(author))
        await link.kv.send(path, value, author=author)
        for tap in self._taps:
            tap(EventItem(path, value, author or link.reporter.book.subsystem, "", 0, principal=link.kv.user))
        subscribers: Mapping[Any, list[_Subscriber]] = self._subscribers  # a slice equals its path
        event = EventItem(path, value, author or "", "", 0, age=delay_of(author or ""))
        is_for_all = may_act(event.author)
        for size in range(1, len(path) + 1):
            for other, hear, below, is_reading in subscribers.get(path[:size], ()):
                is_sibling = other is not link and other.kv is link.kv
                is_covered = below or size == len(path)
                is_wanted = is_for_all or is_reading
                if is_sibling and is_covered and is_wanted:
                    hear(event)
