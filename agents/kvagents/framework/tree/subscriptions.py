"""An agent's subscriptions, indexed by path, and the errors of those that the node refuses."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from functools import cached_property
from typing import Any, Final

from kvagents.framework.supervision.supervise import Watcher
from kvagents.framework.tree.kv import WatchItem
from kvnode.client import Change, KvError
from kvnode.core.path import Path, Pattern


@dataclass(eq=False)
class Subscriber:
    """The callbacks of one subscription, and the configuration entry that it serves."""

    on_item: Callable[[WatchItem], None]
    config: Path
    on_fenced: Callable[[Change], None] | None = None
    is_reading: bool = False
    """True if it only makes readings of events, and heeds their age."""


@dataclass(eq=False)
class Topic:
    """A path or subtree, and its subscribers."""

    path: Path
    below: bool
    subscribers: dict[Subscriber, None] = field(default_factory=dict)
    is_requested: bool = False
    """True once the pattern has been added to the stream."""
    has_snapshot: bool = False

    @cached_property
    def pattern(self) -> Pattern:
        """The pattern to request from the node."""
        if not self.below:
            return Pattern.exact(self.path)
        return Pattern(f"{Pattern.exact(self.path).text}.#" if self.path else "#")


class Topics:
    """All topics of an agent. A lookup takes one step for each element of the path, however many there are."""

    def __init__(self) -> None:
        self._exact: Final[dict[Path, Topic]] = {}
        self._subtrees: Final[dict[Path, Topic]] = {}
        self._pending: dict[Topic, None] = {}

    def __iter__(self) -> Iterator[Topic]:
        yield from self._exact.values()
        yield from self._subtrees.values()

    def get_or_add(self, path: Path, *, below: bool) -> Topic:
        """Return the topic of a path, or of the subtree `below` it."""
        index = self._subtrees if below else self._exact
        if path not in index:
            index[path] = Topic(path, below)
            self._pending[index[path]] = None
        return index[path]

    def remove(self, topic: Topic) -> None:
        """Forget a topic."""
        index = self._subtrees if topic.below else self._exact
        del index[topic.path]
        self._pending.pop(topic, None)

    def pending(self) -> list[Topic]:
        """Return the topics that have yet to be requested, or to get their snapshot. Single paths come first."""
        self._pending = {topic: None for topic in self._pending if not (topic.is_requested and topic.has_snapshot)}
        return sorted(self._pending, key=lambda topic: topic.below)

    def forget_snapshots(self) -> None:
        """Note that the stream has ended."""
        self._pending = dict.fromkeys(self)
        for topic in self._pending:
            topic.has_snapshot = False

    def matching(self, path: Path) -> Iterator[Topic]:
        """Yield the topics that include a path."""
        if path in self._exact:
            yield self._exact[path]
        subtrees: Mapping[Any, Topic] = self._subtrees  # a slice of a path equals that path
        if not subtrees:
            return
        for size in range(len(path) + 1):
            if path[:size] in subtrees:
                yield subtrees[path[:size]]


def subscribers_of(topics: Iterable[Topic]) -> list[Subscriber]:
    """Return the subscribers in a new list, since their callbacks may subscribe and unsubscribe."""
    subscribers: list[Subscriber] = []
    for topic in topics:
        subscribers += topic.subscribers
    return subscribers


class Refusals:
    """Reports each refused subscription to `watcher`, as an error of its configuration entry."""

    def __init__(self, watcher: Watcher) -> None:
        self._watcher: Final = watcher

    def report(self, subscribers: Iterable[Subscriber], error: KvError) -> None:
        """Open the errors of these subscribers."""
        message = f"the node refuses the subscription: {error}"
        for subscriber in subscribers:
            self._watcher.failed(subscriber.config, error.code, message, owner=subscriber)

    def resolve(self, subscribers: Iterable[Subscriber]) -> None:
        """Resolve the errors of these subscribers, if they have any."""
        for subscriber in subscribers:
            self._watcher.resolve(subscriber.config, subscriber)
