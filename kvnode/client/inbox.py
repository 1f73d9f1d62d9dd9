"""Queues of unread stream items, with the credits that each message cost. Pure.

A message costs credits, which go back to the node once all of its items have been read. In a :class:`NewestInbox` an
item replaces any queued item with the same key. The queue is therefore bounded by the number of keys, and slow readers
see only the newest state of each.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Hashable, Sequence
from dataclasses import dataclass
from typing import Final, Generic, Protocol, TypeVar

T = TypeVar("T")


class Waiting(Protocol[T]):
    """The interface of a stream's item queue."""

    held: int
    """The credits of the messages that still have unread items."""

    def __len__(self) -> int: ...

    def put(self, items: Sequence[T], cost: int) -> None:
        """Queue the items of one message."""

    def take(self) -> T:
        """Remove and return the oldest item. Raises IndexError if the queue is empty."""

    def take_many(self) -> list[T]:
        """Remove and return the oldest items, at most those of one message."""

    def clear(self) -> None:
        """Discard all items."""


class Inbox(Generic[T]):
    """A FIFO queue. `paid` is called with a message's credits once all its items have been read."""

    def __init__(self, paid: Callable[[int], None]) -> None:
        self._paid: Final = paid
        self._items: Final[deque[T]] = deque()
        self._messages: Final[deque[tuple[int, int]]] = deque()
        """The item count and cost of each message after the oldest."""
        self._left = 0
        self._cost = 0
        self.held = 0

    def __len__(self) -> int:
        return len(self._items)

    def put(self, items: Sequence[T], cost: int) -> None:
        """See :class:`Waiting`."""
        if not items:
            if cost:
                self._paid(cost)
            return
        self.held += cost
        self._items.extend(items)
        if self._left:
            self._messages.append((len(items), cost))
        else:
            self._left, self._cost = len(items), cost

    def take(self) -> T:
        """See :class:`Waiting`."""
        item = self._items.popleft()
        self._left -= 1
        if not self._left:
            cost = self._cost
            if self._messages:
                self._left, self._cost = self._messages.popleft()
            self.held -= cost
            self._paid(cost)
        return item

    def take_many(self) -> list[T]:
        """See :class:`Waiting`."""
        if not self._left:
            return []
        items = [self._items.popleft() for _ in range(self._left - 1)]
        self._left = 1
        return [*items, self.take()]  # the last one pays for the message

    def clear(self) -> None:
        """See :class:`Waiting`."""
        self._items.clear()
        self._messages.clear()
        self._left = 0


@dataclass(slots=True)
class _Message:
    """The unread items of one message, and its cost."""

    left: int
    cost: int


@dataclass(slots=True)
class _Kept(Generic[T]):
    item: T
    key: Hashable | None
    message: _Message


class NewestInbox(Generic[T]):
    """A queue that keeps only the newest item for each key.

    `paid` is called with a message's credits once all its items have been read or replaced. `key` returns None for
    items that are never replaced.
    """

    def __init__(self, paid: Callable[[int], None], key: Callable[[T], Hashable | None]) -> None:
        self._paid: Final = paid
        self._key: Final = key
        self._waiting: deque[_Kept[T]] = deque()
        self._by_key: dict[Hashable, _Kept[T]] = {}
        self.held = 0

    def __len__(self) -> int:
        return len(self._waiting)

    def put(self, items: Sequence[T], cost: int) -> None:
        """See :class:`Waiting`."""
        self.held += cost
        message = _Message(len(items), cost)
        for item in items:
            self._add(item, message)
        if not items and cost:
            self._pay(message)

    def take(self) -> T:
        """See :class:`Waiting`."""
        first = self._waiting.popleft()
        if first.key is not None:
            del self._by_key[first.key]
        self._done(first.message)
        return first.item

    def take_many(self) -> list[T]:
        """Return nothing, since an item that waits elsewhere could no longer be replaced."""
        return []

    def clear(self) -> None:
        """See :class:`Waiting`."""
        self._waiting.clear()
        self._by_key.clear()

    def _add(self, item: T, message: _Message) -> None:
        key = self._key(item)
        there = None if key is None else self._by_key.get(key)
        if there is not None:
            there.item, replaced = item, there.message
            there.message = message
            self._done(replaced)
            return
        waiting = _Kept(item, key, message)
        self._waiting.append(waiting)
        if key is not None:
            self._by_key[key] = waiting

    def _done(self, message: _Message) -> None:
        message.left -= 1
        if not message.left:
            self._pay(message)

    def _pay(self, message: _Message) -> None:
        self.held -= message.cost
        self._paid(message.cost)
