"""A queue that is bounded by bytes as well as by count."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterator
from typing import Final, Generic, TypeVar

MOST_BYTES: Final = 16 << 20
_ITEM_BYTES: Final = 16

T = TypeVar("T")


def value_bytes(value: object) -> int:
    """Estimate the size of a decoded value."""
    if isinstance(value, (str, bytes)):
        return _ITEM_BYTES + len(value)
    if isinstance(value, dict):
        return _ITEM_BYTES + sum(map(value_bytes, value)) + sum(map(value_bytes, value.values()))
    if isinstance(value, (list, tuple)):
        return _ITEM_BYTES + sum(map(value_bytes, value))
    return _ITEM_BYTES


class BoundedQueue(Generic[T]):
    """Like a deque with a `maxlen`, it drops its oldest items to make room. The newest is kept whatever its size."""

    def __init__(self, most: int, size_of: Callable[[T], int], most_bytes: int = MOST_BYTES) -> None:
        self._most: Final = most
        self._size_of: Final = size_of
        self._most_bytes: Final = most_bytes
        self._items: Final[deque[tuple[T, int]]] = deque()
        self._bytes = 0

    def __len__(self) -> int:
        return len(self._items)

    def __iter__(self) -> Iterator[T]:
        return (item for item, _ in self._items)

    def __getitem__(self, index: int) -> T:
        return self._items[index][0]

    def append(self, item: T) -> int:
        """Add an item, and return the number that were dropped for it."""
        size = self._size_of(item)
        dropped = 0
        while self._items and (len(self._items) >= self._most or self._bytes + size > self._most_bytes):
            self.popleft()
            dropped += 1
        self._items.append((item, size))
        self._bytes += size
        return dropped

    def popleft(self) -> T:
        """Remove and return the oldest item. Raises IndexError if there is none."""
        item, size = self._items.popleft()
        self._bytes -= size
        return item

    def put_back(self, item: T) -> None:
        """Undo :meth:`popleft`."""
        size = self._size_of(item)
        self._items.appendleft((item, size))
        self._bytes += size

    def clear(self) -> None:
        """Remove all items."""
        self._items.clear()
        self._bytes = 0
