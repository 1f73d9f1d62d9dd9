"""The client interface that agents use. :class:`kvnode.client.Client` implements it, as does a test double.

:class:`Kv` is what the framework itself needs; :class:`FullKv` is what bindings have as ``link.kv``.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Iterable
from contextlib import AbstractAsyncContextManager
from typing import Any, Protocol

from kvnode.client import Change, Del, EventItem, Gap, Put, Reading, Uptodate, Written
from kvnode.client.arguments import Expect
from kvnode.core.path import ROOT, Path, Pattern

WatchItem = Change | Uptodate | Gap | EventItem


class Kv(Protocol):
    """The calls agents make; errors are those of :mod:`kvnode.client.errors`."""

    @property
    def is_connected(self) -> bool:
        """True while a node is connected."""
        ...

    # ASYNC109: the timeout is sent to the node as part of the request.

    async def get(self, path: Path | str, /) -> Reading:
        """The entry at `path`. Raises NotFound."""
        ...

    async def set(
        self,
        path: Path | str,
        value: Any,
        /,
        *,
        timeout: float,  # noqa: ASYNC109  # the node needs to know it
        expect: Any = None,
        idempotent: bool = False,
        ack: str = "disk",
    ) -> object:
        """Write `value`."""
        ...

    async def delete(
        self,
        path: Path | str,
        /,
        *,
        timeout: float,  # noqa: ASYNC109  # the node needs to know it
        idempotent: bool = False,
    ) -> object:
        """Delete the value at `path`."""
        ...

    def tree(self, path: Path | str, /) -> AbstractAsyncContextManager[AsyncIterator[Reading]]:
        """The entries at and below `path`."""
        ...

    def watch(self, path: Path | str, /) -> AbstractAsyncContextManager[AsyncIterator[WatchItem]]:
        """The entries at and below `path`, a marker, then every change."""
        ...


class FullKv(Kv, Protocol):
    """The full client interface for reading and writing the tree; see :class:`kvnode.client.Client`."""

    async def set(
        self,
        path: Path | str,
        value: Any,
        /,
        *,
        ack: str = "disk",
        timeout: float = 5.0,  # noqa: ASYNC109  # the node needs to know it
        expect: Expect = None,
        ttl: float | None = None,
        if_changed: bool = False,
        idempotent: bool = False,
        author: str | None = None,
    ) -> Written:
        """Write `value`. With `ttl`, it is a lease of that many seconds."""
        ...

    async def batch(
        self,
        writes: Iterable[Put | Del],
        /,
        *,
        ack: str = "disk",
        timeout: float = 5.0,  # noqa: ASYNC109  # the node needs to know it
        idempotent: bool = False,
        author: str | None = None,
    ) -> list[Written]:
        """Apply these writes atomically."""
        ...

    def tree(
        self, path: Path | str = ROOT, /, pattern: Pattern | str | None = None, depth: int | None = None
    ) -> AbstractAsyncContextManager[AsyncIterator[Reading]]:
        """Read the entries at and below `path` that match `pattern`."""
        ...

    def watch(
        self,
        path: Path | str = ROOT,
        /,
        pattern: Pattern | str | None = None,
        depth: int | None = None,
        *,
        latest: bool = False,
    ) -> AbstractAsyncContextManager[AsyncIterator[WatchItem]]:
        """Stream the matching entries, a marker, then every change."""
        ...

    async def send(self, path: Path | str, value: Any, /, *, author: str | None = None) -> None:
        """Send an event: an unstored message to listeners on all nodes."""
        ...

    def events(
        self,
        path: Path | str = ROOT,
        /,
        pattern: Pattern | str | None = None,
        depth: int | None = None,
        *,
        back: float = 0,
    ) -> AbstractAsyncContextManager[AsyncIterator[EventItem]]:
        """The events at and below `path`, from `back` seconds ago."""
        ...

    def link_changes(self) -> AsyncIterator[str]:
        """The name of the connected node, or an empty text, now and after each change."""
        ...
