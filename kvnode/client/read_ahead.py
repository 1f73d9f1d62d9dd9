"""Hands the items of a stream to a blocking reader in groups, since a call across threads costs dozens of rows."""

from __future__ import annotations

from collections import deque
from typing import Final, Generic, TypeVar

from . import api
from .errors import Closed
from .host import ThreadBridge
from .streams import FiniteStream, Stream

T = TypeVar("T")


class ReadAhead(Generic[T]):
    """The reader's side of a stream that `owner` has opened. A live stream yields nothing once it is closed."""

    def __init__(self, host: ThreadBridge, owner: api.Client, stream: Stream[T]) -> None:
        self._host: Final = host
        self._owner: Final = owner
        self._stream: Final = stream
        self._is_live: Final = not isinstance(stream, FiniteStream)
        self._forks: Final = ThreadBridge.forks
        self._fetched: Final[deque[T]] = deque()
        """Items that have left the stream, and precede all that it still has."""

    def __iter__(self) -> ReadAhead[T]:
        return self

    def __next__(self) -> T:
        if self._is_live and (self._stream.is_closed or ThreadBridge.forks != self._forks):
            self._fetched.clear()
        while True:
            try:
                return self._fetched.popleft()
            except IndexError:
                if not self._host.call(self._fetch):
                    raise StopIteration from None

    async def _fetch(self, client: api.Client) -> bool:
        self.check_owner(client)
        items = await self._stream.next_items()
        self._fetched.extend(items)
        return bool(items)

    def take(self) -> list[T]:
        """Wait for an item, then return all that have arrived."""
        return self._host.call(self._take)

    async def _take(self, client: api.Client) -> list[T]:
        self.check_owner(client)
        fetched = [] if self._stream.is_closed else list(self._fetched)
        self._fetched.clear()
        return [*(fetched or [await self._stream.__anext__()]), *self._stream.arrived()]

    def close(self) -> None:
        """Close the stream, from any thread."""
        self._fetched.clear()
        self._host.soon(self._stream.close)

    def check_owner(self, client: api.Client) -> None:
        """Raise Closed for a stream that was opened before a fork."""
        if client is not self._owner:
            raise Closed("closed", "the stream belongs to the parent process; open a new one")
