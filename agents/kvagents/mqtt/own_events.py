"""Passes live messages between the bindings of one agent, because a node does not return events to their sender."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from typing import Any, Final

from kvagents.framework import Link, WatchItem
from kvnode.client import EventItem
from kvnode.core.path import Path

Hear = Callable[[WatchItem], None]


class OwnEvents:
    """Subscribes and sends like a :class:`Link`, but subscribers also hear what their own agent sends."""

    def __init__(self) -> None:
        self._subscribers: Final[dict[Path, list[tuple[Link, Hear, bool]]]] = {}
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

        def from_node(item: WatchItem) -> None:
            """Drop the agent's own events, which a replay of missed ones includes."""
            is_own = isinstance(item, EventItem) and item.author in self._authors and item.node == link.kv.node
            if not is_own:
                hear(item)

        unsubscribe = link.subscribe(path, from_node, below=below, is_reading=is_reading)
        subscribers = self._subscribers.setdefault(path, [])
        subscribers.append((link, hear, below))

        def end() -> None:
            unsubscribe()
            subscribers.remove((link, hear, below))
            if not subscribers:
                del self._subscribers[path]

        return end

    async def send(self, link: Link, path: Path, value: Any, author: str | None = None) -> None:
        """Send an event to the node and to the agent's other bindings. Raises KvError."""
        if author is not None and author.startswith("bridge/"):  # the follower recognises the others
            self._authors.add(author)
        await link.kv.send(path, value, author=author)
        for tap in self._taps:
            tap(EventItem(path, value, author or link.reporter.book.subsystem, "", 0, principal=link.kv.user))
        subscribers: Mapping[Any, list[tuple[Link, Hear, bool]]] = self._subscribers  # a slice equals its path
        for size in range(1, len(path) + 1):
            for other, hear, below in subscribers.get(path[:size], ()):
                if other is not link and other.kv is link.kv and (below or size == len(path)):
                    hear(EventItem(path, value, author or "", "", 0))
