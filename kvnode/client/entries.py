"""The calls on entries that points, holds, locks and counters are built from."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any, Protocol

from kvnode.core.path import Path

from .arguments import Patterns
from .errors import NotFound
from .follow import FollowStream
from .items import Del, Put, Reading, Written
from .streams import TreeStream


class Entries(Protocol):
    """A part of :class:`~kvnode.client.Client`."""

    async def get(self, path: Path) -> Reading:
        """Read an entry."""

    def tree(self, path: Path, *, depth: int | None = None) -> TreeStream:
        """Read a subtree."""

    def follow(self, patterns: Patterns, *, events: bool = True) -> FollowStream:
        """Follow the entries that match."""

    async def set(self, path: Path, value: Any, *, author: str | None = None) -> Written:
        """Write a value."""

    async def batch(self, writes: Iterable[Put | Del], *, author: str | None = None) -> list[Written]:
        """Apply writes atomically."""


class NodeEntries(Entries, Protocol):
    """The same, for callers that depend on which node takes a write, and on its acknowledgement."""

    @property
    def node(self) -> str:
        """The name of the connected node."""

    async def batch(
        self,
        writes: Iterable[Put | Del],
        *,
        ack: str = ...,
        timeout: float = ...,  # noqa: ASYNC109  # the node needs to know it
        author: str | None = None,
    ) -> list[Written]:
        """Apply writes atomically."""


async def reading_or_none(client: Entries, path: Path) -> Reading | None:
    """Read an entry, or return None if it has no value."""
    try:
        return await client.get(path)
    except NotFound:
        return None
